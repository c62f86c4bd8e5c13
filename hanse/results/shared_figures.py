"""Decides whether a model is clearly worse without the state that its edges have kept. Pure."""

from __future__ import annotations

import math
import statistics
from collections.abc import Mapping

from coordinator.models.runs import Record
from federation.api import sentences
from federation.models import app_metrics, round_history

RELATIVE_MARGIN = 0.1
"""An error may be this much larger, because an evaluation may draw batches or use dropout."""

SCORE_MARGIN = 0.02
"""The same for a score such as accuracy, whose last tenth is all that matters. It is relative beyond 1."""


def describe_decline(run: Record, from_empty_state: Mapping[str, round_history.Reply]) -> str:
    """Return a clause about the first metric that is clearly worse; empty if none is.

    Only edges with both figures are compared, because a round may have evaluated on a sample of them.
    """
    with_state = run.evaluations
    names = {name for reply in from_empty_state.values() for name in reply.metrics}
    # Any other metric may be a duration or a counter, so it counts only if there is no measure of quality.
    of_quality = [name for name in names if run.training.direction(name).is_known]
    for metric in app_metrics.shown(sorted(of_quality or names), run.training.deciding_metric):
        edges = [
            name
            for name, reply in from_empty_state.items()
            if metric in reply.metrics and name in with_state and metric in with_state[name].metrics
        ]
        if not edges:
            continue
        weights = [with_state[name].examples or 1 for name in edges]
        before = statistics.fmean([with_state[name].metrics[metric] for name in edges], weights)
        after = statistics.fmean([from_empty_state[name].metrics[metric] for name in edges], weights)
        direction = run.training.direction(metric)
        if not direction.is_known:
            is_worse = not math.isclose(before, after, rel_tol=RELATIVE_MARGIN)
        elif direction.is_maximised:
            is_worse = before - after > SCORE_MARGIN * max(1, abs(before))
        else:
            is_worse = after - before > RELATIVE_MARGIN * abs(before)
        if math.isfinite(before) and (is_worse or not math.isfinite(after)):
            return (
                f"its {metric} is {sentences.number(after)} without the edges' context.state, and "
                f"{sentences.number(before)} with it"
            )
    return ""
