"""The summary and the report say what a model of two classes finds, and what its intervals rest on."""

import html
import json
import re
from pathlib import Path

import numpy as np
import pytest

from coordinator.models.runs import Record
from coordinator.models.training_view import Training
from federation.analytics.training import model_metrics
from federation.analytics.training.schema import Schema
from federation.models import app_metrics, operating_points, round_history
from federation.models.round_history import Phase, Reply
from hanse.common.display import detections, intervals
from hanse.projects.reports import report_page
from hanse.projects.reports.model_matrix import Matrix, Rivals
from tests.fakes import histories, resources

SCORES = {
    "hanse.scores.worn": [0.01, 0.1, 0.3, 0.7],
    "hanse.positives": [2, 6, 8, 4],
    "hanse.negatives": [900, 60, 19, 1],
}


def reply(hits: int, misses: int, alarms: int, rest: int, **further: float) -> Reply:
    counts = {"worn/worn": hits, "worn/fine": misses, "fine/worn": alarms, "fine/fine": rest}
    rows = sum(counts.values())
    metrics = {f"confusion/{cell}": count for cell, count in counts.items()}
    sums = {"accuracy": (hits + rest) / rows, app_metrics.ROWS: rows, app_metrics.PERSONS: rows}
    return Reply("Reported", examples=rows, metrics=metrics | sums | further)


MILLS = {"east": reply(3, 9, 1, 487), "west": reply(1, 7, 0, 492)}


def lines(**phases: Phase) -> list[str]:
    return [f"{label}: {text}" for label, text in detections.list_lines(phases, has_setting=False)]


@pytest.mark.promise("A summary shows how many rare cases a model misses")
def test_the_summary_has_hits_false_alarms_a_constant_and_other_thresholds() -> None:
    *figures, limits = lines(Evaluate=Phase(clusters=MILLS, lists=SCORES))
    assert figures == [
        "finds: 4 of 20 rows of the class worn, with 1 false alarm among the other 980",
        "constant: always answering fine has an accuracy of 0.980",
        "ranking: average precision 0.367, where guessing has 0.020",
        "thresholds: 0.2 would find 12, with 20 false alarms",
        ": 0.055 would find 18, with 80 false alarms",
        ": 0.005 would find 20, with 980 false alarms",
    ]
    assert "approximate, and slightly optimistic" in limits and "training.yaml" not in limits


def test_average_precision_is_that_of_scikit_learns_example() -> None:
    """Its manual gives 0.83 for the labels 0, 0, 1, 1 and the scores 0.1, 0.4, 0.35, 0.8."""
    assert operating_points.compute_average_precision([0, 1, 0, 1], [1, 0, 1, 0]) == pytest.approx(5 / 6)


def test_a_model_that_separates_the_classes_has_one_operating_point() -> None:
    assert operating_points.list_points([0.2, 0.9], [0, 7], [50, 0]) == [operating_points.Point(0.55, 7, 0)]


@pytest.mark.parametrize(
    ("phases", "want"),
    [
        (
            {"Evaluate": Phase(clusters=MILLS, metrics={"sensitivity": 979 / 980})},
            "979 of 980 rows of the class fine,",
        ),
        (
            {"Evaluate": Phase(clusters=MILLS | {"north": Reply("Reported")})},
            "of the class worn at east, west,",
        ),
        (
            {"ServerEvaluate": Phase(lists={"confusion": [3, 1, 2, 30]})},
            "30 of 32 rows of the class 1 on the hub,",
        ),
    ],
)
def test_the_counts_say_of_which_class_and_place_they_are(phases: dict, want: str) -> None:
    assert want in lines(**phases)[0]


@pytest.mark.parametrize(
    "evaluation",
    [
        Reply("Reported", metrics={"accuracy": 0.9}),
        Reply("Reported", lists={"confusion": [1] * 9}),
        Reply("Reported", lists={"confusion": [0.9, 0.1, 0.2, 0.8]}),
        Reply("Reported", lists={"confusion": [0] * 4}),
        Reply("Reported", lists={"confusion": [9, 1, 2, 8]}, filters=("privacy",)),
    ],
)
def test_without_exact_counts_of_two_classes_there_is_no_claim(evaluation: Reply) -> None:
    assert lines(Evaluate=Phase(clusters={"east": evaluation})) == []


