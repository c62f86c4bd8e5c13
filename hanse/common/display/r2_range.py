"""Says how the edges' own r2 differ. Pure.

The r2 of all rows together is high as soon as a model tells the edges apart, even if it explains nothing
within any of them.
"""

from __future__ import annotations

import math

from coordinator.models.runs import Record
from federation.api import sentences


def describe(run: Record) -> str:
    """Return the range for the run's model; an empty text unless two edges have released their r2."""
    by_edge = {
        name: r2
        for name, reply in sorted(run.evaluations.items())
        if math.isfinite(r2 := reply.metrics.get("r2", math.nan)) and reply.examples != 0
    }
    if len(by_edge) < 2:
        return ""
    ordered = sorted(by_edge, key=by_edge.__getitem__)
    text = " to ".join(f"{sentences.number(by_edge[name])} at {name}" for name in (ordered[0], ordered[-1]))
    if useless := [name for name, r2 in by_edge.items() if r2 <= 0]:
        text += f", so the model is no better than a constant at {sentences.listed(useless)}"
    return text
