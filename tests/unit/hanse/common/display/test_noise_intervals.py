"""The interval of a noisy metric covers the true value, with the noise of a real gate."""

import dataclasses
import pathlib
import statistics

import pytest

from coordinator.aggregator.recording import assembly
from coordinator.aggregator.updates import measurements
from coordinator.models.run_outcome import Outcome
from coordinator.models.runs import Record
from coordinator.models.training_view import Training
from edge_agent.gate.filters import replies
from edge_agent.gate.privacy import mechanism
from edge_agent.policy.privacy import budget
from federation.api.owner_rules import release_words
from federation.models import app_metrics, round_history
from federation.models.round_history import Phase
from federation.wire import hanse_pb2 as pb
from hanse.common.display import noise_intervals
from hanse.simulation.local import private

COST, PARTS, TRIALS = 0.2, 30, 300
PRIVACY = {"unit": "Record", "parts": PARTS, "metrics": [{"name": "accuracy"}, {"name": "auc"}]}
PROTECTION = budget.Protection.model_validate({"privacy": PRIVACY, "marks": ()})
LEDGER = budget.Ledger(accounts={"a": budget.Account(charges={budget.Kind.METRICS: {"message": COST}})})
EXAMPLES = {f"edge-{number}": 100 * number for number in range(1, 9)}
NOISE = dict.fromkeys(EXAMPLES, private.describe_noise(PROTECTION, LEDGER))


def evaluate(accuracy: float, trial: int, *, older_gate: str = "", aggregate: float | None = None) -> Phase:
    """Return the aggregator's record of an evaluation."""
    question, sigma = (
        mechanism.Metrics(replies.Reply(), PROTECTION.privacy.metrics),
        mechanism.compute_sigma(COST),
    )
    total = PARTS * question.compute_contribution(replies.Reply(metrics={"accuracy": accuracy}))
    rounds, values = [], []
    assembler = assembly.Assembler(rounds.append, unix_offset=0, recorded_round=0, is_live=True)
    assembler.sent(0, 1, "Evaluate", {edge: edge for edge in EXAMPLES})
    for edge, examples in EXAMPLES.items():
        noisy = mechanism.add_noise(total, sigma, edge.encode(), str(trial).encode())
        scales = () if edge == older_gate else question.describe_noise(noisy, sigma, PARTS).scales
        transfer = measurements.Transfer(pb.MessageHeader(filters=["privacy"], metric_noise=scales), 0, 0)
        metrics = question.reply(noisy, PARTS).metrics
        assembler.settled(0, edge, {**metrics, "num-examples": examples}, transfer, (0, 0))
        values.append(metrics["accuracy"])
    mean = aggregate or statistics.fmean(values, list(EXAMPLES.values()))
    assembler.measured(0, 1, "Evaluate", app_metrics.Recorded({"accuracy": mean}), first=False)
    assembler.finish(0)
    return rounds[0].phases["Evaluate"]


@pytest.mark.slow
@pytest.mark.parametrize(("accuracy", "most"), [(0.78, 0.98), (0.99, 1), (0.01, 1)])
def test_the_interval_covers_the_true_value(accuracy: float, most: float) -> None:
    hits = 0
    for trial in range(TRIALS):
        limits = evaluate(accuracy, trial).intervals["accuracy"]
        hits += limits[0] <= accuracy <= limits[1]
    assert 0.92 <= hits / TRIALS <= most


def test_an_older_gate_and_another_aggregation_get_no_interval() -> None:
    assert not evaluate(0.78, 0, older_gate="edge-3").intervals
    assert not evaluate(0.78, 0, aggregate=0.5).intervals


def test_a_simulation_of_the_last_release_keeps_its_interval(tmp_path: pathlib.Path) -> None:
    def describe(evaluation: Phase, privacy: dict) -> dict[str, str]:
        line = round_history.to_line(round_history.Round(1, phases={"Evaluate": evaluation}))
        (tmp_path / round_history.FILE).write_text(line)
        return noise_intervals.describe(
            Record(Training({}), directory=tmp_path, report=Outcome(privacy=privacy)), 1
        )

    evaluation = evaluate(0.78, 0)
    older = dataclasses.replace(evaluation, intervals={})
    assert describe(older, {"noise": NOISE}) == describe(evaluation, {"budgets": []}) != {}
    assert not describe(older, {"budgets": []})


INTERVAL = {"round": 1, "metric": "accuracy", "low": "0.8512", "high": "0.8888"}


@pytest.mark.parametrize(
    ("message", "privacy", "label"),
    [
        ("Any words.", {"noise": "NotShared", "intervals": [INTERVAL | {"round": 2}]}, " (noisy)"),
        ("Any words.", {"noise": "Shared", "intervals": [INTERVAL]}, " (noisy, 95 %: 0.851 to 0.889)"),
        (
            "At bern, the data set is private, so the change of each copy or person is clipped",
            None,
            " (noisy)",
        ),
        (*release_words.about_notices([("Clipped", "zurich")]), None, ""),
    ],
    ids=["private", "with an interval", "private in 0.7.0", "only clipped"],
)
def test_a_hub_labels_the_noisy_metrics_of_edges_but_not_its_own(
    message: str, privacy: dict | None, label: str
) -> None:
    status = {
        "phase": "Completed",
        "privacy": privacy,
        "conditions": [{"type": "Completed", "status": "True", "message": message}],
        "metrics": [
            {"round": 1, "phase": "Evaluate", "values": {"accuracy": "0.87"}},
            {"round": 1, "phase": "ServerEvaluate", "values": {"accuracy": "0.78"}},
        ],
    }
    record = Record(Training({"status": status}))
    labels = {value: noise_intervals.label_metric(record, name) for name, value in record.metrics.items()}
    assert labels == {0.87: label, 0.78: ""}
