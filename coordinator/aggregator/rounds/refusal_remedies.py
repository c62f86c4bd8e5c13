"""Chooses the next step after a training has failed because updates were refused. Pure."""

from __future__ import annotations

import collections
from collections.abc import Iterable, Mapping

from federation.api.statuses.reasons import UpdateViolation

LOWER_LEARNING_RATE = "lower the learning rate"

_FIX_STRUCTURE = (
    "have the ClientApp return the arrays that it received, or set spec.updateChecks.structure to Any"
)
_REMEDIES: Mapping[str, str] = {
    UpdateViolation.SHAPE_MISMATCH: _FIX_STRUCTURE,
    UpdateViolation.DTYPE_MISMATCH: _FIX_STRUCTURE,
    UpdateViolation.MISSING_ARRAY: _FIX_STRUCTURE,
    UpdateViolation.UNEXPECTED_ARRAY: _FIX_STRUCTURE,
    UpdateViolation.NOT_FINITE: LOWER_LEARNING_RATE,
    UpdateViolation.TOO_LARGE: "send a smaller update, or raise spec.updateChecks.maximumUpdateBytes",
    UpdateViolation.EXAMPLE_COUNT_INVALID: (
        "check these clusters' data and the num-examples that the ClientApp reports"
    ),
    UpdateViolation.NORM_EXCEEDED: f"{LOWER_LEARNING_RATE}, or raise spec.updateChecks.maximumNorm",
    UpdateViolation.INCONSISTENT: "have the ClientApp return the same records and metrics at every cluster",
    UpdateViolation.UNREADABLE: "fix how the ClientApp builds its arrays",
}


def choose(violations: Iterable[str]) -> str:
    """Return the remedy for most of these violations; empty if there are none."""
    remedies = collections.Counter(_REMEDIES[name] for name in sorted(violations) if name in _REMEDIES)
    return remedies.most_common(1)[0][0] if remedies else ""
