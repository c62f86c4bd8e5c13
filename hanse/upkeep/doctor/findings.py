"""What a check finds, and how dates, clocks and versions are judged."""

from __future__ import annotations

import dataclasses
import enum
from datetime import datetime, timedelta

from federation.api import meta, sentences
from federation.trust import certificates

NOTICEABLE_SKEW_SECONDS = 30


class Result(enum.StrEnum):
    OK = "ok"
    WARNING = "warning"
    FAILED = "failed"
    SKIPPED = "skipped"


@dataclasses.dataclass(frozen=True)
class Finding:
    result: Result
    text: str
    next_step: str = ""


class NotChecked(Exception):
    """A check lacks what it needs. The text says what."""


def ok(text: str) -> Finding:
    return Finding(Result.OK, text)


def warning(text: str, next_step: str) -> Finding:
    return Finding(Result.WARNING, text, next_step)


def failed(text: str, next_step: str) -> Finding:
    return Finding(Result.FAILED, text, next_step)


def of_validity(title: str, start: datetime, end: datetime, now: datetime, next_step: str) -> Finding:
    """Judge a certificate. Renewal is due at two thirds of its life, so the last quarter is late."""
    if now < start:
        return failed(f"{title} is not valid before {meta.timestamp(start)}", "synchronise the clocks by NTP")
    if now >= end:
        return failed(f"{title} expired at {meta.timestamp(end)}", next_step)
    if end - now < min((end - start) / 4, timedelta(days=60)):
        return warning(f"{title} expires at {meta.timestamp(end)}", next_step)
    return ok(f"{title} is valid until {meta.timestamp(end)}")


def of_clock(node: str, asked_at: float, node_time: float, answered_at: float) -> Finding:
    """Judge a clock that was read between two moments of this machine. All are Unix seconds."""
    skew = max(node_time - answered_at, asked_at - node_time)
    if skew < NOTICEABLE_SKEW_SECONDS:
        return ok(f"node {node} and this machine agree")
    limit = certificates.CLOCK_SKEW.total_seconds()
    return Finding(
        Result.WARNING if skew < limit else Result.FAILED,
        f"node {node} is {skew:.0f} s {'ahead of' if node_time > answered_at else 'behind'} this machine",
        f"synchronise both by NTP; from {limit:.0f} s between hub and edge, new certificates are refused",
    )


def some(names: list[str]) -> str:
    """Return the first five names, and how many others there are."""
    return sentences.listed(names, 5)
