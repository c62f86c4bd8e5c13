"""A figure that lacks a member says so wherever it is shown."""

import json

from coordinator.models.run_outcome import Outcome
from coordinator.models.runs import Record
from coordinator.models.training_view import Training
from coordinator.tracker import mlflow_records
from federation.models import round_history
from hanse.results import model_cards, selection

COVERAGE = {"members": 4, "replied": 4, "byMetric": {"auc": 3}}
ENTRY = {"round": 2, "phase": "Evaluate", "values": {"auc": 0.8, "loss": 0.4}, "coverage": COVERAGE}


def test_lists_of_simulations_and_of_a_hub() -> None:
    status = {"metrics": [ENTRY | {"values": {"auc": "0.8", "loss": "0.4"}}]}
    simulated = Record(Training({}), report=Outcome(state="Completed", metrics=[ENTRY]))
    for record in (simulated, Record(Training({"status": status}))):
        cells = [selection.labelled_cell(record, column) for column in ("auc", "loss")]
        assert cells == ["0.800 (3 of 4 clusters)", "0.400"]
        assert record.metrics_line == "auc=0.800 (3 of 4 clusters) loss=0.400"
        assert record.document()["partialMetrics"] == {"auc": "3 of 4 clusters"}


def test_the_card_and_its_page_in_a_tracker() -> None:
    card = {"round": 2, "metrics": [ENTRY]}
    assert "0.800 (3 of 4 clusters)" in "\n".join(model_cards.description("model", card))
    assert b"auc 0.800 (3 of 4 clusters), loss 0.400 " in mlflow_records.read_me(card)


def test_the_history_and_a_trackers_metrics() -> None:
    phase = {"startedAt": 0.0, "metrics": ENTRY["values"], "coverage": COVERAGE}
    line = json.dumps({"round": 2, "phases": {"Evaluate": phase}}, separators=(",", ":"))
    record = round_history.from_line(line)
    assert round_history.to_line(record) == line
    assert mlflow_records.values_of(record) == {
        "evaluate/auc": 0.8,
        "evaluate/auc-coverage": 0.75,
        "evaluate/loss": 0.4,
    }
