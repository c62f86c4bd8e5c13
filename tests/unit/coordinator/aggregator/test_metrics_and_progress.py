"""What status learns of a round."""

from __future__ import annotations

import math

import pytest
from flwr.app import ConfigRecord, Error, Message, MetricRecord, RecordDict

from coordinator.aggregator import progress_collector
from coordinator.aggregator.driver import app_handle
from coordinator.aggregator.recording import round_metrics
from coordinator.aggregator.rounds import events, instructions
from coordinator.aggregator.serverapp import observer
from federation.api import training
from federation.api.statuses import reasons
from tests.fakes import exchange as fakes

process = fakes.process
driving = fakes.driving


def reply(**records: dict[str, object]) -> Message:
    content = RecordDict({name: MetricRecord(values) for name, values in records.items()})  # type: ignore[arg-type]
    return Message(content, 5, "train")


def test_metrics_are_averaged_by_examples() -> None:
    """Weights are the example counts, 1 where none is given; who lacks a metric is left out of it."""
    replies = [
        reply(m={"num-examples": 3, "loss": 1.0, "only": 7}),
        reply(m={"num-examples": 1, "loss": 2.0, "list": [1.0, 2.0]}),
        Message(Error(2, "raised"), reply_to=reply()),
        Message(RecordDict({"c": ConfigRecord({"loss": 9.0})}), 5, "train"),
    ]
    assert round_metrics.average(replies) == {"loss": 1.25, "only": 7.0, "list": [1.0, 2.0]}
    assert round_metrics.average([reply(m={"loss": 1.0}), reply(m={"loss": 3.0})]) == {"loss": 2.0}
    assert round_metrics.average([]) == {}
    none = reply(m={"num-examples": 0, "loss": 9.0})
    assert round_metrics.average([none, reply(m={"num-examples": 2, "loss": 1.0})]) == {"loss": 1.0}
    assert round_metrics.average([none]) == {}


@pytest.mark.parametrize(
    "value, want", [(5, 5), (2.9, 2), (0, None), (-1, None), (math.inf, None), (math.nan, None)]
)
def test_examples_are_a_positive_number(value: float, want: int | None) -> None:
    """Anything else counts as not given."""
    assert round_metrics.examples(reply(m={"num-examples": value})) == want


def cluster(
    name: str, state: reasons.ClusterState, reason: str = "", **fields: object
) -> instructions.ReportCluster:
    return instructions.ReportCluster(1, name, state, reason, **fields)  # type: ignore[arg-type]


def phase(name: instructions.Phase, number: int = 1) -> instructions.ReportRound:
    return instructions.ReportRound(number, name, "")


def test_what_an_app_did_otherwise_is_in_every_report() -> None:
    """The hub keeps it; one report may be lost with its link."""
    collector = progress_collector.Collector()
    assert collector.report().diverged == ""
    collector.set_divergence("After a restart, call 3 differs.")
    assert [collector.report().diverged for _ in range(2)] == ["After a restart, call 3 differs."] * 2


def test_one_that_goes_on_is_in_the_round_that_was_begun() -> None:
    """The aggregator starts again in this round, and does not report other rounds to the hub meanwhile."""
    collector = progress_collector.Collector()
    collector.resume_round(5, now=7.0)
    collector.on_round_report(phase(instructions.Phase.WAITING_FOR_CLIENTS, 5), now=8.0)
    collector.record_replay(3, events.Kind.EVALUATE, {})
    assert (collector.report().round, collector.report().round_started_at) == (5, 7.0)


def test_metrics_are_reported_once_and_again_on_a_new_link() -> None:
    """A report may be lost with its link: the first one of the next link has all metrics."""
    collector = progress_collector.Collector()
    collector.record_metrics(1, "Train", {"loss": 1.0})
    assert [m.round for m in collector.report().metrics] == [1]
    assert not collector.report().metrics
    collector.record_metrics(2, "Train", {"loss": 0.5})
    assert [m.round for m in collector.report(with_history=True).metrics] == [1, 2]
    assert not collector.report().metrics
    collector.record_metrics(2, "Train", {"loss": 0.5})
    assert not collector.report().metrics, "nothing has changed"
    collector.record_metrics(2, "Train", {})
    collector.record_metrics(2, "Train", {"loss": 0.4})
    assert dict(collector.report().metrics[0].values) == {"loss": 0.4}


