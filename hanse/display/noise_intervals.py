"""The 95 % interval of a metric to which gates have added noise for differential privacy.

It covers the value that the hub would have seen without that noise, and not the chance in the choice of the
evaluation rows. Only a simulation knows the size of each gate's noise.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from typing import Any, Final

from federation.api import sentences
from federation.models import app_metrics, round_history, stored_models
from federation.models.runs import Record

_Z: Final = 1.959964
_OVERSHOOT: Final = math.sqrt(2 / math.pi)
"""A gate clips a noisy value to its range. That removes at most so many standard deviations on average."""


def describe(privacy: Mapping[str, Any], evaluation: round_history.Phase | None) -> dict[str, str]:
    """Return each metric's interval in words. privacy: that part of a simulation's report."""
    if evaluation is None:
        return {}
    return {
        metric: f"95 % interval of the privacy noise: {' to '.join(map(sentences.number, limits))}"
        for metric in evaluation.metrics
        if (limits := compute_limits(privacy.get("noise", {}), evaluation, metric))
    }


def label_metric(record: Record, column: str) -> str:
    """Return what a table of runs appends to a value; empty unless the column is a metric with noise."""
    phase = next((name for name in app_metrics.PHASES if column.startswith(f"{name}.")), record.phase)
    if column not in record.metrics or not record.has_noise or phase == "ServerEvaluate":
        return ""
    limits = _read_limits(record, column.removeprefix("Evaluate.")) if phase == "Evaluate" else None
    if limits is None:
        return " (noisy)"
    return f" (noisy, 95 %: {' to '.join(map(sentences.number, limits))})"


def _read_limits(record: Record, metric: str) -> tuple[float, float] | None:
    noise = (record.report.get("privacy") or {}).get("noise")
    try:
        if not noise or record.card.get("round") != record.measured_round:
            return None
        evaluation = record.kept_phases.get("Evaluate")
    except (stored_models.ModelUnreadable, OSError):  # a damaged run must not hide the others
        return None
    if evaluation is None or metric not in evaluation.metrics:
        return None
    return compute_limits(noise, evaluation, metric)


def compute_limits(
    noise: Mapping[str, Any], evaluation: round_history.Phase, metric: str
) -> tuple[float, float] | None:
    """Return the interval; None without noise, or if the hub's figure is not the clusters' weighted mean.

    noise: by cluster and metric, its `minimum`, its `maximum`, and the standard `deviation` if it leaves
        alone. Metrics that leave together share one charge, so each gets more noise.
    """
    replies = {name: reply for name, reply in evaluation.clusters.items() if metric in reply.metrics}
    examples = sum(reply.examples or 1 for reply in replies.values())
    mean = variance = clipped_below = clipped_above = minimum = maximum = 0.0
    for cluster, reply in replies.items():
        weight, value = (reply.examples or 1) / examples, reply.metrics[metric]
        scales = noise.get(cluster, {})
        scale = scales.get(metric, {"deviation": 0, "minimum": value, "maximum": value})
        deviation = weight * scale["deviation"] * math.sqrt(len(scales.keys() & reply.metrics.keys()))
        mean += weight * value
        variance += deviation**2
        minimum += weight * scale["minimum"]
        maximum += weight * scale["maximum"]
        if value <= scale["minimum"]:
            clipped_below += _OVERSHOOT * deviation
        elif value >= scale["maximum"]:
            clipped_above += _OVERSHOOT * deviation
    if not variance or not math.isclose(mean, evaluation.metrics[metric], rel_tol=1e-3):
        return None
    margin = _Z * math.sqrt(variance)
    return max(mean - margin - clipped_below, minimum), min(mean + margin + clipped_above, maximum)
