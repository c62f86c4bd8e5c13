"""When to renew a certificate: at two thirds of its lifetime, and after failures at shorter
intervals. Pure.
"""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Final

RENEW_AT_FRACTION: Final = 2 / 3

# Up to a tenth of the lifetime earlier, so that edges that joined together do not renew together.
JITTER_FRACTION: Final = 1 / 10

FIRST_RETRY: Final = timedelta(seconds=1)
LONGEST_RETRY: Final = timedelta(minutes=10)

# The longest wait, as a fraction of the remaining time, so that more attempts are always possible.
RETRY_FRACTION_OF_REST: Final = 1 / 4


def renew_at(not_before: datetime, not_after: datetime, *, jitter: float) -> datetime:
    """Return when to renew. `jitter` 0 is at two thirds of the lifetime, 1 is a tenth of the lifetime
    earlier.

    Invariant: not_before < renew_at < not_after.

    Raises: ValueError if the lifetime is empty or the jitter is outside 0 to 1.
    """
    _check_jitter(jitter)
    life = not_after - not_before
    if life <= timedelta(0):
        raise ValueError("the certificate ends before it begins")
    return not_before + life * (RENEW_AT_FRACTION - JITTER_FRACTION * jitter)


def retry_at(now: datetime, not_after: datetime, *, failures: int, jitter: float) -> datetime | None:
    """Return when to retry after `failures` (at least 1) failed attempts in a row; None once the certificate
    has expired.

    The wait doubles from one second to ten minutes, and `jitter` (0 to 1) reduces it by up to a half. It is
    at most a quarter of the remaining time, but at least a second. TLS rejects an expired certificate, so
    then the edge has to join again.

    Invariant: now < retry_at.
    """
    _check_jitter(jitter)
    if failures < 1:
        raise ValueError(f"want at least one failure, got {failures}")
    remaining = not_after - now
    if remaining <= timedelta(0):
        return None
    doubled = min(FIRST_RETRY * (1 << min(failures - 1, 20)), LONGEST_RETRY) * (1 - jitter / 2)
    return now + max(min(doubled, remaining * RETRY_FRACTION_OF_REST), FIRST_RETRY)


def _check_jitter(jitter: float) -> None:
    if not 0 <= jitter <= 1:
        raise ValueError(f"want a jitter from 0 to 1, got {jitter}")
