"""Intervals agree with published values, and cover the truth as often as they claim."""

import math
import statistics
from typing import Any

import numpy as np
import pytest

from federation.analytics.training import model_metrics
from federation.analytics.training.schema import Schema
from federation.models import round_history
from hanse.common.display import intervals, report_scores, student
from hanse.common.display.intervals import Sample


def limits(metric: str, rows: int, **metrics: float) -> tuple[float, float] | None:
    estimate = intervals.estimate(metric, [Sample(metrics, rows)])
    assert estimate is not None
    return estimate.limits


@pytest.mark.parametrize(
    ("hits", "rows", "want"), [(81, 263, (0.2553, 0.3662)), (0, 20, (0, 0.1611)), (1, 29, (0.0061, 0.1718))]
)
def test_an_accuracy_has_wilsons_interval(hits: int, rows: int, want: tuple[float, float]) -> None:
    assert limits("accuracy", rows, accuracy=hits / rows) == pytest.approx(want, abs=1e-4)


def test_a_difference_has_newcombes_interval() -> None:
    first, second = (intervals.Estimate(k / n, intervals.wilson(k / n, n)) for k, n in ((56, 70), (48, 80)))
    assert intervals.difference(first, second).limits == pytest.approx((0.0524, 0.3339), abs=1e-4)


def test_an_mae_without_sums_has_the_t_interval_of_the_tables() -> None:
    assert limits("mae", 501, mae=10, mse=600) == pytest.approx((10 - 1.965, 10 + 1.965), abs=0.001)


NUMBER, CLASSES = Schema(label="y", target=(0, 1)), Schema(label="y", classes=["a", "b"])
TRIALS = 800
ERRORS = {
    "normal": lambda draw, size: draw.normal(size=size),
    "skewed": lambda draw, size: draw.lognormal(0, 1, size) - np.exp(0.5),
}


def outputs(draw: np.random.Generator, kind: str, persons: int, visits: int) -> tuple:
    """Return the predictions of two models, the targets and the persons. A person's rows are much alike."""
    owners = np.repeat(np.arange(persons), draw.integers(1, 2 * visits, persons))
    errors = ERRORS[kind](draw, persons)[owners] + draw.normal(0, 0.3, len(owners))
    others = errors + 0.3 + draw.normal(0, 0.5, persons)[owners]
    return errors, others, np.zeros(len(owners)), owners


def samples(draw: np.random.Generator, metric: str, *shape: Any, edges: int = 3) -> list[list[Sample]]:
    """Return what the edges report about a model, and about a second one that has it as its reference."""
    both = [[], []]
    for _ in range(edges):
        first, second, targets, persons = outputs(draw, *shape)
        schema = CLASSES if metric == "accuracy" else NUMBER
        if metric == "accuracy":
            first, second = (np.column_stack([own < 0.7, own >= 0.7]) * 1.0 for own in (first, second))
            targets = targets.astype(int)
        for own, models in zip(both, ((first, None), (second, first)), strict=True):
            own.append(
                Sample(model_metrics.measure(models[0], targets, schema, persons, models[1]), len(persons))
            )
    return both


@pytest.mark.promise("Each interval of a report holds the truth in 92 to 98 % of trials")
@pytest.mark.parametrize("visits", [1, 4])
@pytest.mark.parametrize("kind", ERRORS)
@pytest.mark.parametrize("metric", ["accuracy", "mae", "rmse"])
@pytest.mark.slow
def test_intervals_and_paired_differences_cover_the_truth(metric: str, kind: str, visits: int) -> None:
    draw = np.random.default_rng(1)
    truth, other = (
        intervals.estimate(metric, own).value for own in samples(draw, metric, kind, 10**6, 1, edges=1)
    )
    alone, paired, widths = [], [], []
    for _ in range(TRIALS):
        first, second = samples(draw, metric, kind, 70, visits)
        estimate, difference = (
            intervals.estimate(metric, first),
            intervals.paired_difference(metric, first, second),
        )
        alone.append(estimate.limits[0] <= truth <= estimate.limits[1])
        paired.append(difference.limits[0] <= truth - other <= difference.limits[1])
        unpaired = intervals.difference(estimate, intervals.estimate(metric, second))
        widths.append(np.ptp(difference.limits) / np.ptp(unpaired.limits))
    assert 0.92 <= np.mean(alone) <= 0.98
    assert 0.92 <= np.mean(paired) <= 0.98
    assert np.mean(widths) < 0.8


def test_an_mae_without_sums_covers_the_truth_of_skewed_errors() -> None:
    draw = np.random.default_rng(1)
    truth, covered = np.abs(ERRORS["skewed"](draw, 10**6)).mean(), []
    for errors in ERRORS["skewed"](draw, (2000, intervals.LEAST_ROWS_OF_UNKNOWN_SKEW)):
        low, high = limits("mae", len(errors), mae=np.abs(errors).mean(), mse=np.square(errors).mean())
        covered.append(low <= truth <= high)
    assert 0.92 <= np.mean(covered) <= 0.98


