"""The list and the first curve of the page show the metric that kubectl shows."""

from typing import Any

import pytest

from coordinator.models.runs import Record
from coordinator.models.training_view import Training
from hanse.ui import trainings

ENTRIES = [
    {"round": 2, "phase": "Evaluate", "values": {"acc_3": "1", "auc": "0.9", "loss": "0.2", "mae": "nan"}},
    {"round": 5, "phase": "Evaluate", "values": {"acc_3": "1", "auc": "0.7", "loss": "0.4"}},
    {"round": 6, "phase": "Train", "values": {"accuracy": "0.99"}},
]


@pytest.mark.parametrize(
    "status, deciding, name, value",
    [
        ({"phase": "Running"}, "", "auc", 0.7),
        ({"phase": "Completed"}, "", "auc", 0.9),
        ({"phase": "Stopped"}, "loss", "loss", 0.2),
        ({"phase": "Completed"}, "mae", "mae", None),
        ({"phase": "Failed", "run": {"number": 2}}, "", "auc", 0.7),
    ],
)
def test_the_main_metric(status: dict[str, Any], deciding: str, name: str, value: float | None) -> None:
    status = status | {"metrics": ENTRIES, "model": {"round": 2}}
    model = {"keep": {"metric": deciding, "mode": "Min"}} if deciding else {}
    training = trainings.Entry("key", Record(Training({"spec": {"model": model}, "status": status})))
    assert trainings.summary(training)["metric"] == {"name": name, "value": value}
    series = [f"{entry['phase']}/{metric}" for entry in ENTRIES for metric in entry["values"]]
    assert trainings.main_series(training, ["bytes", *series]) == f"Evaluate/{name}"


def test_the_page_gets_the_direction_of_each_metric() -> None:
    keep = {"metric": "dose", "mode": "Min"}
    training = trainings.Entry("key", Record(Training({"spec": {"model": {"keep": keep}}})))
    directions = trainings.directions(
        training, ["bytes", "Evaluate/dose", "Train/neg_log_loss", "Train/rows"]
    )
    assert {name: (entry["mode"], entry["source"]) for name, entry in directions.items()} == {
        "Evaluate/dose": ("Min", "Stated"),
        "Train/neg_log_loss": ("Max", "Convention"),
        "Train/rows": ("Max", "Guess"),
    }
