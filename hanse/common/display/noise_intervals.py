"""Shows the 95 % intervals of metrics with privacy noise. `federation.models.metric_noise` computes them.

An interval does not include sampling error. There is none if the ServerApp reports something other than the
weighted mean, or if the aggregator restarted during the round and the noise is not shared.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping

from coordinator.models.runs import Record
from federation.api import sentences
from federation.models import app_metrics, metric_noise


def describe(record: Record, round_number: int | None) -> dict[str, str]:
    """Return the interval of each metric of the clusters' evaluation in a round, in words."""
    return {
        metric: f"95 % interval of the privacy noise: {_format(limits)}"
        for metric, limits in _read_limits(record, round_number).items()
    }


def label_metric(record: Record, column: str) -> str:
    """Return what a table of runs appends to a value; empty unless the column is a metric with noise."""
    phase = next((name for name in app_metrics.PHASES if column.startswith(f"{name}.")), record.phase)
    if column not in record.metrics or not record.has_noise or phase == "ServerEvaluate":
        return ""
    intervals = _read_limits(record, record.measured_round) if phase == "Evaluate" else {}
    limits = intervals.get(column.removeprefix("Evaluate."))
    return " (noisy)" if limits is None else f" (noisy, 95 %: {_format(limits)})"


def _format(limits: metric_noise.Limits) -> str:
    return " to ".join(map(sentences.number, limits))


def _read_limits(record: Record, round_number: int | None) -> Mapping[str, metric_noise.Limits]:
    with contextlib.suppress(OSError, ValueError):  # a damaged run must not hide the others
        if (privacy := record.training.status.privacy) is not None:
            of_round = [entry for entry in privacy.intervals if entry.round == round_number]
            if of_round:
                return {entry.metric: (float(entry.low), float(entry.high)) for entry in of_round}
        for recorded in record.history if record.has_noise and record.directory else ():
            if recorded.round == round_number and (evaluation := recorded.phases.get("Evaluate")):
                return evaluation.intervals
    return {}
