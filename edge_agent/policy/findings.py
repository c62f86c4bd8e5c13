"""What a check of one rule returns."""

from __future__ import annotations

import dataclasses
import datetime as dt
from collections.abc import Callable, Sequence

from edge_agent.policy import (
    rules,
)
from edge_agent.policy.decision import Request
from federation.api import reasons


@dataclasses.dataclass(frozen=True, slots=True)
class Finding:
    """Why a rule does not allow a request.

    message: completes "policy RULE of CLUSTER".
    waits, until: time or the owner's approval can remove the cause, at this moment if it is known.
    """

    reason: reasons.ClusterReason
    message: str
    waits: bool = False
    until: dt.datetime | None = None


Check = Callable[[Request, rules.Rule, dt.datetime], Finding | None]


def format_choices(names: Sequence[str]) -> str:
    if not names:
        return "in an empty list"
    return ", ".join(names[:-1]) + " or " + names[-1] if len(names) > 1 else names[0]
