"""Notices that the files of a machine's dataset have changed, by their names, sizes and times.

Each change replaces the clients, which repeat their current call. Data that change all the time would then
let no round end. So a change counts only once two scans agree, and each further one waits twice as long.

Files that are written again with the same bytes have new times. A checksum shows that they have not changed.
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
MOST_CHECKSUM_BYTES = 256 * 2**20
"""A larger directory has no checksum, because the agent's start and each reload wait for it."""
FIRST_DELAY_SECONDS, LONGEST_DELAY_SECONDS = 10.0, 6 * 3600.0
CALM_SECONDS = 2 * LONGEST_DELAY_SECONDS
"""After this time without a change, the delays begin anew."""


@dataclasses.dataclass(frozen=True, slots=True)
class Changes:
    """Decides when a change counts. Pure. Times are seconds of a monotonic clock.

    content: what clients have. scanned: what the last scan has found. checksum: of the bytes of `content`.
    """

    content: str
    scanned: str
    counted_at: float = 0.0
    delay_seconds: float = 0.0
    checksum: str = ""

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


def compute_checksum(directory: pathlib.Path, content: str) -> str:
    """Return a digest of the files' names and bytes. It blocks.

    It is empty if the files are too large, cannot be read, or no longer give the scan `content`.
    """
    if not content:
        return ""
    digest = hashlib.sha256()
    try:
        entries = sorted(directory.rglob("*"))
        if any(path.is_symlink() for path in entries):  # a link can lead to other data
            return ""
        files = [path for path in entries if path.is_file()]
        if sum(path.stat().st_size for path in files) > MOST_CHECKSUM_BYTES:
            return ""
        for path in files:
            with path.open("rb") as file:
                digest.update(os.fsencode(path) + b"\0" + hashlib.file_digest(file, "sha256").digest())
    except OSError:
        return ""
    return digest.hexdigest()[:32] if scan(directory)[0] == content else ""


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
            checksum = await asyncio.to_thread(compute_checksum, key[0], content)
            self._changes.setdefault(key, Changes(content, content, checksum=checksum))
        self._changes = {key: self._changes[key] for key in keys}
        return tuple(map(self._add_content, declared))

    def _add_content(self, offer: offers.Offer) -> offers.Offer:
        if offer.directory is None:
            return offer
        changes = self._changes[offer.directory, offer.reload]
        return dataclasses.replace(offer, content=changes.content, checksum=changes.checksum)

    async def run(self) -> None:
        """Scan until cancelled. A disk that hangs here delays no decision of the agent."""
        while True:
            files = 0
            for key, before in tuple(self._changes.items()):
                scanned, count = await asyncio.to_thread(scan, key[0])
                files += count
                changes = before.after_scan(scanned, time.monotonic())
                if changes.content != before.content:
                    checksum = await asyncio.to_thread(compute_checksum, key[0], scanned)
                    changes = dataclasses.replace(changes, checksum=checksum)
                    if checksum and checksum == before.checksum:  # it must not delay a real change
                        changes = dataclasses.replace(before, content=scanned, scanned=scanned)
                if self._changes.get(key) is before:
                    self._changes[key] = changes
            await asyncio.sleep(max(SCAN_SECONDS, files / FILES_PER_SECOND))
