"""Says how many of the cases a model of two classes finds, for the summary and the report. Pure.

If the cases are rare, a model that finds none of them has a high accuracy. These sentences use only the
confusion matrices and the histograms that the edges have sent anyway.
"""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Iterator, Mapping

from federation.api import sentences
from federation.models import app_metrics, operating_points, round_history
from hanse.common.display import class_metrics, report_scores

_Phases = Mapping[str, round_history.Phase]
_Counts = dict[tuple[str, str], float]


@dataclasses.dataclass(frozen=True)
class Detections:
    """Holds the confusion matrix of two classes.

    Attributes:
        place: Where it was counted, unless that is at all the clusters that have evaluated the model.
    """

    positive: str
    negative: str
    hits: int
    cases: int
    false_alarms: int
    others: int
    place: str = ""

    def describe_hits(self) -> str:
        return (
            f"{self.hits:,} of {_count(self.cases, 'row')} of the class {self.positive}{self.place}, with "
            f"{_count(self.false_alarms, 'false alarm')} among the other {self.others:,}"
        )

    def describe_constant(self) -> str:
        answer = self.negative if self.others >= self.cases else self.positive
        accuracy = max(self.cases, self.others) / (self.cases + self.others)
        return f"always answering {answer} has an accuracy of {sentences.number(accuracy)}"


def count(phases: _Phases) -> Detections | None:
    """Return a round's counts at the edges, or else on the hub; None without exact counts of two classes."""
    phase = phases.get("Evaluate", round_history.Phase())
    replies = {
        name: reply for name, reply in phase.clusters.items() if reply.outcome == round_history.REPORTED
    }
    if any("privacy" in reply.filters for reply in replies.values()):  # noise can leave whole numbers
        return None
    matrices = {name: cells for name, reply in replies.items() if (cells := class_metrics.counts_of(reply))}
    place = f" at {sentences.listed(sorted(matrices), 3)}" if len(matrices) < len(replies) else ""
    if not matrices:
        phase, place = phases.get("ServerEvaluate", round_history.Phase()), " on the hub"
        matrices = {"": class_metrics.counts_of(phase)}
    total: _Counts = {}
    for cells in matrices.values():
        for cell, rows in cells.items():
            total[cell] = total.get(cell, 0) + rows
    rows_by_class = {label: 0.0 for cell in total for label in cell} | class_metrics.rows_by_class(total)
    if len(rows_by_class) != 2 or not any(rows_by_class.values()):
        return None
    positive = _find_positive(phase, total, rows_by_class)
    (negative,) = rows_by_class.keys() - {positive}
    return Detections(
        positive,
        negative,
        hits=int(total.get((positive, positive), 0)),
        cases=int(rows_by_class[positive]),
        false_alarms=int(total.get((negative, positive), 0)),
        others=int(rows_by_class[negative]),
        place=place,
    )


def _find_positive(phase: round_history.Phase, total: _Counts, rows_by_class: Mapping[str, float]) -> str:
    """Return the class of the app's histograms or of its sensitivity; or else 1, or the rarer class."""
    for label in rows_by_class:
        if app_metrics.SCORES + label in phase.lists:
            return label
    sensitivity = phase.metrics.get("sensitivity", math.nan)
    recalled = [
        label
        for label, rows in rows_by_class.items()
        if rows and math.isclose(total.get((label, label), 0) / rows, sensitivity)
    ]
    if len(recalled) == 1:
        return recalled[0]
    if rows_by_class.keys() == {"0", "1"}:
        return "1"
    return min(sorted(rows_by_class, reverse=True), key=rows_by_class.__getitem__)


def list_points(scores: report_scores.Scores) -> list[operating_points.Point]:
    return operating_points.list_points(
        scores.scores.tolist(), scores.positives.tolist(), scores.negatives.tolist()
    )


def compute_average_precision(scores: report_scores.Scores) -> float:
    return operating_points.compute_average_precision(scores.positives.tolist(), scores.negatives.tolist())


def list_lines(phases: _Phases, *, has_setting: bool) -> Iterator[tuple[str, str]]:
    """Yield labels and texts for a terminal. has_setting: the app knows the setting `threshold`."""
    if (detections := count(phases)) is None:
        return
    yield "finds", detections.describe_hits()
    yield "constant", detections.describe_constant()
    if (scores := report_scores.Scores.of(phases.get("Evaluate", round_history.Phase()))) is None:
        return
    chance = scores.positives.sum() / (scores.positives + scores.negatives).sum()
    precision = sentences.number(compute_average_precision(scores))
    yield "ranking", f"average precision {precision}, where guessing has {sentences.number(chance)}"
    for number, point in enumerate(list_points(scores)):
        alarms = _count(point.false_alarms, "false alarm")
        yield "" if number else "thresholds", f"{point.threshold:g} would find {point.hits:,}, with {alarms}"
    yield "", describe_limits(has_setting=has_setting)


def describe_limits(*, has_setting: bool) -> str:
    limits = (
        "These figures come from histograms, so they are approximate, and slightly optimistic for a "
        "threshold that is chosen on them."
    )
    return f"{limits} To apply one, set threshold in training.yaml." if has_setting else limits


def has_threshold_setting(run_config: Mapping[str, object]) -> bool:
    """Whether a run is of a table template that reads `threshold`. Another app's may mean anything."""
    return run_config.keys() >= {"threshold", "time", "folds", "first-model-is-reference"}


def _count(number: int, noun: str) -> str:
    return f"{number:,} {noun}{'' if number == 1 else 's'}"
