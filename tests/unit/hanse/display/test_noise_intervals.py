"""The interval of a noisy metric covers the true value, with the noise of a real gate."""

import statistics

import pytest

from edge_agent.gate.filters import replies
from edge_agent.gate.privacy import mechanism
from edge_agent.policy.privacy import budget
from federation.api import release_words
from federation.models.round_history import Phase, Reply
from federation.models.runs import Record
from federation.models.training_view import Training
from hanse.display import noise_intervals
from hanse.simulation.local import private

COST, PARTS, TRIALS = 0.2, 30, 300
PRIVACY = {"unit": "Record", "parts": PARTS, "metrics": [{"name": "accuracy"}, {"name": "auc"}]}
PROTECTION = budget.Protection.model_validate({"privacy": PRIVACY, "marks": ()})
LEDGER = budget.Ledger(accounts={"a": budget.Account(charges={budget.Kind.METRICS: {"message": COST}})})
EXAMPLES = {f"edge-{number}": 100 * number for number in range(1, 9)}
NOISE = dict.fromkeys(EXAMPLES, private.describe_noise(PROTECTION, LEDGER))


def evaluate(accuracy: float, trial: int) -> Phase:
    question = mechanism.Metrics(replies.Reply(), PROTECTION.privacy.metrics)
    total = PARTS * question.compute_contribution(replies.Reply(metrics={"accuracy": accuracy}))
    clusters = {}
    for edge, examples in EXAMPLES.items():
        noisy = mechanism.add_noise(total, mechanism.compute_sigma(COST), edge.encode(), str(trial).encode())
        clusters[edge] = Reply("Reported", examples=examples, metrics=question.reply(noisy, PARTS).metrics)
    values = [reply.metrics["accuracy"] for reply in clusters.values()]
    return Phase(metrics={"accuracy": statistics.fmean(values, list(EXAMPLES.values()))}, clusters=clusters)


@pytest.mark.parametrize(("accuracy", "most"), [(0.78, 0.98), (0.99, 1), (0.01, 1)])
def test_the_interval_covers_the_true_value(accuracy: float, most: float) -> None:
    hits = 0
    for trial in range(TRIALS):
        limits = noise_intervals.compute_limits(NOISE, evaluate(accuracy, trial), "accuracy")
        assert limits is not None
        hits += limits[0] <= accuracy <= limits[1]
    assert 0.92 <= hits / TRIALS <= most


def test_an_older_run_and_another_aggregation_get_no_interval() -> None:
    evaluation = evaluate(0.78, 0)
    assert not noise_intervals.describe({"budgets": []}, evaluation)
    worst_edge = Phase(metrics={"accuracy": 0.5}, clusters=evaluation.clusters)
    assert not noise_intervals.describe({"noise": NOISE}, worst_edge)


@pytest.mark.parametrize(
    ("message", "label"),
    [
        (*release_words.about_notices([("NoiseAdded", "zurich")]), " (noisy)"),
        ("At bern, the data set is private, so the change of each copy or person is clipped", " (noisy)"),
        (*release_words.about_notices([("Clipped", "zurich")]), ""),
    ],
    ids=["private", "private in 0.7.0", "only clipped"],
)
def test_a_hub_labels_the_noisy_metrics_of_edges_but_not_its_own(message: str, label: str) -> None:
    status = {
        "phase": "Completed",
        "conditions": [{"type": "Completed", "status": "True", "message": message}],
        "metrics": [
            {"round": 1, "phase": "Evaluate", "values": {"accuracy": "0.87"}},
            {"round": 1, "phase": "ServerEvaluate", "values": {"accuracy": "0.78"}},
        ],
    }
    record = Record(Training({"status": status}))
    labels = {value: noise_intervals.label_metric(record, name) for name, value in record.metrics.items()}
    assert labels == {0.87: label, 0.78: ""}
