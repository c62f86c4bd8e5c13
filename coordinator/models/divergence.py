"""Recognises a training whose losses or errors have all grown without bounds. Pure.

One term of a loss, such as a KL term, may have to rise, so a single one is no sign. Neither is a pooled loss
that different clusters have measured, so such losses are compared on the same clusters.

Such a training fails with the reason ModelDiverged, unless `spec.model.keep` has stored a sound round. In
both cases its ending has a notice, and terminal and page say *diverged* in place of the phase. Up to 0.12.0,
all such trainings completed.

This is unrelated to the `Diverged` condition, which means that a restart has changed a training's course.
"""

from __future__ import annotations

import functools
import math
import operator
from collections.abc import Mapping, Sequence
from typing import Final, NamedTuple

from coordinator.models import training_status
from federation.api import sentences
from federation.api.fields import metric_directions
from federation.api.statuses.training_ending import Ending, EndingNotice, NoticeReason
from federation.models import app_metrics, figure_coverage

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


class Course(NamedTuple):
    """A loss in one round, and the first values of the same clusters. Both are pooled alike."""

    first_round: int
    first: float
    last: float


Courses = Mapping[tuple[int, str], Mapping[str, Course]]
"""By round, phase and loss, for rounds with other clusters than the phase's first, or with a NaN at some."""


def find(
    entries: Sequence[training_status.Entry],
    courses: Courses | None = None,
    *,
    has_known_cause: bool = False,
    has_first_model: bool = False,
) -> EndingNotice | None:
    """Return how a training has diverged; None if it has not. entries: its metrics by round.

    courses: only an aggregator has them. Without them, figures of changing clusters are not compared.
    has_known_cause: a warning follows, and the learning rate is not to blame.
    has_first_model: the training has started from spec.model.from.
    """
    by_phase: dict[int, list[training_status.Entry]] = {}
    for entry in entries:
        by_phase.setdefault(app_metrics.phase_rank(entry["phase"]), []).append(entry)
    # Only the most telling phase that has a loss counts.
    series = next(filter(None, (_list_losses(by_phase[rank]) for rank in sorted(by_phase))), {})
    findings = {name: _judge(name, series[name], courses, has_first_model) for name in sorted(series)}
    # A loss that was never finite, or is switched off, neither shows a divergence nor speaks against it.
    last_values = {name: _read(series[name][-1], name) for name in series}
    if not any(value >= HUGE for value in last_values.values()) and any(
        not findings[name] and math.isfinite(value) and any(_read(entry, name) for entry in series[name])
        for name, value in last_values.items()
    ):
        return None
    details = next((f"{name} {finding}" for name, finding in findings.items() if finding), "")
    reason = NoticeReason.ARRAYS_DIVERGED if has_known_cause else NoticeReason.LOSS_DIVERGED
    return EndingNotice(reason=reason, details=details) if details else None


def _list_losses(entries: Sequence[training_status.Entry]) -> dict[str, list[training_status.Entry]]:
    """Return the entries that have each loss, in the order of their rounds."""
    series: dict[str, list[training_status.Entry]] = {}
    for entry in sorted(entries, key=operator.itemgetter("round")):
        for name in filter(is_loss, entry["values"]):
            series.setdefault(name, []).append(entry)
    return series


def read(ending: Ending) -> EndingNotice | None:
    """Return what the aggregator has found. Unlike a status, it had the metrics of all rounds."""
    return next((notice for notice in ending.notices if notice.reason in _REASONS), None)


@functools.lru_cache(app_metrics.MAXIMUM_METRICS)
def is_loss(name: str) -> bool:
    direction = metric_directions.of(name)
    is_minimised = direction.is_known and not direction.is_maximised
    is_of_class = "/" in name or any(character.isdigit() for character in name)
    return is_minimised and not is_of_class and not _TERMS.isdisjoint(metric_directions.terms_in(name))


def _read(entry: training_status.Entry, name: str) -> float:
    value = entry["values"][name]
    return math.nan if value is None else float(value)


def _judge(
    name: str, entries: Sequence[training_status.Entry], courses: Courses | None, has_first_model: bool
) -> str:
    """Return how a loss has diverged, as a clause; empty if it has not."""
    start, end = entries[0], entries[-1]
    pooled = Course(start["round"], _read(start, name), _read(end, name))
    if math.isfinite(pooled.first) and not math.isfinite(pooled.last):
        return _describe(pooled, end["round"])
    factor = LATE_GROWTH if has_first_model or pooled.first_round > 1 else GROWTH
    course: Course | None = pooled
    if courses is None:
        if figure_coverage.KEY in start or figure_coverage.KEY in end:
            course = None
    elif (of_round := courses.get((end["round"], end["phase"]))) is not None:
        course = of_round.get(name)
    if course is not None:
        # A cluster that was first drawn when the loss was near 0 must not fail a model that has improved.
        if course.first_round > pooled.first_round and course.last < pooled.first:
            factor = LATE_GROWTH
        if 0 < course.first * factor < course.last:
            return _describe(course, end["round"]) + ("" if course is pooled else " on the same clusters")
    return f"is {sentences.number(pooled.last)} in round {end['round']}" if pooled.last >= HUGE else ""


def _describe(course: Course, last_round: int) -> str:
    first, last = sentences.number(course.first), sentences.number(course.last)
    return f"went from {first} in round {course.first_round} to {last} in round {last_round}"
