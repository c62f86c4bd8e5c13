"""Finds where the clusters behind a learning curve change, and the curve of those that stay. Pure."""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Sequence
from typing import Final

import numpy as np
import numpy.typing as npt

from coordinator.models import same_clusters
from federation.models import round_history

MAXIMUM_MARKS: Final = 5
"""More would hide the curve, as when a strategy samples other clusters in each round."""

Matrix = npt.NDArray[np.float64]


@dataclasses.dataclass(frozen=True)
class Changes:
    """How the clusters of one metric changed.

    marks: by round, a text such as `without zurich`.
    steady: the clusters that have the metric in the first and in the last round.
    values: their average in each round; NaN where one of them has no value.
    are_all_steady: clusters only missed rounds in between, so `values` is no separate curve.
    """

    marks: dict[int, str]
    steady: list[str]
    values: list[float]
    are_all_steady: bool

    @property
    def label(self) -> str:
        """The steady clusters, for people."""
        return self.steady[0] if len(self.steady) == 1 else f"the same {len(self.steady)} clusters"


def of_columns(
    rounds: Sequence[int], clusters: Sequence[str], values: Matrix, weights: Matrix
) -> Changes | None:
    """Return None if the clusters are always the same. Rounds without any cluster are skipped.

    Shapes: values and weights have a row for each cluster and a column for each round, with NaN for gaps.
    """
    reports = (weights > 0) & np.isfinite(values)
    present = reports if reports.any() else weights > 0  # only the strategy may compute the metric
    measured = np.flatnonzero(present.any(axis=0)).tolist()
    present = present[:, measured]
    if (present == present[:, :1]).all():
        return None
    is_steady = reports[:, measured[0]] & reports[:, measured[-1]]
    steady_weights = np.where(reports, weights, math.nan)[is_steady]
    with np.errstate(invalid="ignore", over="ignore"):
        averages = (values[is_steady] * steady_weights).sum(axis=0) / steady_weights.sum(axis=0)
    return Changes(
        marks=_marks([rounds[column] for column in measured], clusters, present),
        steady=[clusters[row] for row in np.flatnonzero(is_steady).tolist()],
        values=averages.tolist(),
        are_all_steady=bool((is_steady == present.any(axis=1)).all()),
    )


def of_history(history: Sequence[round_history.Round], phase: str, metric: str) -> Changes | None:
    """Like `of_columns`, with one value for each record."""
    replies = [record.phases.get(phase, round_history.Phase()).clusters for record in history]
    rows = {name: row for row, name in enumerate(sorted({name for group in replies for name in group}))}
    values, weights = np.full((2, len(rows), len(history)), math.nan)
    for column, group in enumerate(replies):
        for name, reply in group.items():
            values[rows[name], column] = reply.metrics.get(metric, math.nan)
            weights[rows[name], column] = same_clusters.weight(reply)
    return of_columns([record.round for record in history], list(rows), values, weights)


def _marks(rounds: Sequence[int], clusters: Sequence[str], present: npt.NDArray[np.bool_]) -> dict[int, str]:
    """Mark each change. If these are too many, mark only where clusters first come and finally go."""
    has_come = np.logical_or.accumulate(present, axis=1)
    will_come = np.logical_or.accumulate(present[:, ::-1], axis=1)[:, ::-1]
    for members in (present, has_come & will_come):
        steps = members[:, 1:].astype(np.int8) - members[:, :-1]
        changed = np.flatnonzero(steps.any(axis=0)).tolist()
        if len(changed) <= MAXIMUM_MARKS:
            return {rounds[column + 1]: _text(clusters, steps[:, column]) for column in changed}
    return {}


def _text(clusters: Sequence[str], steps: npt.NDArray[np.int8]) -> str:
    parts = []
    for word, step in (("without", -1), ("with", 1)):
        if names := [clusters[row] for row in np.flatnonzero(steps == step).tolist()]:
            remainder = f"{len(names) - 1} more"
            parts.append(f"{word} {' and '.join(names if len(names) <= 2 else (names[0], remainder))}")
    return ", ".join(parts)
