"""A script's variables after a restart: they are those of the unbroken client, or they are named."""

import collections
import copy
import threading
from collections.abc import Callable
from typing import Any

import numpy as np
import pytest
from flwr.app import RecordDict

from edge_agent.client.scripts import variables as script_state
from federation.flower import host, outside_state


class Trainer:
    def __init__(self) -> None:
        self.rows = np.arange(200_000.0).reshape(-1, 4)[:, :3]  # a part of another array
        self.weights, self.seen = np.zeros(3), collections.deque[int]()


class Client:
    def __init__(self) -> None:
        self.trainer, self.steps, self.first_only = Trainer(), 0, True
        self.alias = self.trainer.weights


def answer(
    client: object, step: Callable[[Any], None], state: RecordDict, data_revision: int = 0
) -> script_state.ScriptState:
    variables = script_state.ScriptState(client, lambda name: name == __name__, data_revision)
    variables.around(lambda *_: step(client), print)(None, host.make_context(1, 2, {}, {}, state))  # type: ignore[arg-type]
    return variables


def train(client: Any) -> None:
    client.steps += 1
    client.trainer.weights += client.trainer.rows[client.steps]
    client.history = [*getattr(client, "history", ()), client.steps]
    vars(client).pop("first_only", None)


def test_what_has_changed_is_restored_and_the_data_are_not_stored() -> None:
    state = RecordDict()
    for _ in range(3):
        client: Any = Client()
        variables = answer(client, train, state)
    assert (client.steps, client.history, list(client.alias)) == (3, [1, 2, 3], [24, 27, 30])
    assert client.alias is client.trainer.weights
    assert not [name for name in variables.lost() if name.startswith("self")]
    assert state.config_records[script_state.RECORD].count_bytes() < 5000


def test_no_variable_brings_rows_back_after_a_reload() -> None:
    def shuffle(client: Any) -> None:
        client.rows = client.rows[::-1]

    state, outcomes = RecordDict(), []
    for revision, rows in ((0, ["ada", "bob", "eve"]), (1, ["ada", "bob"]), (1, ["ada", "bob"])):
        client: Any = Client()
        client.rows = rows
        outcomes.append((answer(client, shuffle, state, revision).is_incomplete, client.rows))
    assert outcomes[1:] == [(True, ["bob", "ada"]), (False, ["ada", "bob"])]


def list_reports(step: Callable[[Any], None], *states: RecordDict, data_revision: int = 0) -> list[bool]:
    """Let one process answer from each state. Return for each report whether it says that work was lost."""
    client, reports = Client(), []
    variables = script_state.ScriptState(client, lambda name: name == __name__, data_revision)
    app = variables.around(lambda *_: step(client), reports.append)
    for state in states:
        app(None, host.make_context(1, 2, {}, {}, state))  # type: ignore[arg-type]
    return reports


def test_a_training_that_starts_over_in_one_process_is_lost_work_but_a_reload_is_not() -> None:
    state = RecordDict()
    assert list_reports(train, state, state) == []
    assert list_reports(train, state, data_revision=1) == [False]
    assert list_reports(train, RecordDict(), RecordDict()) == [True]


def test_what_cannot_be_kept_is_named_and_the_rest_is_kept() -> None:
    def step(client: Any) -> None:
        train(client)
        client.trainer.seen.append(1)
        client.lock = threading.Lock()

    state, client = RecordDict(), Client()
    answer(Client(), step, state)
    lost = answer(client, step, state).lost()
    assert [name for name in lost if name.startswith("self")] == ["self.lock", "self.trainer.seen"]
    assert client.steps == 2


def test_a_client_in_the_closure_of_client_fn_is_kept() -> None:
    def make_client_fn() -> Callable[[], Client]:
        client = Client()
        return lambda: client

    state = RecordDict()
    for _ in range(2):
        answer(client_fn := make_client_fn(), lambda function: train(function()), state)
    assert client_fn().steps == 2


@pytest.mark.torch
def test_a_torch_model_with_its_optimizer_and_scheduler_continues_exactly() -> None:
    import torch

    class Net(torch.nn.Module):  # type: ignore[misc]
        def __init__(self) -> None:
            super().__init__()
            self.memory, self.norm, self.calls = torch.nn.LSTM(3, 4), torch.nn.BatchNorm1d(4), 0

        def forward(self, rows: Any) -> Any:
            self.calls += 1
            return self.norm(self.memory(rows)[0]) * self.calls

    def start() -> Any:
        torch.manual_seed(1)
        client: Any = Client()
        client.rows, client.model = torch.rand(8, 3), Net()
        client.optimizer = torch.optim.Adam(client.model.parameters(), lr=0.1)
        client.scheduler = torch.optim.lr_scheduler.StepLR(client.optimizer, 2)
        return client

    def step(client: Any) -> None:
        client.model(client.rows)[0].sum().backward()  # the gradients add up over the rounds
        client.optimizer.step()
        client.scheduler.step()
        client.model.train(not client.model.training)

    unbroken, state = start(), RecordDict()
    for _ in range(4):
        step(unbroken)
        lost = answer(restarted := start(), step, state).lost()
    assert not [name for name in lost if name.startswith("self")]
    expected = unbroken.model.state_dict()
    assert all(torch.equal(tensor, expected[name]) for name, tensor in restarted.model.state_dict().items())