def report(directory: Path, phase: Phase) -> str:
    card = {"round": 1, "sha256": histories.SHA256, "examples": dict.fromkeys(phase.clusters, 2000)}
    kept = {"Evaluate": round_history.measurements_document(phase)}
    (directory / "card.json").write_text(json.dumps(card | {"kept_metrics": kept}))
    training = resources.training("wear", "lab", app={"source": {"path": "app"}}, dataset="mills")
    run = Record(Training(training | {"status": {"phase": "Completed"}}), "run", directory)
    return " ".join(html.unescape(re.sub("<[^>]*>", " ", report_page.html(Matrix(run, Rivals())))).split())


@pytest.mark.slow
def test_the_report_has_the_same_figures_and_the_threshold(tmp_path: Path) -> None:
    page = report(
        tmp_path, Phase(clusters=MILLS, lists=SCORES, metrics={"auc": 0.9, app_metrics.THRESHOLD: 0.6})
    )
    assert "It finds 4 of 20 rows of the class worn, with 1 false alarm" in page
    assert "always answering fine has an accuracy of 0.980" in page
    assert "average precision 0.367" in page and "0.2 12 of 20 20 0.375" in page
    assert "at a probability of 0.6." in page and "DeLong" in page


@pytest.mark.parametrize(
    ("sums", "cause"),
    [
        ({}, "the owner's egress policy withholds the sums of the blocks"),
        ({app_metrics.BLOCKS: 4, "hanse.squares.accuracy": 9}, "too few rows, times or people are held out"),
    ],
)
def test_latest_rows_without_blocks_get_a_reason_instead_of_an_interval(
    tmp_path: Path, sums: dict, cause: str
) -> None:
    clusters = {"east": reply(3, 9, 1, 487, **sums)}
    page = report(
        tmp_path, Phase(clusters=clusters, lists=SCORES, metrics={"auc": 0.9, app_metrics.BY_TIME: 1})
    )
    assert "accuracy 0.980 (without an interval)" in page
    assert f"No figure that includes east has an interval, because {cause}" in page
    assert "DeLong" not in page


NUMBER, CLASSES = Schema(label="y", target=(0, 1)), Schema(label="y", classes=["a", "b"])
ROWS, TRIALS = 1000, 200


def drift(draw: np.random.Generator) -> np.ndarray:
    """Return standard normal values that stay alike for 25 rows."""
    return np.convolve(draw.normal(size=ROWS + 24), np.ones(25), "valid") / 5


def sample(kind: str, errors: np.ndarray, blocks: np.ndarray | None, reference: np.ndarray | None = None):
    def predict(values: np.ndarray | None) -> np.ndarray | None:
        return np.eye(2)[(values > 0.8416) * 1] if kind == "accuracy" and values is not None else values

    schema, targets = (CLASSES if kind == "accuracy" else NUMBER), np.zeros(ROWS, int)
    metrics = model_metrics.measure(
        predict(errors), targets, schema, np.arange(ROWS), predict(reference), blocks
    )
    return intervals.Sample(metrics, ROWS)


@pytest.mark.promise("Intervals of a series cover the truth about as often as they claim")
@pytest.mark.parametrize(("kind", "truth"), [("mae", 0.7979), ("rmse", 1), ("accuracy", 0.8)])
@pytest.mark.parametrize("edges", [1, 3])
def test_intervals_from_blocks_cover_errors_that_drift(kind: str, truth: float, edges: int) -> None:
    """The edges have the same errors, as if they had the same weather."""
    draw, covered = np.random.default_rng(5), {"blocks": 0, "rows": 0, "difference": 0}
    blocks = np.arange(ROWS) // 100
    for _ in range(TRIALS):
        errors, rivals = drift(draw), drift(draw)
        paired = [sample(kind, errors, blocks, rivals)] * edges
        for name, estimate, want in (
            ("blocks", intervals.estimate(kind, paired), truth),
            ("rows", intervals.estimate(kind, [sample(kind, errors, None)] * edges), truth),
            (
                "difference",
                intervals.paired_difference(kind, [sample(kind, rivals, blocks)] * edges, paired),
                0,
            ),
        ):
            covered[name] += estimate.limits[0] <= want <= estimate.limits[1]
    assert 0.88 < covered["blocks"] / TRIALS < 0.99 and 0.88 < covered["difference"] / TRIALS < 0.99
    assert covered["rows"] / TRIALS < 0.5
