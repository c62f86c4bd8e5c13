"""Records partly received replies, so that the next aggregator can continue their transfer.

A large reply takes minutes on a slow link, and its first part is already in a segment. A record contains the
location and length of that part, and the state of the transfer. Records are not flushed to disk: the reader
verifies the digests of all bytes (`transfers.Incoming.resume`) and ignores a damaged record. A client has at
most one record. The index does not refer to these files, and versions that do not know them ignore them.
"""

from __future__ import annotations

import contextlib
import itertools
import os
import re
import stat
import threading
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Annotated

import pydantic

from coordinator.aggregator.journal import entries
from federation.system import failpoints
from federation.telemetry import logs
from federation.wire.streams import outbox, transfers

log = logs.get_logger(__name__)

MAXIMUM_BYTES = 16 * 1024 * 1024
"""The largest file that is read as a record. Real records are much shorter."""

HEAD_BYTES = 1024 * 1024
"""A reply with a longer header gets no record, because the header would be written repeatedly."""

_NAME = re.compile(r"reply-([0-9a-f]{16})")


class Record(entries.Entry):
    """The received part of a reply. The attachment is the beginning of its stream, followed by its small
    arrays.

    position: the number of received bytes.
    unverified: as in transfers.Part, hexadecimal.
    alone: its segments contain nothing else.
    arrays: those of which at least one byte was received.
    """

    cluster: str
    node: Annotated[int, pydantic.Field(ge=0, lt=2**64)]
    transfer_id: str
    total_bytes: entries.FilePlace
    position: entries.FilePlace
    unverified: Annotated[str, pydantic.Field(pattern=r"^([0-9a-f]{64})?$")]
    head_bytes: Annotated[int, pydantic.Field(ge=0, le=HEAD_BYTES)]
    alone: bool
    arrays: tuple[entries.StoredArray, ...]

    def part(self, attachment: bytes) -> transfers.Part:
        return transfers.Part(
            transfer_id=self.transfer_id,
            total_bytes=self.total_bytes,
            position=self.position,
            head=attachment[: self.head_bytes],
            unverified=bytes.fromhex(self.unverified),
        )


class PartialReplies:
    """The records of one journal. Thread-safe."""

    def __init__(self, directory: Path, usable: Callable[[Record], bool] = lambda _: True) -> None:
        """Delete incomplete and unusable records. The directory is created with the first record."""
        self._directory = directory
        self._lock = threading.Lock()
        self._transfers: dict[int, tuple[str, frozenset[int]]] = {}
        """For each node with a record, the transfer and its segments."""
        self._over = False
        paths: list[Path] = []
        with contextlib.suppress(OSError):
            paths = list(directory.iterdir())
        for path in paths:
            node = _node_of(path)
            saved = None if node is None else _read(path)
            if saved is not None and saved[0].node == node and usable(saved[0]):
                self._transfers[saved[0].node] = _index(saved[0])
            else:
                with contextlib.suppress(OSError):  # for example a directory
                    path.unlink()

    def read(self) -> Iterator[tuple[Record, bytes]]:
        """Yield the records with their attachments."""
        with self._lock:
            nodes = list(self._transfers)
        for node in nodes:
            if (saved := _read(self._path(node))) is not None:
                yield saved

    def segments(self) -> set[int]:
        with self._lock:
            return set().union(*(segments for _, segments in self._transfers.values()))

    def put(self, record: Record, attachment: bytes) -> None:
        """Replace the node's record. If there is no space, the old one stays."""
        line = record.model_dump_json()
        checksum = entries.checksum(line, attachment)
        new = self._directory / "new"
        with self._lock, contextlib.suppress(OSError):
            if self._over:
                return
            self._directory.mkdir(mode=0o700, exist_ok=True)
            try:
                new.write_bytes(b"%08x %s\n%s" % (checksum, line.encode(), attachment))
                new.replace(self._path(record.node))
            except OSError:
                new.unlink(missing_ok=True)
                raise
            self._transfers[record.node] = _index(record)
        failpoints.reach("aggregator.part-kept")

    def has_transfer(self, node: int, transfer_id: str) -> bool:
        transfer = self._transfers.get(node)
        return transfer is not None and transfer[0] == transfer_id

    def forget(self, node: int, transfer_id: str | None = None) -> None:
        """Delete the node's record. With `transfer_id`, only if it belongs to this transfer."""
        if node not in self._transfers:
            return
        with self._lock:
            transfer = self._transfers.get(node)
            if transfer is not None and transfer_id in (None, transfer[0]):
                del self._transfers[node]
                with contextlib.suppress(OSError):
                    self._path(node).unlink()

    def keep_only(self, is_needed: Callable[[int, str], bool]) -> None:
        """Delete the records of transfers that are no longer needed."""
        for node, (transfer_id, _) in list(self._transfers.items()):
            if not is_needed(node, transfer_id):
                self.forget(node, transfer_id)

    def end(self) -> None:
        """Delete all records, and write no more."""
        with self._lock:
            self._over = True
        self.keep_only(lambda *_: False)

    def _path(self, node: int) -> Path:
        return self._directory / f"reply-{node:016x}"


def _index(record: Record) -> tuple[str, frozenset[int]]:
    return record.transfer_id, frozenset(array.segment for array in record.arrays if array.segment)


def _node_of(path: Path) -> int | None:
    match = _NAME.fullmatch(path.name)
    return int(match[1], 16) if match else None


def _read(path: Path) -> tuple[Record, bytes] | None:
    """Read a record; None if it is invalid."""
    try:
        with open(path, "rb", opener=lambda name, flags: os.open(name, flags | os.O_NONBLOCK)) as file:
            if not stat.S_ISREG(os.fstat(file.fileno()).st_mode):
                return None
            data = file.read(MAXIMUM_BYTES + 1)
        checksum, _, content = data.partition(b" ")
        line, _, attachment = content.partition(b"\n")
        if len(data) > MAXIMUM_BYTES or checksum != b"%08x" % entries.checksum(line.decode(), attachment):
            return None
        return Record.model_validate_json(line), attachment
    except (OSError, ValueError) as error:
        log.info("record of a reply not readable", path=str(path), error=str(error))
        return None


def can_resume(record: Record, journal_entries: Iterable[entries.Any]) -> bool:
    """Whether no entry contains this reply, or other bytes at the same location."""
    stored_arrays = {array for array in record.arrays if array.segment}
    segments = {array.segment for array in stored_arrays}
    neighbours: set[entries.StoredArray] = set()
    for entry in journal_entries:
        if isinstance(entry, entries.Received) and entry.message_id == outbox.answered_by(record.transfer_id):
            return False
        neighbours.update(array for array in entries.stored_in(entry) if array.segment in segments)
    if record.alone:
        return not neighbours
    arrays = sorted(
        [*stored_arrays, *neighbours], key=lambda array: (array.segment, array.offset, array.length)
    )
    return all(
        left.segment != right.segment or left.offset + left.length <= right.offset
        for left, right in itertools.pairwise(arrays)
    )
