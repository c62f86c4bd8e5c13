"""Only a clear decline on the same edges counts."""

import json
import math
from pathlib import Path

import pytest

from coordinator.models.runs import Record
from coordinator.models.training_view import Training
from federation.models.round_history import REPORTED, Reply
from hanse.results import shared_figures


@pytest.mark.parametrize(
    ("metric", "with_state", "without", "is_worse"),
    [
        ("mae", 10, 10.9, False),
        ("mae", 10, 11.1, True),
        ("mae", 10, 1, False),
        ("mae", 10, math.nan, True),
        ("accuracy", 0.95, 0.94, False),
        ("accuracy", 0.95, 0.92, True),
        ("accuracy", 0.5, 0.9, False),
        ("wobble", 10, 8, True),
        ("wobble", 10, 10.5, False),
    ],
)
def test_a_decline_depends_on_the_metrics_direction(
    tmp_path: Path, metric: str, with_state: float, without: float, is_worse: bool
) -> None:
    replies = {"ulm": {"outcome": REPORTED, "examples": 5, "metrics": {metric: with_state}}}
    (tmp_path / "card.json").write_text(json.dumps({"kept_metrics": {"Evaluate": {"clusters": replies}}}))
    unsampled = Reply(REPORTED, metrics={metric: -1e9 if metric == "accuracy" else 1e9})
    measured = {"ulm": Reply(REPORTED, metrics={metric: without}), "bonn": unsampled}
    assert (
        bool(shared_figures.describe_decline(Record(Training({}), directory=tmp_path), measured)) == is_worse
    )


def test_a_duration_does_not_count_beside_a_measure_of_quality(tmp_path: Path) -> None:
    replies = {"ulm": {"outcome": REPORTED, "metrics": {"mae": 1, "eval_time": 1}}}
    (tmp_path / "card.json").write_text(json.dumps({"kept_metrics": {"Evaluate": {"clusters": replies}}}))
    measured = {"ulm": Reply(REPORTED, metrics={"mae": 1, "eval_time": 2})}
    assert not shared_figures.describe_decline(Record(Training({}), directory=tmp_path), measured)
