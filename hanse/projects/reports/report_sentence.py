"""The sentences with which a report begins: who gains, and what is predicted from what, how well. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Final

from coordinator.models.runs import Record
from federation.api import sentences
from federation.models import app_metrics, data_use, round_history
from hanse.common.display import class_metrics, detections, intervals, noise_intervals, r2_range
from hanse.projects.reports import model_matrix
from hanse.projects.reports.model_matrix import Gain, Matrix, Verdict

_NAMED: Final = 4
_VERBS: Final = {
    Verdict.BETTER: ("gains", "gain"),
    Verdict.WORSE: ("loses", "lose"),
    Verdict.UNCLEAR: ("shows no clear difference", "show no clear difference"),
}
_PREDICTS: Final = re.compile(r"predicts (.+?)(?:, ((?:one of|a number).*?))?\.?$")
"""Finds the label and its values in a card's task. Cards and other people's apps have only that text."""


def summarize(matrix: Matrix) -> str:
    """Return the answer and the description; an empty text for a run without a model."""
    return f"{answer(matrix)} {describe(matrix)}".strip()


def answer(matrix: Matrix) -> str:
    """Return whether federating was worth it, in up to three sentences; empty without a comparison."""
    gains = matrix.gains(None) if matrix.run.card else {}
    if not gains:
        return ""
    unjudged = {name: gain for name, gain in gains.items() if gain.verdict is Verdict.UNKNOWN}
    opening = f"Compared with training alone, by {matrix.metric} on each cluster's own rows,"
    if len(unjudged) == len(gains):
        groups = _group_differences(matrix, unjudged)
    else:
        groups = [(*words, _with(gains, verdict)) for verdict, words in _VERBS.items()]
        if unjudged:
            groups.append(("has no verdict", "have no verdict", list(unjudged)))
    if missing := [name for name in matrix.clusters if name not in gains]:
        groups.append(("was not compared", "were not compared", missing))
    counts: list[str] = []
    for singular, plural, names in groups:
        subject = f"{len(names)} of {len(matrix.clusters)} clusters" if not counts else str(len(names))
        counts.append(
            f"{subject} {singular if len(names) == 1 else plural}" + (f" ({_and(names)})" if names else "")
        )
    first = f"{opening} {', '.join(counts[:-1])}{' and ' if counts[1:] else ''}{counts[-1]}{_limits(matrix)}."
    if losers := _with(gains, Verdict.WORSE):
        first += f" {_describe_largest_loss(matrix, {name: gains[name] for name in losers})}"
    if not unjudged:
        return first
    differences = [(name, gain.difference.value) for name, gain in unjudged.items()]
    if len(differences) > _NAMED + 1:  # not all are shown, so the worst come first
        is_maximised = matrix.run.training.direction(matrix.metric).is_maximised
        differences.sort(key=lambda difference: difference[1], reverse=not is_maximised)
    observed = _and([f"{signed(value)} at {name}" for name, value in differences])
    if all(gain.difference.limits for gain in unjudged.values()):
        caveat = f"Hanse does not know whether a higher {matrix.metric} is better"
    else:
        caveat = "without an interval, that may be chance"
    return f"{first} The federated model's {matrix.metric} differs by {observed}, but {caveat}."


def _describe_largest_loss(matrix: Matrix, losses: Mapping[str, Gain]) -> str:
    name = max(losses, key=lambda name: abs(losses[name].difference.value))
    difference = losses[name].difference
    return (
        f"The {'largest ' if len(losses) > 1 else ''}loss is at {name}, where the federated model's "
        f"{matrix.metric} differs by {signed(difference.value)} "
        f"(95 % interval {interval(difference, is_signed=True)})."
    )


def _group_differences(matrix: Matrix, gains: Mapping[str, Gain]) -> list[tuple[str, str, list[str]]]:
    """Return the words and the clusters for each sign of an observed difference."""
    direction = matrix.run.training.direction(matrix.metric)
    higher, lower = ("a higher value", "a lower value")
    if direction.is_known:
        higher, lower = ("a better value", "a worse value")[:: 1 if direction.is_maximised else -1]
    values = {name: round(gain.difference.value, 14) for name, gain in gains.items()}
    groups = {
        higher: [name for name, value in values.items() if value > 0],
        lower: [name for name, value in values.items() if value < 0],
    }
    groups = dict(sorted(groups.items())) | {
        "the same": [name for name, value in values.items() if not value]
    }
    return [(f"has {words}", f"have {words}", names) for words, names in groups.items()]


def describe(matrix: Matrix) -> str:
    """Return what the model predicts and how well; an empty text for a run without a model."""
    if not matrix.run.card:
        return ""
    if (use := data_use.of_card(matrix.run.card)).summary:
        return use.summary
    without = f"; it is without {_and(use.without)}" if use.without else ""
    if use.without_reason:
        without += f" ({use.without_reason})"
    quality = _quality(matrix) + without + _against_baseline(matrix)
    sentence = f"{_task(matrix.run)} {quality}{_gains_elsewhere(matrix)}."
    counted = detections.count(matrix.run.kept_phases)
    return f"{sentence} It finds {counted.describe_hits()}." if counted else sentence


def interval(estimate: intervals.Estimate, *, is_signed: bool = False) -> str:
    """Return `0.748 to 0.861`; an empty text without an interval."""
    return " to ".join(map(signed if is_signed else sentences.number, estimate.limits or ()))


def signed(value: float) -> str:
    value = round(value, 14) + 0.0  # what is left of equal sums is no difference, and has no sign
    return f"{'+' if value > 0 else ''}{sentences.number(value)}"


def rows_of(matrix: Matrix, clusters: Sequence[str]) -> str:
    """Return `all clusters`, or the names of some."""
    return (
        "all clusters" if list(clusters) == matrix.clusters and not matrix.lacks_a_cluster else _and(clusters)
    )


def _task(run: Record) -> str:
    use = data_use.of_card(run.card)
    columns = [name for group in use.columns if group.used for name in group.names]
    inputs = (
        f"from {_and(columns, 'other columns')}" if columns else "from columns that the app does not name"
    )
    match = _PREDICTS.search(use.task)
    if match is None and use.task:
        return f"The model ({use.task}) has been trained,"
    if match is None:
        return f"The model predicts a label that the app does not name{f', {inputs},' if columns else ','}"
    return f"The model predicts {match[1]}{f' ({match[2]})' if match[2] else ''} {inputs},"


def _quality(matrix: Matrix) -> str:
    clusters = matrix.measured_at(matrix.federated, matrix.metric)
    noise = noise_intervals.describe(matrix.run, matrix.run.card.get("round"))
    if estimate := matrix.estimate(matrix.federated, clusters, matrix.metric):
        limits = f" (95 % interval {interval(estimate)})" if estimate.limits else " (without an interval)"
        if of_noise := noise.get(matrix.metric):
            limits = f" ({of_noise})"
        count = matrix.rows(clusters)
        rows = f"{count:,} evaluation rows" if count else "the rows"
        value = sentences.number(estimate.value)
        return f"with {matrix.metric} {value}{limits} on {rows} of {rows_of(matrix, clusters)}"
    for phase, place in (("Evaluate", "at the clusters"), ("ServerEvaluate", "on the hub")):
        if metrics := matrix.run.kept_phases.get(phase, round_history.Phase()).metrics:
            name = app_metrics.main(metrics, matrix.run.training.deciding_metric)
            of_noise = noise.get(name) if phase == "Evaluate" else None
            return (
                f"with {name} {sentences.number(metrics[name])} ({of_noise or 'without an interval'}) {place}"
            )
    return "and no evaluation says how well"


def _against_baseline(matrix: Matrix) -> str:
    """Compare with a model that knows no column: it predicts the commonest class, or the mean."""
    clusters = matrix.measured_at(matrix.federated, matrix.metric)
    estimate, unpredicted = matrix.estimate(matrix.federated, clusters, matrix.metric), ""
    the_mean = "the mean"
    if by_edge := r2_range.describe(matrix.run):
        the_mean, by_edge = "one mean for all clusters", f"; within the clusters, r2 is from {by_edge}"
    if estimate is None:
        return ""
    rows = class_metrics.rows_by_class(matrix.counts)
    if any(rows.values()) and matrix.metric.lower().endswith(("accuracy", "acc")):
        commonest = max(rows, key=rows.__getitem__)
        answer, baseline = f"the commonest class, {commonest}", rows[commonest] / sum(rows.values())
        by_edge = ""
        if never := model_matrix.never_predicted(matrix.federated):
            unpredicted = f", and it never predicts {model_matrix.classes(never)}"
    elif of_mean := matrix.estimate(matrix.federated, clusters, app_metrics.BASELINE + matrix.metric):
        answer, baseline = the_mean, of_mean.value
    elif (r2 := matrix.federated.overall.get("r2")) is not None:
        verb = "does not beat" if r2 <= 0 else "has less error than"
        return f"; it {verb} always predicting {the_mean} (r2 {sentences.number(r2)}){by_edge}"
    else:
        return ""
    sign = 1 if matrix.run.training.direction(matrix.metric).is_maximised else -1
    verb = "does not beat"
    if sign * (estimate.value - baseline) > 1e-9:
        is_clear = estimate.limits is None or all(sign * (limit - baseline) > 0 for limit in estimate.limits)
        verb = "beats" if is_clear else "does not clearly beat"
    return f"; it {verb} always predicting {answer} ({sentences.number(baseline)}){unpredicted}{by_edge}"


def _gains_elsewhere(matrix: Matrix) -> str:
    """Compare with each own model on the rows of all clusters. `answer` has those of its owner."""
    shared = matrix.shared(matrix.metric)
    everywhere = matrix.gains(shared) if len(shared) > 1 else {}
    if not everywhere and not matrix.gains(None):
        return "; it has not been compared with the clusters' own models"
    if all(gain.verdict is Verdict.UNKNOWN for gain in everywhere.values()):
        return ""
    same_rows = shared == matrix.measured_at(matrix.federated, matrix.metric)
    place = "these rows" if same_rows else f"the rows of {rows_of(matrix, shared)}"
    return f"; on {place} it is {_against_own_models(everywhere)}"


def _limits(matrix: Matrix) -> str:
    """An own model that a gate has held back makes federating look better than it is."""
    names = sorted(name for name, model in matrix.rivals.local_models.items() if model.limits)
    if not names:
        return ""
    return (
        f"; the rules of {_and(names)} have held back {'their own models' if names[1:] else 'its own model'}"
    )


def _against_own_models(gains: Mapping[str, Gain]) -> str:
    parts = [
        f"{word} than the own model{'s' if len(names) > 1 else ''} of {_and(names)}"
        for word, verdict in (("better", Verdict.BETTER), ("worse", Verdict.WORSE))
        if (names := _with(gains, verdict))
    ]
    return ", but ".join(parts) or "not clearly better than any cluster's own model"


def _with(gains: Mapping[str, Gain], verdict: Verdict) -> list[str]:
    return [name for name, gain in gains.items() if gain.verdict is verdict]


def _and(names: Sequence[str], others: str = "others") -> str:
    if len(names) > _NAMED + 1:
        return f"{', '.join(names[:_NAMED])} and {len(names) - _NAMED} {others}"
    return " and ".join(filter(None, (", ".join(names[:-1]), *names[-1:])))
