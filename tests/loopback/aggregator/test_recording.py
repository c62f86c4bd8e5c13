"""The history of all rounds, for apps of each kind, over the exchange."""

from __future__ import annotations

import dataclasses
import threading
from collections.abc import Iterator
from typing import Any

import numpy as np
import pytest
from flwr.app import Array, ArrayRecord, Context, Message, MetricRecord, RecordDict
from flwr.client import NumPyClient
from flwr.clientapp import ClientApp
from flwr.common import ndarrays_to_parameters
from flwr.server import LegacyContext, ServerConfig
from flwr.server import strategy as legacy
from flwr.server.workflow import DefaultWorkflow
from flwr.serverapp.strategy import FedAvg

from coordinator.aggregator.recording import recorder as recorders
from coordinator.aggregator.recording import rounds_file
from federation.api.training import ModelOutput
from federation.flower import host, watch
from federation.models import app_metrics, round_history
from tests.fakes import exchange as fakes
from tests.fakes import strategy_runs

NODES = [fakes.node(cluster) for cluster in ("bern", "zurich")]

federation = fakes.federation
run = strategy_runs.run


class History:
    """Starts the recorder of a federation's aggregator, and reads the file."""

    def __init__(self, run: strategy_runs.StrategyRun) -> None:
        self._federation = run.federation
        self.file = run.federation.directory / round_history.FILE

    @property
    def recorder(self) -> recorders.Recorder:
        return self._federation.progress.recorder

    def start(self, *, resumes: bool = False) -> None:
        self.recorder.start(self.file, resumes=resumes)

    def read(self) -> list[round_history.Round]:
        self.recorder.finish(60.0)
        with self.file.open() as lines:
            return round_history.read(lines)


@pytest.fixture
def history(run: strategy_runs.StrategyRun) -> Iterator[History]:
    recording = History(run)
    recording.start()
    yield recording
    recording.recorder.finish(60.0)


def test_rounds_of_a_strategy_have_the_values_of_each_cluster(
    run: strategy_runs.StrategyRun, history: History
) -> None:
    """Two clusters train alike and one against them. Another one fails in every evaluation."""
    trains = strategy_runs.adds(3.0, {"num-examples": 30, "loss": 0.1})

    def geneva(message: Message, context: Context) -> Message:
        if message.metadata.message_type == "evaluate":
            raise RuntimeError("no test data")
        return trains(message, context)

    run.joined_by(
        zurich=strategy_runs.adds(1.0, {"num-examples": 10, "loss": 0.5}),
        lausanne=strategy_runs.adds(-0.5, {"num-examples": 10, "loss": 0.5}),
        geneva=geneva,
    )
    FedAvg(min_available_nodes=3).start(
        run.grid,
        strategy_runs.start(),
        num_rounds=3,
        evaluate_fn=lambda number, _: MetricRecord({"auc": number / 10}),
    )
    rounds = history.read()
    assert [record.round for record in rounds] == [0, 1, 2, 3]
    assert rounds[0].phases["ServerEvaluate"].metrics == {"auc": 0.0}
    for record in rounds[1:]:
        train, evaluate = record.phases["Train"], record.phases["Evaluate"]
        assert train.metrics == pytest.approx({"loss": 0.26})
        assert train.clusters["zurich"].metrics == {"loss": 0.5}
        examples = {name: reply.examples for name, reply in train.clusters.items()}
        assert examples == {"geneva": 30, "lausanne": 10, "zurich": 10}
        drifts = {name: round(reply.drift or 0.0) for name, reply in train.clusters.items()}
        assert drifts == {"geneva": 0, "lausanne": 2, "zurich": 0}
        assert evaluate.clusters["geneva"].outcome == "ClientAppFailed"
        assert "no test data" in evaluate.clusters["geneva"].message
        assert evaluate.clusters["zurich"].drift is None
        assert record.phases["ServerEvaluate"].metrics == {"auc": record.round / 10}
        for reply in (*train.clusters.values(), evaluate.clusters["zurich"]):
            assert reply.outcome == "Reported"
            assert reply.working_seconds is not None and reply.seconds is not None
            assert reply.working_seconds <= reply.seconds <= (record.seconds or 0.0)
            assert reply.bytes_sent > 0 and reply.bytes_received > 0


@pytest.mark.slow
def test_lists_and_many_metrics_are_recorded(run: strategy_runs.StrategyRun, history: History) -> None:
    by_class = {f"iou-{index}": 0.5 for index in range(150)}
    common: dict[str, Any] = {"num-examples": 5, "pixels": [0] * 20_001, **by_class}
    run.joined_by(
        geneva=strategy_runs.adds(1.0, common | {"matrix": [4, 0, 0, 2]}),
        zurich=strategy_runs.adds(1.0, common | {"matrix": [2, 2, 0, 0]}),
    )
    FedAvg().start(run.grid, strategy_runs.start(), num_rounds=1)
    (record,) = history.read()
    in_card = round_history.phase_from(run.observer.choice.kept_metrics()["Evaluate"])
    for phase in (record.phases["Evaluate"], in_card):
        assert phase.lists == {"matrix": [3, 1, 0, 1]}
        assert phase.clusters["zurich"].lists == {"matrix": [2, 2, 0, 0]}
        assert phase.metrics == phase.clusters["zurich"].metrics == by_class | {"w": 1.0}
    sentence = "These metrics are left out: pixels (the limit is 20,000 numbers in all lists)."
    assert record.left_out == history.recorder.left_out == sentence


