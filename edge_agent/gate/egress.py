"""Enforces `limits.egressBytesPerDay`: counts bytes before they leave, for each rule and day (UTC).

All trainings of a rule share one count. Otherwise the hub could raise the limit by starting more trainings.
A message counts against every rule that allows its training.
The disk has an upper bound of the count, which is raised in steps. So few messages wait for the disk, and a
crash costs at most one step and the transfers that were under way.
"""

from __future__ import annotations

import asyncio
import contextlib
import datetime as dt
import hashlib
import pathlib
from collections.abc import Callable
from typing import NamedTuple

import pydantic

from edge_agent.gate import holds, routes
from federation.api.statuses.cluster_reasons import ClusterReason
from federation.system import durable
from federation.telemetry import logs

_log = logs.get_logger(__name__)

STEPS = 256
"""The bound on the disk is ahead of the count by at most this fraction of the limit."""

RETRY_SECONDS = 1.0

_STORED = pydantic.TypeAdapter(tuple[dt.date, pydantic.NonNegativeInt])
_EVERYTHING = 2**63


class DailyCount:
    """The bytes that one rule has let out on the latest day. A clock that is set back begins no new day."""

    def __init__(self, path: pathlib.Path, today: dt.date) -> None:
        """Read the count. If it is damaged, nothing more leaves today. Raises: OSError."""
        self._path = path
        try:
            self.day, self._bound_bytes = _STORED.validate_json(path.read_bytes())
        except FileNotFoundError:
            self.day, self._bound_bytes = today, 0
        except pydantic.ValidationError:
            _log.error("count of bytes damaged, so the day counts as used", path=str(path))
            self.day = today
            self._store(_EVERYTHING)
        self._counted_bytes = self._bound_bytes

    def add(self, size_bytes: int, limit_bytes: int, today: dt.date) -> bool:
        """Count the bytes durably if they fit, and return whether they do. Raises: OSError."""
        if today > self.day:
            self.day, self._counted_bytes, self._bound_bytes = today, 0, 0
        total_bytes = self._counted_bytes + size_bytes
        if total_bytes > limit_bytes:
            return False
        if total_bytes > self._bound_bytes:
            self._store(min(total_bytes + limit_bytes // STEPS, limit_bytes))
        self._counted_bytes = total_bytes
        return True

    def subtract(self, size_bytes: int, day: dt.date) -> None:
        if day == self.day:
            self._counted_bytes -= size_bytes

    def close(self) -> None:
        """Store the exact count. Raises: OSError."""
        if self._counted_bytes != self._bound_bytes:
            self._store(self._counted_bytes)

    def _store(self, bound_bytes: int) -> None:
        if not self._path.parent.exists():
            durable.make_directory(self._path.parent, 0o700)
        with durable.replacing(self._path) as fresh:
            fresh.write_bytes(_STORED.dump_json((self.day, bound_bytes)))
        self._bound_bytes = bound_bytes


class Counts:
    """The counts of all rules of one gate."""

    def __init__(self, state_directory: pathlib.Path) -> None:
        self._directory = state_directory / "egress"
        self._by_digest: dict[str, DailyCount] = {}

    def open(self, policy: str, rule: str, today: dt.date) -> DailyCount:
        """Return a rule's count of bytes for today. Raises: OSError."""
        digest = hashlib.sha256(f"{policy}/{rule}".encode()).hexdigest()[:32]
        if digest not in self._by_digest:
            self._by_digest[digest] = DailyCount(self._directory / f"{digest}.json", today)
        return self._by_digest[digest]

    def close(self) -> None:
        for count in self._by_digest.values():
            count.close()


class _Limit(NamedTuple):
    rule: str
    limit_bytes: int
    daily_count: DailyCount


class Egress:
    """The daily limits as they apply to one route.

    Raises: OSError.
    """

    def __init__(
        self,
        cluster: str,
        route: routes.Route,
        counts: Counts,
        hold_file: holds.HoldFile,
        now: Callable[[], dt.datetime],
    ) -> None:
        self._cluster = cluster
        self._limits = [
            _Limit(rule, limit_bytes, counts.open(policy, rule, now().date()))
            for policy, rule, limit_bytes in route.daily_limits
        ]
        self._holds = hold_file
        self._now = now

    async def spend(self, size_bytes: int, on_hold: Callable[[holds.Hold], None] = lambda _: None) -> dt.date:
        """Count bytes that are about to leave, and return their day. Hold the route while they do not fit.

        on_hold: called once if they have to wait.

        Raises: OSError; then nothing may leave.
        """
        if exceeded := self._add_to_all(size_bytes):
            hold = self._describe_hold(size_bytes, *exceeded)
            on_hold(hold)
            self._holds.show(hold)
            while self._add_to_all(size_bytes):  # noqa: ASYNC110  (no event reports a new day)
                await asyncio.sleep(RETRY_SECONDS)
            self._holds.clear(hold.reason)
        return min((limit.daily_count.day for limit in self._limits), default=dt.date.min)

    def refund(self, size_bytes: int, day: dt.date) -> None:
        """Take back bytes that `spend` has counted for this day, and that have not left."""
        for limit in self._limits:
            limit.daily_count.subtract(size_bytes, day)

    def _add_to_all(self, size_bytes: int) -> _Limit | None:
        """Count the bytes against all limits or against none. Return the limit that has no room for them."""
        with contextlib.ExitStack() as undo:
            for limit in self._limits:
                if not limit.daily_count.add(size_bytes, limit.limit_bytes, self._now().date()):
                    return limit
                undo.callback(limit.daily_count.subtract, size_bytes, limit.daily_count.day)
            undo.pop_all()
        return None

    def _describe_hold(self, size_bytes: int, rule: str, limit_bytes: int, count: DailyCount) -> holds.Hold:
        limit = f'Rule "{rule}" on {self._cluster} lets {limit_bytes:,} bytes leave in a day'
        request = "ask its owner to raise limits.egressBytesPerDay"
        until = None
        if size_bytes > limit_bytes:
            message = f"{limit}, and one message has more; use a smaller model, or {request}"
        else:
            until = dt.datetime.combine(count.day + dt.timedelta(days=1), dt.time(), dt.UTC)
            message = f"{limit}, and too few are left; wait until {until:%Y-%m-%d %H:%M} UTC, or {request}"
        return holds.Hold(ClusterReason.LIMIT_EXCEEDED, message, stops_client=True, until=until)
