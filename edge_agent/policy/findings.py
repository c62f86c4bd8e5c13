"""What a check of one rule returns."""

from __future__ import annotations

import dataclasses
import datetime as dt
from collections.abc import Callable, Sequence

from edge_agent.policy import (
    rules,
)
from edge_agent.policy.decision import Request
from federation.api.statuses import reasons


@dataclasses.dataclass(frozen=True, slots=True)
class Finding:
    """Why a rule does not allow a request.

    message: completes the sentence that `name_rule` begins.
    waits, until: time or the owner's approval can remove the cause, at this moment if it is known.
    """

    reason: reasons.ClusterReason
    message: str
    waits: bool = False
    until: dt.datetime | None = None


Check = Callable[[Request, rules.Rule, dt.datetime], Finding | None]


def name_rule(rule: str, cluster: str) -> str:
    """Return the subject with which a message about a rule begins."""
    return f'Rule "{rule}" on {cluster}'


def quote(value: str) -> str:
    return f'"{value}"'


def quote_training(request: Request) -> str:
    return quote(f"{request.namespace}/{request.training}")


def quote_choices(values: Sequence[str]) -> str:
    """Return the owner's values as alternatives, each in quotation marks."""
    return format_choices([quote(value) for value in values])


def format_choices(names: Sequence[str]) -> str:
    if not names:
        return "in an empty list"
    return ", ".join(names[:-1]) + " or " + names[-1] if len(names) > 1 else names[0]
