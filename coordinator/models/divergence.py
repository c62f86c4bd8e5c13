"""Recognises a training whose loss or error has grown without bounds. Pure.

Such a training fails with the reason ModelDiverged, unless `spec.model.keep` has stored a sound round. In
both cases its ending has a notice, and terminal and page say *diverged* in place of the phase. Up to 0.12.0,
all such trainings completed.

This is unrelated to the `Diverged` condition, which means that a restart has changed a training's course.
"""

from __future__ import annotations

import functools
import math
import operator
from collections.abc import Sequence
from typing import Final

from coordinator.models import training_status
from federation.api import sentences
from federation.api.fields import metric_directions
from federation.api.statuses.training_ending import Ending, EndingNotice, NoticeReason
from federation.models import app_metrics

WORD: Final = "Diverged"

GROWTH: Final = 10
"""How many times its first value a metric must reach."""
LATE_GROWTH: Final = 1000
"""The same if the first rounds are unknown, as in a status or with spec.model.from. A loss
near 0 can rise tenfold by chance.
"""
HUGE: Final = 1e30
"""No loss is this large, even if it began so."""

_TERMS: Final = frozenset({"loss", "logloss", "mlogloss", "mse", "rmse", "mae", "error", "perplexity"})
_REASONS: Final = (NoticeReason.LOSS_DIVERGED, NoticeReason.ARRAYS_DIVERGED)


def find(
    entries: Sequence[training_status.Entry], *, has_known_cause: bool = False, has_first_model: bool = False
) -> EndingNotice | None:
    """Return how a training has diverged; None if it has not. entries: its metrics by round.

    has_known_cause: a warning follows, and the learning rate is not to blame.
    has_first_model: the training has started from spec.model.from.
    """
    by_phase: dict[int, list[training_status.Entry]] = {}
    for entry in entries:
        by_phase.setdefault(app_metrics.phase_rank(entry["phase"]), []).append(entry)
    # Only the most telling phase that has a loss counts.
    series = next(filter(None, (_list_losses(by_phase[rank]) for rank in sorted(by_phase))), {})
    for name in sorted(series):
        if course := _course(series[name], has_first_model):
            reason = NoticeReason.ARRAYS_DIVERGED if has_known_cause else NoticeReason.LOSS_DIVERGED
            return EndingNotice(reason=reason, details=f"{name} {course}")
    return None


def _list_losses(entries: Sequence[training_status.Entry]) -> dict[str, list[tuple[int, float]]]:
    series: dict[str, list[tuple[int, float]]] = {}
    for entry in sorted(entries, key=operator.itemgetter("round")):
        for name in filter(_is_loss, entry["values"]):
            value = entry["values"][name]
            series.setdefault(name, []).append((entry["round"], math.nan if value is None else float(value)))
    return series


def read(ending: Ending) -> EndingNotice | None:
    """Return what the aggregator has found. Unlike a status, it had the metrics of all rounds."""
    return next((notice for notice in ending.notices if notice.reason in _REASONS), None)


@functools.lru_cache(app_metrics.MAXIMUM_METRICS)
def _is_loss(name: str) -> bool:
    direction = metric_directions.of(name)
    is_minimised = direction.is_known and not direction.is_maximised
    is_of_class = "/" in name or any(character.isdigit() for character in name)
    return is_minimised and not is_of_class and not _TERMS.isdisjoint(metric_directions.terms_in(name))


def _course(points: Sequence[tuple[int, float]], has_first_model: bool) -> str:
    (first_round, first), (last_round, last) = points[0], points[-1]
    end = f"{sentences.number(last)} in round {last_round}"
    has_grown = 0 < first * (LATE_GROWTH if has_first_model or first_round > 1 else GROWTH) < last
    if has_grown or (math.isfinite(first) and not math.isfinite(last)):
        return f"went from {sentences.number(first)} in round {first_round} to {end}"
    return f"is {end}" if last >= HUGE else ""
