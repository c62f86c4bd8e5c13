"""Reads a time as users type it."""

from __future__ import annotations

from federation.api.text import durations
from hanse.common.session.errors import Refused


def seconds(typed: float | str) -> float:
    """Read a number of seconds, or a text such as `10m`. Raises: Refused."""
    try:
        span = float(typed)
    except ValueError:
        try:
            span = durations.parse(str(typed)).total_seconds()
        except ValueError:
            raise Refused(
                f"{str(typed)[:40]!r} is not a duration; write 90s, 10m, 2h, or a number of seconds"
            ) from None
    if not span >= 1:
        raise Refused(f"{typed} is too short; the shortest is 1s")
    return span
