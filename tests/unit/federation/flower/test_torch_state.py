"""An app's objects of torch continue from a snapshot with the same bytes."""

from __future__ import annotations

import sys
import types

import pytest
from flwr.app import Array

from federation.flower import object_state, outside_state

pytestmark = pytest.mark.torch

MODULE = "an_app_with_torch"
SOURCE = """
import functools, types, torch

def build(is_lazy=False):
    torch.manual_seed(0)
    model = torch.nn.Sequential(torch.nn.Linear(4, 4), torch.nn.BatchNorm1d(4), torch.nn.LSTM(4, 2))
    optimizer = None if is_lazy else torch.optim.Adam(model.parameters(), lr=0.1)
    scheduler = optimizer and torch.optim.lr_scheduler.StepLR(optimizer, 2)
    return dict(model=model, optimizer=optimizer, scheduler=scheduler, views=model.state_dict(),
                test_set=torch.rand(1_000_000, 4), total=torch.zeros(1, dtype=torch.bfloat16))

def step(parts):
    optimizer = parts["optimizer"] = parts["optimizer"] or torch.optim.Adam(parts["model"].parameters())
    parts["model"](parts["test_set"][:8])[0].sum().backward()  # gradients add up from round to round
    optimizer.step()
    if parts["scheduler"]:
        parts["scheduler"].step()
    parts["total"] += 1
    return [tensor.tolist() for tensor in (*parts["views"].values(), parts["total"])]

class Strategy:
    def __init__(self, parts):
        vars(self).update(parts)
    def __call__(self):
        return step(vars(self))
"""
ROOTS = {
    "attributes": "root = Strategy(build())",
    "created in round 1": "root = Strategy(build(is_lazy=True))",
    "closure": "root = (lambda parts: lambda: step(parts))(build())",
    "partial": "root = functools.partial(step, build())",
    "global": "PARTS = build(); root = lambda: step(PARTS)",
}


class Start:
    def __init__(self, place: str, monkeypatch: pytest.MonkeyPatch) -> None:
        pytest.importorskip("torch")
        module = types.ModuleType(MODULE)
        monkeypatch.setitem(sys.modules, MODULE, module)
        exec(SOURCE + ROOTS[place], vars(module))
        self.run_round = vars(module).pop("root")
        self.origins = object_state.Origins({"root": self.run_round}, lambda name: name == MODULE)
        self.outside = outside_state.OutsideState(self.origins)

    def save(self) -> object_state.Written:
        written = object_state.write({"root": self.run_round, **self.outside.torch_roots}, self.origins)
        assert self.outside.changed(written.has) == ""
        assert not written.reordered
        return written

    def restore(self, written: object_state.Written) -> None:
        def make(number, dtype, shape, stype):
            return Array(dtype, shape, stype, bytes(written.blobs[number].data))

        object_state.read(written.state, self.origins, make)


@pytest.mark.parametrize("place", ROOTS)
def test_a_restart_after_each_round_changes_nothing(place: str, monkeypatch: pytest.MonkeyPatch) -> None:
    undisturbed = Start(place, monkeypatch)
    results = [undisturbed.run_round() for _ in range(4)]
    start = Start(place, monkeypatch)
    for result in results:
        assert start.run_round() == result
        written = start.save()
        assert written.has_torch
        assert sum(map(len, written.blobs)) < 100_000, "the test set is left out"
        start = Start(place, monkeypatch)
        start.restore(written)
