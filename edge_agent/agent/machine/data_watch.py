"""Notices that the files of a machine's data set have changed, by their names, sizes and times.

Each change replaces the clients, which repeat their current call. Data that change all the time would then
let no round end. So a change counts only once two scans agree, and each further one waits twice as long.
"""

from __future__ import annotations

import asyncio
import dataclasses
import hashlib
import os
import pathlib
import time

from edge_agent.agent.datasets import offers

SCAN_SECONDS = 2.0
FILES_PER_SECOND = 500
"""A large directory is scanned less often, so that its disk stays free."""
MOST_FILES = 50_000
"""In a larger directory, the agent sees no change."""
FIRST_DELAY_SECONDS, LONGEST_DELAY_SECONDS = 10.0, 6 * 3600.0
CALM_SECONDS = 2 * LONGEST_DELAY_SECONDS
"""After this time without a change, the delays begin anew."""


@dataclasses.dataclass(frozen=True, slots=True)
class Changes:
    """Decides when a change counts. Pure. Times are seconds of a monotonic clock.

    content: what clients have. scanned: what the last scan has found.
    """

    content: str
    scanned: str
    counted_at: float = 0.0
    delay_seconds: float = 0.0

    def after_scan(self, scanned: str, now: float) -> Changes:
        waited_seconds = now - self.counted_at
        if scanned == self.content or scanned != self.scanned or waited_seconds < self.delay_seconds:
            return dataclasses.replace(self, scanned=scanned)
        is_calm = not self.delay_seconds or waited_seconds >= CALM_SECONDS
        delay_seconds = FIRST_DELAY_SECONDS if is_calm else min(2 * self.delay_seconds, LONGEST_DELAY_SECONDS)
        return Changes(scanned, scanned, now, delay_seconds)


def scan(directory: pathlib.Path) -> tuple[str, int]:
    """Return a digest of the files below a directory, and their number. It blocks."""
    digest, count = hashlib.sha256(), 0
    for parent, directories, names in os.walk(directory):
        directories.sort()
        count += len(names) + len(directories)
        if count > MOST_FILES:
            return "", MOST_FILES
        for name in sorted(names):
            path = os.path.join(parent, name)  # noqa: PTH118  (pathlib would take most of the time)
            try:
                status = os.stat(path)  # noqa: PTH116
            except OSError:  # it was just removed, or is a broken link
                continue
            digest.update(os.fsencode(f"{path}\0{status.st_size}\0{status.st_mtime_ns}\0"))
    return digest.hexdigest()[:32], count


class DataWatch:
    """Follows the directories of the current offers."""

    def __init__(self) -> None:
        self._changes: dict[tuple[pathlib.Path, str], Changes] = {}
        """By directory and by the owner's reload, which takes the files as they are at once."""

    async def with_contents(self, declared: tuple[offers.Offer, ...]) -> tuple[offers.Offer, ...]:
        """Return the offers with their `content`. Only a new directory or a reload waits for a scan."""
        keys = {(offer.directory, offer.reload) for offer in declared if offer.directory is not None}
        for key in keys - self._changes.keys():
            content, _ = await asyncio.to_thread(scan, key[0])
            self._changes.setdefault(key, Changes(content, content))
        self._changes = {key: self._changes[key] for key in keys}
        return tuple(
            offer
            if offer.directory is None
            else dataclasses.replace(offer, content=self._changes[offer.directory, offer.reload].content)
            for offer in declared
        )

    async def run(self) -> None:
        """Scan until cancelled. A disk that hangs here delays no decision of the agent."""
        while True:
            files = 0
            for key in tuple(self._changes):
                scanned, count = await asyncio.to_thread(scan, key[0])
                files += count
                if key in self._changes:
                    self._changes[key] = self._changes[key].after_scan(scanned, time.monotonic())
            await asyncio.sleep(max(SCAN_SECONDS, files / FILES_PER_SECOND))
