"""Each method that Hanse wraps gets all its arguments and keeps its result, as in a process without Hanse."""

import types

import flwr.server.strategy as legacy
import flwr.serverapp.strategy as strategies
import hypothesis
import numpy as np
import pytest
from flwr.app import ArrayRecord, ConfigRecord, Message, MetricRecord, RecordDict
from flwr.common import ndarrays_to_parameters
from hypothesis import strategies as st

from federation.flower import watch
from tests.fakes import watched_strategies
from tests.fakes.watched_strategies import FakeGrid, Recorder

process = watched_strategies.process

ARRAYS, PARAMETERS = ArrayRecord([np.zeros(1)]), ndarrays_to_parameters([np.zeros(1)])
METRICS = MetricRecord({"loss": 0.5})
METHODS = {
    (strategies.FedAvg, "configure_train"): ("server_round arrays config grid", []),
    (strategies.FedAvg, "aggregate_train"): ("server_round replies", (ARRAYS, METRICS)),
    (strategies.FedAvg, "aggregate_evaluate"): ("server_round replies", METRICS),
    (legacy.FedAvg, "initialize_parameters"): ("client_manager", PARAMETERS),
    (legacy.FedAvg, "configure_fit"): ("server_round parameters client_manager", []),
    (legacy.FedAvg, "configure_evaluate"): ("server_round parameters client_manager", []),
    (legacy.FedAvg, "evaluate"): ("server_round parameters", (0.5, {})),
    (legacy.FedAvg, "aggregate_fit"): ("server_round results failures", (PARAMETERS, {})),
    (legacy.FedAvg, "aggregate_evaluate"): ("server_round results failures", (0.5, {})),
}
"""Flower's parameters and a result of its kind, for each wrapped method."""
NO_RULES = types.SimpleNamespace(first=lambda arrays: arrays, ends_before=lambda server_round: False)


@pytest.mark.slow
@hypothesis.settings(max_examples=300)
@hypothesis.given(st.sampled_from(list(METHODS)), st.data())
def test_a_method_with_any_signature_sees_no_wrapper(method: tuple[type, str], data: st.DataObject) -> None:
    (base, name), (flowers_names, usual_result) = method, METHODS[method]
    reply = Message(RecordDict(), reply_to=Message(RecordDict(), 11, "train"))
    flowers = {
        "server_round": data.draw(st.sampled_from([3, np.int64(3)])),
        "replies": [reply],
        "results": [],
        "failures": [],
    }
    values = {parameter: flowers.get(parameter, object()) for parameter in flowers_names.split()}
    has_round = data.draw(st.booleans()) or values.pop("server_round", None) is None
    values = {f"my_{key}" if data.draw(st.booleans()) else key: value for key, value in values.items()}
    further = data.draw(
        st.sampled_from(["", "step", "step=1.0", "*, step", "*, step=1.0", "**more", "*more"])
    )
    result = data.draw(
        st.sampled_from([usual_result, None, ARRAYS, "other", (ARRAYS, METRICS, 3), (0.5, {}, 3)])
    )
    scope = {"calls": (calls := []), "result": result}
    body = "calls.append(dict(locals())); return result"
    exec(f"def method({', '.join(filter(None, ['self', *values, further]))}): {body}", scope)

    by_position = data.draw(st.integers(0, len(values)))
    args, kwargs = list(values.values())[:by_position], dict(list(values.items())[by_position:])
    if further.startswith(("step", "*more")) and not kwargs and data.draw(st.booleans()):
        args.append(0.25)
    elif further not in ("", "*more"):
        kwargs["step"] = 0.25
    kwargs = dict(data.draw(st.permutations(list(kwargs.items()))))

    recorder = Recorder()
    watching = watch.install(recorder, rules=NO_RULES)
    try:
        strategy = type("Own", (base,), {name: scope["method"]})()
        assert getattr(strategy, name)(*args, **kwargs) is result
    finally:
        watching.remove()
    getattr(strategy, name)(*args, **kwargs)
    watched, unwatched = calls
    assert watched == unwatched
    if has_round and name.startswith("aggregate") and result is usual_result:
        assert [heard[0] for heard in recorder.trained + recorder.evaluated] == [3]


class Damped(strategies.FedAvg):
    def aggregate_train(self, server_round, replies, step=1.0):
        mean, metrics = super().aggregate_train(server_round, replies)
        return ArrayRecord([step * mean["0"].numpy()]), metrics

    def start(self, grid, initial_arrays, evaluate_fn):
        replies = grid.send_and_receive(self.configure_train(1, initial_arrays, ConfigRecord(), grid))
        arrays, _ = self.aggregate_train(1, iter(replies), step=0.25)
        return arrays, evaluate_fn(arrays)


@pytest.mark.promise("A strategy's own arguments and results are those that it has in Flower")
def test_an_apps_own_loop_gives_flowers_result() -> None:
    recorder = Recorder()
    watching = watch.install(recorder)
    try:
        arrays, score = Damped().start(FakeGrid(lambda node: np.full(1, 8.0)), ARRAYS, evaluate_fn=len)
    finally:
        watching.remove()
    assert (arrays["0"].numpy().tolist(), score) == (pytest.approx([2.0]), 1)
    assert recorder.trained[-1][1] is arrays