def test_rounds_of_the_older_api(run: strategy_runs.StrategyRun, history: History) -> None:
    """There, each message is a separate call and has other records."""

    class Adds(NumPyClient):
        def fit(self, parameters: Any, config: Any) -> Any:
            return [parameters[0] + 1], 7, {"loss": 0.25}

        def evaluate(self, parameters: Any, config: Any) -> Any:
            return 0.5, 3, {"accuracy": 0.75}

    app = ClientApp(client_fn=lambda _: Adds().to_client())
    run.joined_by(**dict.fromkeys(("geneva", "zurich"), app))  # type: ignore[arg-type]
    initial = ndarrays_to_parameters([np.zeros(2, np.float32)])
    strategy = legacy.FedAvg(min_fit_clients=2, min_available_clients=2, initial_parameters=initial)
    context = host.make_context(fakes.RUN_ID, host.SERVER_NODE_ID, {}, {})
    DefaultWorkflow()(
        run.grid, LegacyContext(context=context, config=ServerConfig(num_rounds=2), strategy=strategy)
    )
    rounds = [record for record in history.read() if record.round]
    assert [record.round for record in rounds] == [1, 2]
    for record in rounds:
        train, evaluate = record.phases["Train"], record.phases["Evaluate"]
        assert train.metrics == {"loss": 0.25}
        assert {(reply.examples, reply.metrics["loss"]) for reply in train.clusters.values()} == {(7, 0.25)}
        assert evaluate.clusters.keys() == {"geneva", "zurich"}
        assert evaluate.clusters["zurich"].metrics == {"loss": 0.5, "accuracy": 0.75}
    in_card = run.observer.choice.kept_metrics()["Evaluate"]["clusters"]
    assert {name: reply["examples"] for name, reply in in_card.items()} == {"geneva": 3, "zurich": 3}


def test_a_failing_sink_loses_no_round(history: History) -> None:
    received: list[int] = []
    history.recorder.add_sink(lambda record: record.round / 0)
    history.recorder.add_sink(lambda record: received.append(record.round))
    for number in (1, 2, 3):
        history.recorder.sent(number, "Train", {})
    assert [record.round for record in history.read()] == received == [1, 2, 3]


def test_a_restart_leaves_neither_gaps_nor_double_rounds(tmp_path: Any) -> None:
    """The file may lack rounds that the journal has, and its last line may be incomplete."""
    with fakes.Federation(tmp_path) as federation:
        run = strategy_runs.StrategyRun(federation)
        history = History(run)
        history.start()
        for attempt, rounds in enumerate((3, 5)):
            watching = watch.install(run.observer)
            if attempt == 0:
                run.joined_by(zurich=strategy_runs.adds(1.0, {"num-examples": 4, "loss": 0.5}))
            else:
                federation.expect("zurich")
                federation.client("zurich", strategy_runs.adds(1.0, {"num-examples": 4, "loss": 0.5}))
            strategy = FedAvg(min_available_nodes=1, min_train_nodes=1, min_evaluate_nodes=1)
            strategy.start(run.grid, strategy_runs.start(), num_rounds=rounds)
            watching.remove()
            if attempt == 0:
                history.recorder.finish(60.0)
                lines = history.file.read_text().splitlines()
                assert len(lines) == 3
                history.file.write_text(f"{lines[0]}\n{lines[1][:40]}")
                federation.dies()
                run = strategy_runs.StrategyRun(federation)
                history = History(run)
                history.start(resumes=True)
        records = history.read()
    assert [record.round for record in records] == [1, 2, 3, 4, 5]
    assert [record.phases["Train"].clusters["zurich"].examples for record in records] == [4] * 5
    assert [record.phases["Train"].metrics for record in records] == [{"loss": 0.5}] * 5
    assert records[1].seconds is None  # the times went with the first process
    assert records[4].seconds is not None


