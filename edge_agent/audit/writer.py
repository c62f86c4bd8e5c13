"""Appends to the audit log. Any number of processes and threads may do so at once.

A writer locks the head's file and continues after the latest line that it knows: from the log, from the
head's file or from its memory. So lines that were cut off remain a gap in the chain.

Only the owner removes lines, after they are archived. Each line states the first one that the log has kept.
"""

from __future__ import annotations

import contextlib
import dataclasses
import fcntl
import os
import pathlib
import time
from collections.abc import Callable, Iterator

from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ed25519

from edge_agent.audit import handovers
from federation.audit import events, files
from federation.system import durable, strict_paths

SEGMENT_BYTES = 16 * 1024 * 1024
_ADVICE_IF_FULL = "run `hanse audit archive DIR`, or add space to its disk"


class AuditError(Exception):
    """The line was not written. What it describes must not happen."""


class AuditLog:
    """The log in a state directory. Creating the object opens nothing, and it needs no closing.

    segment_bytes: of one file.
    """

    def __init__(
        self,
        state_directory: pathlib.Path,
        cluster: str,
        *,
        segment_bytes: int = SEGMENT_BYTES,
        clock: Callable[[], float] = time.time,
    ) -> None:
        self._directory = state_directory / files.DIRECTORY
        self._key_path = state_directory / files.PRIVATE_KEY
        self._next_key_path = state_directory / files.NEXT_KEY
        self._cluster = cluster
        self._segment_bytes = segment_bytes
        self._clock = clock
        self._key: ed25519.Ed25519PrivateKey | None = None
        self._position = events.Position()
        #: The file and its size after this writer's last line. While they hold, its position is current.
        self._end: tuple[pathlib.Path, int] | None = None

    def append(self, event: events.Event, *, synced: bool = True) -> None:
        """Write a line. It survives the end of the process.

        synced: wait until it also survives a power failure. Otherwise call `sync` soon.
        Raises: AuditError.
        """
        with self._locked() as head_descriptor:
            self._repair(self._catch_up(head_descriptor))
            self._write(event)
        if synced:
            self.sync()

    def replace_key(self) -> str:
        """Sign all later lines with a new key, and return it as PEM. Raises: AuditError.

        The line with the handover decides: after a crash, the next writer completes or discards the rest.
        """
        with self._locked() as head_descriptor:
            self._repair(self._catch_up(head_descriptor))
            self._key, next_key = self._load_key(), ed25519.Ed25519PrivateKey.generate()
            _store(self._next_key_path, next_key.private_bytes_raw(), 0o600)
            try:
                self._write(handovers.event(self._key.public_key(), next_key, self._position.fingerprint))
            finally:
                self._key = None
            self._key = self._load_key()
        self.sync()
        return _public_pem(next_key).decode()

    def remove_archived(self, archived: events.Position) -> int:
        """Remove the files whose lines all precede this one, even on a full disk. Return their bytes.

        Raises: AuditError, also if the log does not contain that line.
        """
        with self._locked() as head_descriptor:
            segments = files.segments(self._directory)
            entry = events.from_line(next(files.lines_after(segments, archived.sequence - 1), b""))
            if entry is None or entry.position.fingerprint != archived.fingerprint:
                raise AuditError(f"the audit log does not contain the archive's line {archived.sequence}")
            *old_segments, first_kept = (path for path in segments if int(path.stem) <= archived.sequence)
            if not old_segments:
                return 0
            torn_bytes = self._catch_up(head_descriptor)
            # The head needs no free space. After a crash, any writer's next line accounts for the removal.
            self._position = dataclasses.replace(self._position, kept_from=int(first_kept.stem))
            durable.sync(segments[-1])
            os.pwrite(head_descriptor, files.format_head(self._position), 0)
            durable.sync(self._directory / files.HEAD)
            removed_bytes = sum(segment.stat().st_size for segment in old_segments)
            for segment in old_segments:
                segment.unlink()
            self._repair(torn_bytes)
            message = f"the owner has archived and removed the lines before {self._position.kept_from}"
            self._write(events.Event(events.Kind.REPAIRED, reason="Archived", message=message))
        self.sync()
        return removed_bytes

    def sync(self) -> None:
        """Wait until this writer's lines are on the disk, and move the head. Raises: AuditError."""
        with self._locked():
            position, end = self._position, self._end
        if end is None:
            return
        # Other writers need not wait for the disk. One of them may have removed the file since.
        with self._explained(), contextlib.suppress(FileNotFoundError):
            durable.sync(end[0])
        with self._locked() as head_descriptor:
            head = _stored_head(head_descriptor)
            if position.sequence > head.sequence:
                os.pwrite(head_descriptor, files.format_head(_after_removal(position, head)), 0)

    @contextlib.contextmanager
    def _explained(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            advice = _ADVICE_IF_FULL if durable.is_full(error) else "check its volume"
            raise AuditError(
                f"the audit log in {self._directory} cannot be written: {error.strerror}; {advice}"
            ) from error

    @contextlib.contextmanager
    def _locked(self) -> Iterator[int]:
        with self._explained():
            if not self._directory.is_dir():
                durable.make_directory(self._directory)
            descriptor = os.open(self._directory / files.HEAD, os.O_RDWR | os.O_CREAT, 0o660)
            try:
                fcntl.flock(descriptor, fcntl.LOCK_EX)
                yield descriptor
            finally:
                fcntl.flock(descriptor, fcntl.LOCK_UN)  # a forked child may share the descriptor
                os.close(descriptor)

    def _catch_up(self, head_descriptor: int) -> int:
        """Find the end of the chain. Return how many bytes of an incomplete line were removed."""
        segments, head = files.segments(self._directory), _stored_head(head_descriptor)
        if segments and self._end == (segments[-1], segments[-1].stat().st_size):
            self._position = _after_removal(self._position, head)
            return 0
        self._key = None  # another writer may have replaced it
        positions = [self._position, head]
        torn_bytes = 0
        for segment in reversed(segments):  # the last is empty after a crash during rotation
            last_line, removed_bytes = _trim(segment)
            torn_bytes += removed_bytes
            if (entry := events.from_line(last_line)) and entry.is_intact:
                positions.append(entry.position)
                break
        self._position = _after_removal(max(positions, key=lambda position: position.sequence), head)
        self._end = (segments[-1], segments[-1].stat().st_size) if segments else None
        return torn_bytes

    def _repair(self, torn_bytes: int) -> None:
        if torn_bytes:
            message = f"removed {torn_bytes} bytes of a line that was not written completely"
            self._write(events.Event(events.Kind.REPAIRED, message=message))

    def _write(self, event: events.Event) -> None:
        key = self._key = self._key or self._load_key()
        now = int(self._clock() * 1000)
        line, position = events.to_line(event, self._cluster, now, self._position, key)
        if self._end is None or (self._end[1] and self._end[1] + len(line) > self._segment_bytes):
            self._end = self._start_segment()
        segment, size = self._end
        _append(segment, size, line)
        self._position, self._end = position, (segment, size + len(line))

    def _start_segment(self) -> tuple[pathlib.Path, int]:
        if self._end is not None:
            durable.sync(self._end[0])
        segment = self._directory / files.segment_name(self._position.sequence + 1)
        segment.touch(0o660)
        durable.sync(self._directory)
        return segment, segment.stat().st_size

    def _settle_handover(self) -> None:
        """Put the next key in place if the last line hands over to it. Otherwise remove it."""
        next_key = ed25519.Ed25519PrivateKey.from_private_bytes(self._next_key_path.read_bytes())
        segments = files.segments(self._directory)
        entry = events.from_line(_trim(segments[-1])[0]) if segments else None
        handover = handovers.read(entry) if entry else None
        if handover is None or handover.next_key != next_key.public_key():
            self._next_key_path.unlink()
            return
        durable.sync(segments[-1])
        _store(self._directory / files.PUBLIC_KEY, _public_pem(next_key), 0o644)
        self._next_key_path.replace(self._key_path)
        durable.sync(self._key_path.parent)

    def _load_key(self) -> ed25519.Ed25519PrivateKey:
        if strict_paths.exists(self._next_key_path):
            self._settle_handover()
        if not strict_paths.exists(self._key_path):
            _store(self._key_path, ed25519.Ed25519PrivateKey.generate().private_bytes_raw(), 0o600)
        try:
            key = ed25519.Ed25519PrivateKey.from_private_bytes(self._key_path.read_bytes())
        except ValueError as error:
            raise AuditError(f"the audit log's key {self._key_path} is damaged; restore it") from error
        public_key = _public_pem(key)
        public_path = self._directory / files.PUBLIC_KEY
        if not strict_paths.exists(public_path):
            _store(public_path, public_key, 0o644)
        elif public_path.read_bytes() != public_key:
            raise AuditError(
                f"{self._key_path} is not the key of the audit log; restore it, "
                f"or move {self._directory} to an archive to start a new log"
            )
        return key


def _public_pem(key: ed25519.Ed25519PrivateKey) -> bytes:
    return key.public_key().public_bytes(
        serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
    )


def _after_removal(position: events.Position, head: events.Position) -> events.Position:
    """Return the position with the first kept line that the head states, if that is a later one."""
    return dataclasses.replace(position, kept_from=max(position.kept_from, head.kept_from))


def _stored_head(descriptor: int) -> events.Position:
    return files.parse_head(os.pread(descriptor, files.HEAD_BYTES, 0))


def _store(path: pathlib.Path, content: bytes, mode: int) -> None:
    with durable.replacing(path) as partial:
        partial.touch(mode)
        partial.write_bytes(content)


def _trim(segment: pathlib.Path) -> tuple[bytes, int]:
    """Remove what follows the last line break. Return the last line, and how many bytes were removed."""
    with segment.open("r+b") as file:
        size = file.seek(0, os.SEEK_END)
        file.seek(max(0, size - 2 * events.MAXIMUM_LINE_BYTES))
        complete, _, torn = file.read().rpartition(b"\n")
        if torn and events.from_line(torn):  # only the line break is missing
            file.write(b"\n")
            return torn, 0
        if torn:
            file.truncate(size - len(torn))
    return complete.rpartition(b"\n")[2], len(torn)


def _append(segment: pathlib.Path, size: int, line: bytes) -> None:
    """Append all of the line or nothing."""
    with segment.open("ab", buffering=0) as file:
        try:
            while line:
                line = line[file.write(line) :]
        except OSError:
            file.truncate(size)
            raise