def test_metrics_that_are_corrected_displace_no_other_round() -> None:
    """A report that comes late has as many rounds as a status shows."""
    collector = progress_collector.Collector()
    for number in range(1, training.KEPT_METRICS + 2):
        for loss in (0.5, 0.25):  # what the clients report, and what the strategy makes of it
            collector.record_metrics(number, "Train", {"loss": loss})
    reported = collector.report().metrics
    assert [entry.round for entry in reported] == list(range(2, training.KEPT_METRICS + 2))
    assert {entry.values["loss"] for entry in reported} == {0.25}


def test_metrics_of_a_later_start_follow_those_before(driving: fakes.Driving) -> None:
    """An app that trains for three rounds and then tunes for two has metrics of five."""
    collector = progress_collector.Collector()
    watching = observer.TrainingObserver(collector, app_handle.AppHandle(driving.driver))
    for rounds, loss in ((3, 1.0), (2, 0.5)):
        watching.started(None, rounds)
        watching.server_evaluated(0, {"loss": 9.0})
        for number in range(1, rounds + 1):
            watching.numbering.of_batch(number, trains_together=True)
            watching.server_evaluated(number, {"loss": loss})
    want = [(0, {"loss": 9.0}), *((number, {"loss": 1.0 if number <= 3 else 0.5}) for number in range(1, 6))]
    assert [(entry["round"], entry["values"]) for entry in collector.list_metrics()] == want
    assert [(entry.round, dict(entry.values)) for entry in collector.report().metrics] == want


def test_lists_are_averaged_item_by_item() -> None:
    replies = [
        reply(m={"num-examples": 3, "recall": [1.0, math.nan], "labels": [1]}),
        reply(m={"num-examples": 1, "recall": [0.0, 0.5], "labels": [1, 2]}),
    ]
    assert round_metrics.average(replies) == {"recall": [0.75, 0.5]}


def test_the_card_has_all_metrics_and_the_status_the_leading_ones(driving: fakes.Driving) -> None:
    progress = progress_collector.Collector()
    output = training.ModelOutput.model_validate({"keep": {"metric": "dice_99", "mode": "Max"}})
    values = {f"dice_{organ}": 0.5 for organ in range(100)} | {"loss": 1.0, "mean_dice": 0.5}
    observer.TrainingObserver(progress, app_handle.AppHandle(driving.driver), output).server_evaluated(
        1, values
    )
    assert progress.list_metrics()[0]["values"] == values
    in_status = progress.report().metrics[0].values
    assert len(in_status) == 64
    assert {"loss", "mean_dice", "dice_99"} <= in_status.keys()


@pytest.mark.parametrize("is_new_link", [False, True])
def test_the_status_has_the_evaluation_of_an_early_kept_round(is_new_link: bool) -> None:
    progress = progress_collector.Collector()
    for number in range(1, 21):
        progress.record_metrics(number, "Evaluate", {"auc": 0.5})
    progress.report()
    progress.pin_round(3)
    assert [entry.round for entry in progress.report(is_new_link).metrics] == [3, *range(12, 21)]


def test_the_card_has_no_nan() -> None:
    """JSON has no NaN; what was not finite is null."""
    collector = progress_collector.Collector()
    collector.record_metrics(2, "Evaluate", {"loss": math.nan, "accuracy": 1.0})
    collector.record_metrics(1, "Train", {"loss": math.inf})
    assert collector.list_metrics() == [
        {"round": 1, "phase": "Train", "values": {"loss": None}},
        {"round": 2, "phase": "Evaluate", "values": {"loss": None, "accuracy": 1.0}},
    ]


def test_a_refusal_stays_until_the_same_phase_counts_again() -> None:
    """A successful evaluation does not remove the reason of a refused update."""
    collector = progress_collector.Collector()

    def seen() -> str:
        return next(iter(collector.report().clusters.values())).reason

    collector.on_round_report(phase(instructions.Phase.TRAIN), 0)
    collector.on_cluster_report(
        cluster("zurich", reasons.ClusterState.READY, "UpdateRefused", message="NotFinite: ..."), 0
    )
    collector.on_round_report(phase(instructions.Phase.EVALUATE), 0)
    collector.on_cluster_report(cluster("zurich", reasons.ClusterState.REPORTED), 0)
    assert seen() == "UpdateRefused"
    collector.on_round_report(phase(instructions.Phase.TRAIN, 2), 0)
    collector.on_cluster_report(cluster("zurich", reasons.ClusterState.TRAINING), 0)
    assert seen() == "UpdateRefused"
    collector.on_cluster_report(cluster("zurich", reasons.ClusterState.REPORTED), 0)
    assert seen() == ""