def test_the_auc_from_histograms_is_the_exact_one_and_its_interval_covers_the_truth() -> None:
    draw, schema = np.random.default_rng(1), Schema(label="y", classes=["a", "b"], shares=[0.9, 0.1])
    truth, covered = statistics.NormalDist().cdf(2**-0.5), []
    for _ in range(TRIALS):
        targets = (draw.random(400) < 0.1).astype(int)
        chances = 1 / (1 + np.exp(2.2 - 0.1 * draw.normal(targets)))  # all between 0.07 and 0.15
        counts = model_metrics.histograms(np.column_stack([1 - chances, chances]), targets, schema)
        lists = model_metrics.of_histograms(counts, schema, 1)
        exact = (chances[targets == 1, None] > chances[targets == 0]).mean()
        assert lists.pop("auc") == pytest.approx(exact, abs=0.003)
        low, high = report_scores.Scores.of(round_history.Phase(lists=lists)).auc_limits
        covered.append(low <= truth <= high)
    assert 0.92 <= np.mean(covered) <= 0.98


@pytest.mark.parametrize(("metric", "persons"), [("mae", 16), ("rmse", 33)])
def test_few_persons_give_no_interval_of_an_error(metric: str, persons: int) -> None:
    first, second = samples(np.random.default_rng(1), metric, "normal", persons, 9)
    assert intervals.estimate(metric, first).limits is None
    assert intervals.paired_difference(metric, first, second).limits is None


def test_clusters_together_have_the_error_of_all_their_rows() -> None:
    estimate = intervals.estimate("rmse", [Sample({"rmse": 1}, 30), Sample({"rmse": 3}, 10)])
    assert estimate is not None
    assert estimate.value == pytest.approx(3**0.5)


@pytest.mark.parametrize(
    ("metric", "rows", "metrics"),
    [
        ("balanced_accuracy", 50, {"balanced_accuracy": 0.8}),
        ("accuracy", 50, {"accuracy": 80}),
        ("mae", 500, {"mae": 3}),
        ("mae", 500, {"mae": 3, "mse": 0.2}),
        ("rmse", 4, {"rmse": 3}),
        ("rmse", 5000, {"rmse": 3, "mae": 2}),
        ("mae", 100, {"rmse": 3, "mae": 2}),
    ],
)
def test_no_interval_is_made_up(metric: str, rows: int, metrics: dict[str, float]) -> None:
    assert limits(metric, rows, **metrics) is None


def to_sample(cases: list[float]) -> intervals.Sample:
    spread = {"hanse.sd.dice": statistics.stdev(cases), "hanse.cases.dice": len(cases)}
    return intervals.Sample({"dice": statistics.mean(cases), **spread}, rows=999, is_counted=False)


@pytest.mark.promise("The intervals of a mean over cases equal scipy's")
def test_means_over_cases_have_the_intervals_of_scipy() -> None:
    """The limits are those of scipy's `ttest_1samp` and `ttest_ind(equal_var=False)`."""
    north, south = to_sample([0.91, 0.62, 0.85, 0.77, 0.4]), to_sample([0.55, 0.6, 0.35])
    alone = to_sample([0.5, 0.31, 0.44, 0.52, 0.2])

    assert intervals.estimate("dice", [north]).limits == pytest.approx((0.4559894118, 0.9640105882), abs=1e-9)
    assert intervals.estimate("dice", [north, south]).limits == pytest.approx(
        (0.4625336335, 0.7999663665), abs=1e-9
    )
    assert intervals.difference_of_cases("dice", [north], [alone]).limits == pytest.approx(
        (0.0559250332, 0.5760749668), abs=1e-9
    )


@pytest.mark.parametrize(
    ("degrees", "of_scipy"),
    [
        (1, 12.7062047362),
        (2, 4.3026527297),
        (3.7, 2.8675207072),
        (9999, 1.9602012636),
        (1000000, 1.9599663568),
    ],
)
def test_students_quantiles_are_those_of_scipy(degrees: float, of_scipy: float) -> None:
    assert student.quantile(0.975, degrees) == pytest.approx(of_scipy, rel=1e-9)


@pytest.mark.parametrize(
    "change",
    [{"hanse.cases.dice": count} for count in (0, 1, 2.5, math.inf)]
    + [{"hanse.sd.dice": deviation} for deviation in (-0.1, math.nan, 1e200)],
    ids=str,
)
def test_an_impossible_spread_gives_no_interval(change: dict[str, float]) -> None:
    sample = intervals.Sample({**to_sample([0.4, 0.6]).metrics, **change}, rows=2)
    assert intervals.estimate("dice", [sample]) == intervals.Estimate(0.5)
