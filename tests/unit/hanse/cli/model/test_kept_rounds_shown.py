"""What the commands show of a training whose weakest cluster left."""

import io
import json
from pathlib import Path
from typing import Any

import pytest
from rich.console import Console
from typer import testing

from coordinator.tracker import mlflow_records
from federation.api.training import read_status
from federation.models import round_history
from hanse.cli import root
from hanse.common.display import rounds_csv
from hanse.results import outcomes
from hanse.simulation import summary
from hanse.simulation.local import checkpoints
from tests.fakes import histories

HISTORY = histories.without_the_weakest()
METRICS = [
    {"round": record.round, "phase": "Evaluate", "values": record.phases["Evaluate"].metrics}
    for record in HISTORY
]


@pytest.mark.parametrize("is_older", [False, True])
def test_models_are_compared_on_the_same_clusters(tmp_path: Path, is_older: bool) -> None:
    """Round 4 has the larger average, and round 2 the better model."""
    command = ["models", "compare"]
    for kept_round in (2, 4):
        run = tmp_path / f"run-{kept_round}"
        histories.end(run, 4, kept_round)
        card: dict[str, Any] = {"round": kept_round, "metrics": METRICS, "sha256": histories.SHA256}
        if is_older:
            histories.append(run, HISTORY)
        else:
            evaluation = HISTORY[kept_round - 1].phases["Evaluate"]
            card["kept_metrics"] = {"Evaluate": round_history.measurements_document(evaluation)}
        (run / outcomes.CARD_FILE).write_text(json.dumps(card))
        command.append(str(run))
    document = json.loads(testing.CliRunner().invoke(root.app, [*command, "-o", "json"]).stdout)
    assert document["metrics"] == {"Evaluate.accuracy": [0.51, 0.75]}
    assert document["onSameClusters"]["Evaluate.accuracy"]["values"] == pytest.approx([0.76, 0.75])
    text = " ".join(testing.CliRunner().invoke(root.app, command).stdout.split())
    assert "kept round 2 of 4 4 of 4" in text
    assert "Evaluate.recall 0.125, 0.875" in text
    assert "Evaluate.accuracy 0.760 0.750" in text.partition("On the same clusters (budapest, cleveland):")[2]

    for edges, path in enumerate(tmp_path.glob(f"*/{outcomes.REPORT_FILE}"), 2):
        path.write_text(json.dumps(json.loads(path.read_text()) | {"partition": {"edges": edges}}))
    text = testing.CliRunner().invoke(root.app, command).stdout
    assert "different partitions" in text and "same clusters" not in text


def test_the_summary_draws_the_clusters_that_stayed(tmp_path: Path) -> None:
    histories.append(tmp_path, HISTORY)
    status = {"phase": "Completed", "model": {"sha256": histories.SHA256, "round": 3, "uri": "model"}}
    outcome = outcomes.outcome_of("lab/heart", read_status(status), [], {"total": 1.0})
    outcome.metrics = METRICS
    outcome.results = str(tmp_path)
    screen = io.StringIO()
    summary.show(Console(file=screen, width=100), outcome, checkpoints.Request(directory=str(tmp_path)))
    for text in ("on the same 2 clusters", "0.750 │", "From round 3 without zurich.", "0.770  (round 3)"):
        assert text in screen.getvalue()


def test_the_card_in_mlflow_has_the_metrics_of_the_kept_round() -> None:
    assert b"metrics of round 2: accuracy 0.510" in mlflow_records.read_me({"round": 2, "metrics": METRICS})


def test_a_list_is_one_cell_of_a_spreadsheet() -> None:
    assert rounds_csv.to_csv(HISTORY).splitlines()[1].endswith(',0.5,"[0.125, 0.875]"')
