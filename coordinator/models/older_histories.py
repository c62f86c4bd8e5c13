"""Migrates the history of a simulation that an earlier release has stored. Pure.

`Record.history` applies it. A private simulation of 0.8.0 recorded no noise intervals in its rounds, but its
report has the scales from which they follow.
"""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Mapping, Sequence
from typing import Any

from federation.models import metric_noise, round_history


def migrate(
    rounds: Sequence[round_history.Round], privacy: Mapping[str, Any]
) -> Sequence[round_history.Round]:
    """Return the rounds in today's format. privacy: that of the simulation's report."""
    noise = privacy.get("noise")
    return [_add_intervals(recorded, noise) for recorded in rounds] if noise else rounds


def _add_intervals(recorded: round_history.Round, noise: Mapping[str, Any]) -> round_history.Round:
    evaluation = recorded.phases.get("Evaluate")
    if evaluation is None or evaluation.intervals:
        return recorded
    evaluation = dataclasses.replace(evaluation, intervals=_compute_intervals(noise, evaluation))
    return dataclasses.replace(recorded, phases={**recorded.phases, "Evaluate": evaluation})


def _compute_intervals(
    noise: Mapping[str, Any], evaluation: round_history.Phase
) -> dict[str, metric_noise.Limits]:
    """Return the intervals of the metrics. The report has a wrong deviation for DP-SGD, which gets none.

    noise: by cluster and metric, its `minimum`, its `maximum`, and the standard `deviation` if it leaves
        alone. Metrics that leave together share one charge, so each gets more noise.
    """
    if any("trainer" in reply.filters for reply in evaluation.clusters.values()):
        return {}
    intervals = {}
    for metric, aggregate in evaluation.metrics.items():
        terms = [
            _read_term(noise.get(cluster, {}), reply, metric)
            for cluster, reply in evaluation.clusters.items()
            if metric in reply.metrics
        ]
        if limits := metric_noise.compute_limits(terms, aggregate):
            intervals[metric] = limits
    return intervals


def _read_term(scales: Mapping[str, Any], reply: round_history.Reply, metric: str) -> metric_noise.Term:
    scale = None
    if stated := scales.get(metric):
        deviation = stated["deviation"] * math.sqrt(len(scales.keys() & reply.metrics.keys()))
        scale = metric_noise.Scale(deviation, stated["minimum"], stated["maximum"])
    return metric_noise.Term(reply.metrics[metric], reply.examples or 1, scale)
