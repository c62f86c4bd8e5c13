"""Writes a snapshot to the journal on a separate thread, while the clients train."""

from __future__ import annotations

import concurrent.futures
import dataclasses
from collections.abc import Callable

from coordinator.aggregator.journal import database, entries, errors, segments
from coordinator.aggregator.resume import app_files
from federation.flower import object_state
from federation.telemetry import logs
from federation.wire.encoding import codec, digests

log = logs.get_logger(__name__)

IN_ENTRY_BYTES = 16 * 1024
"""Smaller arrays are stored in the entry itself."""

_PIECE_BYTES = 4 * 1024 * 1024


@dataclasses.dataclass(frozen=True)
class Draft:
    """A snapshot whose files are in the journal's segments, and whose arrays are still in memory."""

    snapshot: entries.Snapshot
    serialized: object_state.Written
    files: app_files.AppFiles
    changes: app_files.Changes


Commit = Callable[[entries.Snapshot, bytes, frozenset[int]], None]
"""Gives the journal an entry, its attachment, and the segments that an earlier snapshot uses too."""


class SnapshotWriter:
    """Writes one snapshot at a time."""

    def __init__(self, journal: database.Journal) -> None:
        self._segments = journal.segments
        self._thread = concurrent.futures.ThreadPoolExecutor(1, thread_name_prefix="snapshot")
        self._writing: concurrent.futures.Future[None] | None = None

    @property
    def is_busy(self) -> bool:
        return self._writing is not None and not self._writing.done()

    def wait(self) -> None:
        if self._writing is not None:
            concurrent.futures.wait([self._writing])

    def submit(self, draft: Draft, commit: Commit) -> None:
        self._writing = self._thread.submit(self._write, draft, commit)

    def run_between(self, work: Callable[[], None]) -> None:
        """Run this on the writer's thread, when no snapshot is being written. Thread-safe."""
        self._thread.submit(work)

    def _write(self, draft: Draft, commit: Commit) -> None:
        snapshot, state, files = draft.snapshot, draft.serialized.state, draft.files
        try:
            try:
                stored, small = self._store_arrays(draft.serialized)
            except OSError:
                of_files = {place.segment for place in entries.stored_in(snapshot)}
                self._segments.drop(of_files - files.stored_segments)
                raise
            entry = snapshot.model_copy(update={"state_bytes": len(state), "arrays": stored})
            commit(entry, state + small, files.stored_segments)
        except (errors.JournalUnusableError, OSError) as error:
            # Nothing is lost: the entries stay. The next write reports a broken journal.
            log.warning("snapshot not written", detail=str(error))
            return
        files.confirm(draft.changes, snapshot.directory)

    def _store_arrays(
        self, serialized: object_state.Written
    ) -> tuple[tuple[entries.StoredArray, ...], bytes]:
        """Write the large arrays. Return the places of all arrays, and the bytes of the small ones."""
        small: list[bytes] = []
        offset = len(serialized.state)
        stored: list[entries.StoredArray] = []
        large = [blob for blob in serialized.blobs if len(blob) >= IN_ENTRY_BYTES]
        regions = iter(self._segments.allocate_apart([len(blob) for blob in large]) if large else ())
        for blob in serialized.blobs:
            if len(blob) < IN_ENTRY_BYTES:
                content = bytes(codec.slice_of(blob.data, 0, len(blob)))
                small.append(content)
                number, at, name = 0, offset, digests.digest(content)
                offset += len(content)
            else:
                region = next(regions)
                number, at = region.number, region.offset
                try:
                    name = _copy(blob, region)
                except OSError:  # the region is not needed, and the disk may be full
                    self._segments.drop([number])
                    raise
            stored.append(entries.StoredArray(digest=name.hex(), segment=number, offset=at, length=len(blob)))
        return tuple(stored), b"".join(small)


def _copy(blob: object_state.Blob, region: segments.Region) -> bytes:
    """Write a byte range into a region, and return its digest."""
    hasher = digests.start()
    for start in range(0, len(blob), _PIECE_BYTES):
        piece = codec.slice_of(blob.data, start, min(_PIECE_BYTES, len(blob) - start))
        region.write(start, piece)
        if blob.digest is None:
            hasher.update(piece)
    return blob.digest or hasher.digest(digests.DIGEST_BYTES)