def test_the_kept_round_does_not_depend_on_a_lost_cluster_or_a_restart(tmp_path: Any) -> None:
    """The model gets worse in each round. The cluster with the worst value evaluates only the first."""

    def sion(message: Message, context: Context) -> Message:
        if message.metadata.message_type == "evaluate" and message.content["config"]["server-round"] != 1:
            raise RuntimeError("the data are gone")
        reply = strategy_runs.adds(1.0)(message, context)
        if message.metadata.message_type == "evaluate":
            reply.content["m"]["w"] = 50.0
        return reply

    output = ModelOutput.model_validate({"keep": {"metric": "w", "mode": "Min"}})
    with fakes.Federation(tmp_path) as federation:
        for resumes in (False, True):
            if resumes:
                # The last replies reach the disk in the background, and no client returns to repeat them.
                federation.journal.commit()
                federation.dies()
            run = strategy_runs.StrategyRun(federation, output)
            if not resumes:
                run.joined_by(bern=strategy_runs.adds(1.0), sion=sion)
            watching = watch.install(run.observer)
            host.seed(fakes.RUN_ID)
            try:
                FedAvg().start(run.grid, strategy_runs.start(), num_rounds=3)
            finally:
                watching.remove()
            run.observer.choice.close()
            assert (run.observer.kept[1], run.observer.choice.without_gain) == (1, 2)
            assert run.observer.choice.kept_metrics()["Evaluate"]["clusters"].keys() == {"bern", "sion"}


def test_a_cluster_that_is_not_waited_for_is_named_with_the_reason(tmp_path: Any) -> None:
    """The round ends as soon as enough clusters have replied."""
    released = threading.Event()

    def slow(message: Message, context: Context) -> Message:
        released.wait()
        return strategy_runs.adds(1.0)(message, context)

    rules = dataclasses.replace(fakes.RULES, grace_seconds=0.0)
    with fakes.Federation(tmp_path, rules=rules) as federation:
        run = strategy_runs.StrategyRun(federation)
        history = History(run)
        history.start()
        run.joined_by(zurich=strategy_runs.adds(1.0), bern=slow)
        nodes = [Message(RecordDict({"arrays": strategy_runs.start()}), node, "train") for node in NODES]
        run.grid.send_and_receive(nodes)
        released.set()
        (record,) = history.read()
    late = record.phases["Train"].clusters["bern"]
    assert (late.outcome, late.seconds) == ("EnoughReported", None)
    assert "no reply within" in late.message
    assert record.phases["Train"].clusters["zurich"].outcome == "Reported"


@pytest.mark.slow
def test_a_hub_gets_what_it_lacks(tmp_path: Any) -> None:
    """It names its last round. If it has another history, it gets the whole one."""
    recorder = recorders.Recorder()
    recorder.start(tmp_path / round_history.FILE)
    for number in range(1, 801):
        recorder.sent(number, "Train", {f"m{number}": "zurich"})
        recorder.measured(
            number, "Train", app_metrics.record({f"metric-{index}": index / 7 for index in range(60)})
        )
    recorder.finish(60.0)
    lines = (tmp_path / round_history.FILE).read_text().splitlines()

    def sent(last: int, digest: bytes) -> list[str]:
        lines, position = [], recorder.file.position_after(last, digest)
        while position < recorder.file.size:
            part, position = recorder.file.read(position)
            assert sum(map(len, part)) <= rounds_file.PART_BYTES
            lines += part
        return lines

    assert recorder.file.size > rounds_file.PART_BYTES
    assert sent(-1, b"") == lines
    assert sent(798, round_history.digest(lines[797])) == lines[798:]
    assert sent(798, round_history.digest("another")) == lines


def test_an_app_with_its_own_loop_has_rounds(run: strategy_runs.StrategyRun, history: History) -> None:
    """Its replies are averaged, since nothing else aggregates them."""
    values = {"zurich": {"num-examples": 1, "loss": 1.0}, "geneva": {"num-examples": 3, "loss": 2.0}}
    run.joined_by(**{name: strategy_runs.adds(1.0, metrics) for name, metrics in values.items()})
    for _ in range(2):
        nodes = run.grid.get_node_ids()
        model = ArrayRecord({"w": Array(np.zeros(2))})
        run.grid.send_and_receive([Message(RecordDict({"arrays": model}), node, "train") for node in nodes])
    rounds = history.read()
    assert [record.round for record in rounds] == [1, 2]
    assert rounds[1].phases["Train"].metrics == {"loss": 1.75}


def test_the_status_never_has_an_average_that_the_strategy_replaces(tmp_path: Any) -> None:
    reported: list[tuple[int, Any]] = []
    with fakes.Federation(tmp_path) as federation:
        run = strategy_runs.StrategyRun(federation, ModelOutput())
        run.joined_by(bern=strategy_runs.adds(1.0), sion=strategy_runs.adds(1.0))

        def report() -> None:
            entries = federation.progress.report(with_history=True).metrics
            reported.extend((entry.round, entry.values) for entry in entries if entry.phase == "Evaluate")

        def pooled(*_: object) -> MetricRecord:
            report()
            return MetricRecord({"f1": 0.5})

        watching = watch.install(run.observer)
        try:
            FedAvg(evaluate_metrics_aggr_fn=pooled).start(run.grid, strategy_runs.start(), num_rounds=2)
        finally:
            watching.remove()
        report()
    assert reported == [(1, {"f1": 0.5}), (1, {"f1": 0.5}), (2, {"f1": 0.5})]