def test_examples_and_times_are_those_of_training() -> None:
    """An evaluation's rows say nothing of what was trained on."""
    collector = progress_collector.Collector()
    collector.on_round_report(phase(instructions.Phase.TRAIN), 100.0)
    collector.on_cluster_report(cluster("zurich", reasons.ClusterState.REPORTED, examples=30, round=1), 101.0)
    collector.on_round_report(phase(instructions.Phase.EVALUATE), 102.0)
    collector.on_cluster_report(cluster("zurich", reasons.ClusterState.REPORTED, examples=9, round=1), 103.0)
    report = collector.report()
    assert (report.round, report.round_started_at, next(iter(report.clusters.values())).last_update_at) == (
        1,
        100.0,
        101.0,
    )
    assert collector.list_examples() == {"zurich": 30}


def test_an_update_that_the_strategy_refuses_is_none() -> None:
    """It was accepted before; the one before it is the last one again."""
    collector = progress_collector.Collector()
    collector.on_round_report(phase(instructions.Phase.TRAIN), 0)
    for refused, number in ((False, 1), (True, 2), (True, 3)):
        collector.on_cluster_report(
            cluster("zurich", reasons.ClusterState.REPORTED, examples=number), 10.0 * number
        )
        collector.on_round_report(phase(instructions.Phase.AGGREGATE), 0)
        if refused:
            collector.on_cluster_report(
                cluster("zurich", reasons.ClusterState.REPORTED, "UpdateRefused"), 99.0
            )
        collector.on_round_report(phase(instructions.Phase.TRAIN), 0)
    entry = next(iter(collector.report().clusters.values()))
    assert (entry.last_update_at, entry.examples, entry.reason) == (10.0, 1, "UpdateRefused")


def test_an_evaluation_counts_where_nothing_is_trained() -> None:
    """A cluster whose updates are refused contributes nothing by evaluating the others' model."""
    collector = progress_collector.Collector()
    collector.on_round_report(phase(instructions.Phase.TRAIN), 0)
    collector.on_cluster_report(cluster("zurich", reasons.ClusterState.READY, "UpdateRefused"), 1.0)
    collector.on_round_report(phase(instructions.Phase.EVALUATE), 0)
    for name in ("geneva", "zurich"):
        collector.on_cluster_report(cluster(name, reasons.ClusterState.REPORTED), 2.0)
    assert [entry.last_update_at for entry in collector.report().clusters.values()] == [2.0, 0.0]


def test_sums_of_bytes_seconds_and_rounds() -> None:
    """Bytes by cluster and together; seconds by phase; the most rounds that anyone spoke of."""
    collector = progress_collector.Collector()
    collector.count_bytes("a", sent=5)
    collector.count_bytes("b", received=7, sent=1)
    collector.add_seconds("Train", 1.5)
    collector.add_seconds("Train", 0.5)
    collector.set_total(3)
    collector.set_total(2)
    report = collector.report()
    assert (report.bytes_sent, report.bytes_received, report.rounds_total) == (6, 7, 3)
    assert dict(report.phase_seconds) == {"Train": 2.0}
    assert list(report.clusters) == ["a", "b"]


def test_a_failed_app_shows_the_end_of_its_log() -> None:
    """The last lines and no more, and only where the app failed."""
    collector = progress_collector.Collector()
    collector.on_client_log("zurich", [f"line {number}" for number in range(50)])
    collector.on_cluster_report(cluster("zurich", reasons.ClusterState.READY), 0)
    assert next(iter(collector.report().clusters.values())).message == ""
    collector.on_cluster_report(
        cluster("zurich", reasons.ClusterState.READY, "ClientAppFailed", message="error 2: x"), 0
    )
    lines = next(iter(collector.report().clusters.values())).message.splitlines()
    assert (lines[0], lines[-1], len(lines)) == ("error 2: x", "line 49", 21)
