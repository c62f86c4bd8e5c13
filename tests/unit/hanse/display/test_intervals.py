"""Intervals agree with published values, and cover the truth as often as they claim."""

import numpy as np
import pytest

from hanse.display import intervals
from hanse.display.intervals import Sample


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


def test_errors_have_the_quantiles_of_the_tables() -> None:
    assert limits("mae", 5, mae=10, mse=104) == pytest.approx((10 - 2.776, 10 + 2.776), abs=0.01)
    assert limits("mse", 30, mse=1) == pytest.approx((30 / 46.979, 30 / 16.791), rel=0.002)


@pytest.mark.parametrize("metric", ["mae", "rmse"])
def test_intervals_of_30_normal_errors_cover_the_truth(metric: str) -> None:
    truth, covered = {"mae": (2 / np.pi) ** 0.5, "rmse": 1}[metric], []
    for errors in np.random.default_rng(1).normal(size=(2000, 30)):
        interval = limits(metric, 30, mae=np.abs(errors).mean(), rmse=np.square(errors).mean() ** 0.5)
        assert interval is not None
        covered.append(interval[0] <= truth <= interval[1])
    assert 0.93 < np.mean(covered) < 0.97


def test_clusters_together_have_the_error_of_all_their_rows() -> None:
    estimate = intervals.estimate("rmse", [Sample({"rmse": 1}, 30), Sample({"rmse": 3}, 10)])
    assert estimate is not None
    assert estimate.value == pytest.approx(3**0.5)


@pytest.mark.parametrize(
    ("metric", "rows", "metrics"),
    [
        ("balanced_accuracy", 50, {"balanced_accuracy": 0.8}),
        ("accuracy", 50, {"accuracy": 80}),
        ("mae", 50, {"mae": 3}),
        ("mae", 50, {"mae": 3, "mse": 0.2}),
        ("rmse", 4, {"rmse": 3}),
    ],
)
def test_no_interval_is_made_up(metric: str, rows: int, metrics: dict[str, float]) -> None:
    assert limits(metric, rows, **metrics) is None
