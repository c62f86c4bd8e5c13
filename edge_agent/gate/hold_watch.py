"""Ends the holds that no open route can end, so that an edge continues once the cause is gone.

A route that cannot write to the gate's disk is held, and the agent stops its client. The gate then probes the
disk, and releases the route when a write succeeds. The route may still fail, for example because one message
needs more space than the probe, so each repeated failure doubles the delay before the next release.

Any other hold that leaves the client running describes a connection of an open route, and ends with it.
"""

from __future__ import annotations

import asyncio
import dataclasses
import os
import pathlib
from collections.abc import Container

from edge_agent.gate import config as configs
from edge_agent.gate import holds
from federation.system import backoff, durable
from federation.telemetry import logs

_log = logs.get_logger(__name__)

POLL_SECONDS = 2.0
PROBE_BYTES = 2**20
"""Enough for the audit lines of many rounds, so that a nearly full disk does not restart clients."""

FIRST_DELAY_SECONDS, LONGEST_DELAY_SECONDS = 5.0, 300.0
STABLE_SECONDS = 600.0
"""A route that fails this long after its release starts over with the first delay."""


@dataclasses.dataclass(slots=True)
class _Retry:
    """The backoff of one route. `due_at` is None while the route is not held."""

    releases: int = 0
    released_at: float = 0.0
    due_at: float | None = None


class HoldWatch:
    """Watches the holds of one gate. `open_routes` is a live view of the names of its open routes."""

    def __init__(self, config: configs.GateConfig, open_routes: Container[str]) -> None:
        self._routes_directory = config.routes_directory
        self._state_directory = config.state_directory
        self._open_routes = open_routes
        self._retries: dict[str, _Retry] = {}

    async def run(self) -> None:
        while True:
            try:
                await self.check(asyncio.get_running_loop().time())
            except OSError as error:
                _log.debug("holds not released", error=str(error))
            await asyncio.sleep(POLL_SECONDS)

    async def check(self, now: float) -> None:
        """Release what can be released at this monotonic time.

        Raises:
            OSError: The disk still cannot be written.
        """
        waiting_for_disk = set()
        for name, hold in holds.read_all(self._routes_directory).items():
            if hold.reason == holds.NO_DISK.reason:
                waiting_for_disk.add(name)
            elif not hold.stops_client and name not in self._open_routes:
                holds.remove(self._routes_directory, name)
        self._retries = {
            name: retry
            for name, retry in self._retries.items()
            if name in waiting_for_disk or now - retry.released_at < STABLE_SECONDS
        }
        due = [name for name in waiting_for_disk if now >= self._schedule(name, now)]
        if not due:
            return
        await asyncio.to_thread(_probe, self._state_directory)
        for name in due:
            holds.remove(self._routes_directory, name)
            self._retries[name] = _Retry(self._retries[name].releases + 1, released_at=now)
            _log.info("route released", name=name)

    def _schedule(self, name: str, now: float) -> float:
        """Return the earliest time at which a held route may be released."""
        retry = self._retries.setdefault(name, _Retry())
        if retry.due_at is None:
            retry.due_at = now + backoff.seconds(retry.releases, FIRST_DELAY_SECONDS, LONGEST_DELAY_SECONDS)
        return retry.due_at


def _probe(state_directory: pathlib.Path) -> None:
    """Write a file to the disk and remove it. Raises: OSError."""
    path = state_directory / "disk-probe"
    try:
        with path.open("wb") as file:
            file.write(os.urandom(PROBE_BYTES))  # zeros need no space on a disk that compresses
        durable.sync(path)
    finally:
        path.unlink(missing_ok=True)