def list_lost(client: object, step: Callable[[Any], None], **options: object) -> list[str]:
    variables = script_state.ScriptState(client, lambda name: name == __name__, **options)
    context = host.make_context(1, 2, {}, {}, RecordDict())
    variables.around(lambda *_: step(client), print)(None, context)  # type: ignore[arg-type]
    return [name for name in variables.lost() if name.startswith("self")]


def test_a_closed_file_is_no_state_but_an_open_one_is(tmp_path) -> None:
    def write(client: Any) -> None:
        with (tmp_path / "round.txt").open("w") as client.last_file:
            client.steps += 1

    client: Any = Client()
    with (tmp_path / "settings.json").open("w") as client.settings_file:
        pass
    with (tmp_path / "log.txt").open("w") as client.log:
        assert list_lost(client, write) == ["self.log"]


@pytest.mark.parametrize("select", [lambda rows: rows, lambda rows: {"columns": [rows[:, 1:]]}])
def test_a_large_array_is_compared_only_for_a_client_that_stops_when_idle(monkeypatch, select) -> None:
    def change_last_value(_: Any) -> None:
        rows[-1, -1] = 1

    monkeypatch.setattr(outside_state, "MAXIMUM_BYTES", 2_000_000)
    client: Any = Client()
    client.rows = select(rows := np.zeros((100_000, 4)))
    assert list_lost(client, train) == ["self.rows"]
    assert list_lost(client, train, compares_large=True) == []
    assert list_lost(client, change_last_value, compares_large=True) == ["self.rows"]
    assert list_lost(client, lambda _: delattr(client, "rows"), compares_large=True) == ["self.rows"]


@pytest.mark.parametrize(("seed", "data_revision", "is_lost"), [(1, 0, False), (2, 0, True), (2, 1, False)])
def test_a_large_array_that_the_next_start_creates_differently_is_reported(
    monkeypatch, seed: int, data_revision: int, is_lost: bool
) -> None:
    monkeypatch.setattr(outside_state, "MAXIMUM_BYTES", 2_000_000)
    context, losses = host.make_context(1, 2, {}, {}, RecordDict()), []
    for start_seed, revision in ((1, 0), (seed, data_revision)):
        client: Any = Client()
        client.sample = np.random.default_rng(start_seed).random(400_000)
        variables = script_state.ScriptState(client, lambda _: False, revision, compares_large=True)
        variables.around(lambda *_: None, losses.append)(None, context)  # type: ignore[arg-type]
    assert (bool(losses), "self.sample" in variables.lost()) == (is_lost, is_lost)


def test_a_variable_that_is_large_without_arrays_still_prevents_a_stop(monkeypatch) -> None:
    monkeypatch.setattr(outside_state, "MAXIMUM_BYTES", 2_000_000)
    client: Any = Client()
    client.text = "x" * 3_000_000
    assert list_lost(client, train, compares_large=True) == ["self.text"]


@pytest.mark.parametrize("has_earlier_changes", [False, True])
def test_another_attempt_begins_without_the_changes_of_the_failed_one(has_earlier_changes: bool) -> None:
    client: Any = Client()
    client.errors, client.earlier, reports, met = [], 0, [], []

    def step(*_: object) -> None:
        if not met:
            client.earlier += has_earlier_changes
        met.append((client.steps, list(client.errors), hasattr(client, "last_error")))
        if len(met) > 1:
            client.steps, client.last_error = client.steps + 1, "gone"
            client.errors.append("gone")

    app = script_state.ScriptState(client, lambda name: name == __name__).around(step, reports.append)
    before = RecordDict()
    app(None, host.make_context(1, 2, {}, {}, before))  # type: ignore[arg-type]
    for _ in range(3):
        app(None, host.make_context(1, 2, {}, {}, copy.deepcopy(before)))  # type: ignore[arg-type]
    assert (met, reports, client.earlier) == ([(0, [], False)] * 4, [], int(has_earlier_changes))
