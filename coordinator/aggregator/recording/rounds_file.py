"""The file with a training's rounds, beside its journal, from which a restarted aggregator continues."""

from __future__ import annotations

import contextlib
import dataclasses
import os
import zlib
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Final

from coordinator.models import data_changes, unchanged_replies
from federation.models import metric_noise, round_history
from federation.system import operating_system

DETAILS_BYTES: Final = 64 * 1024 * 1024
"""Up to this size of the file, records have the details of each cluster. 10,000 rounds of 20 clusters need
less than half of it. Later records have only the values of the whole training, and `detailsOmitted`.
"""

RECORD_BYTES: Final = 2 * 1024 * 1024
PACKED_RECORD_BYTES: Final = 900_000
"""A longer record is shortened. It must fit into one message, and compressed into one ConfigMap."""

PART_BYTES: Final = 1024 * 1024
"""How much is read at once, and sent in one message. A longer record is sent alone."""

_NOTED_KEYS: Final = (
    b',"notices":[',
    b',"dataRevision":',
    b',"intervals":{',
    b',"unchanged":true',
    b',"repeated":true',
)


class RoundsFile:
    """Appends records. One thread writes, and any thread may read the lines that it has written."""

    def __init__(self, path: Path, *, details_bytes: int = DETAILS_BYTES) -> None:
        """Open or create the file, and remove an incomplete end, as after a crash. Raises: OSError."""
        self._details_bytes = details_bytes
        self._file = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        self.size = 0
        """The length of all lines, in bytes."""
        self.last_round = -1
        """The number of the last recorded round; -1 without one."""
        self.left_out = ""
        """The sentence of the last record that lacks metrics."""
        self.notices: frozenset[tuple[str, str]] = frozenset()
        """Those of the gates in all records, each with its cluster."""
        self.data_changes: tuple[data_changes.Change, ...] = ()
        self.intervals: Mapping[int, Mapping[str, metric_noise.Limits]] = {}
        """Those of the clusters' evaluations, by round."""
        self.unchanged: Mapping[str, unchanged_replies.Streak] = {}
        last = last_incomplete = b""
        for end, line in self._lines(0, os.fstat(self._file).st_size):
            if line.startswith(b'{"round":') and line.endswith(b"}"):
                self.size, last = end, line
                if b',"leftOut":"' in line:
                    last_incomplete = line
                if self.unchanged or any(key in line for key in _NOTED_KEYS):  # any round can end a streak
                    with contextlib.suppress(ValueError):
                        self._note(round_history.from_line(line.decode()))
        with contextlib.suppress(ValueError):
            self.left_out = round_history.from_line(last_incomplete.decode()).left_out
        os.ftruncate(self._file, self.size)
        if last:
            self.last_round = round_history.from_line(last.decode()).round

    def append(self, record: round_history.Round) -> int:
        """Write a record. Return the position after it. Raises: OSError; then nothing was written."""
        for version in self._versions(record):
            line = f"{round_history.to_line(version)}\n".encode()
            if _fits(line):
                break
        written_bytes = 0
        while written_bytes < len(line):
            written_bytes += os.pwrite(self._file, line[written_bytes:], self.size + written_bytes)
        operating_system.sync_data(self._file)  # once a snapshot covers a round, no replay records it again
        self.size += len(line)
        self.last_round = record.round
        self.left_out = version.left_out or self.left_out
        self._note(record)
        return self.size

    def _note(self, record: round_history.Round) -> None:
        self.notices |= round_history.notices_of(record)
        self.data_changes = data_changes.extend(self.data_changes, record)
        self.unchanged = unchanged_replies.extend(self.unchanged, record)
        intervals = {number: limits for number, limits in self.intervals.items() if number < record.round}
        if (evaluation := record.phases.get("Evaluate")) is not None and evaluation.intervals:
            intervals[record.round] = evaluation.intervals
        self.intervals = intervals

    def _versions(self, record: round_history.Round) -> Iterator[round_history.Round]:
        """Yield the record with less and less content."""
        cause = f"the history has reached {self._details_bytes // 2**20} MiB"
        if self.size <= self._details_bytes:
            cause = "the round's record would be too large"
            yield record
            yield round_history.shortened(record, cause, only_clusters=True)
            yield round_history.shortened(record, cause)
        yield round_history.shortened(without_details(record), cause)

    def position_after(self, number: int, digest: bytes) -> int:
        """Return the position after the record with this digest; 0 without one. Reads the whole file."""
        position, prefix = 0, f'{{"round":{number},'.encode()
        for end, line in self._lines(0, self.size):
            if line.startswith(prefix) and round_history.digest(line.decode(errors="replace")) == digest:
                position = end
        return position

    def read(self, start: int) -> tuple[list[str], int]:
        """Return the records from `start` on, at most PART_BYTES, and the next position. Raises: OSError."""
        part: list[str] = []
        position = start
        for end, line in self._lines(start, self.size):
            if part and end - start > PART_BYTES:
                break
            part.append(line.decode(errors="replace"))
            position = end
        return part, position

    def _lines(self, position: int, end: int) -> Iterator[tuple[int, bytes]]:
        partial_line = b""
        while position < end:
            data = os.pread(self._file, min(PART_BYTES, end - position), position)
            if not data:
                return
            start = position - len(partial_line)
            position += len(data)
            *complete, partial_line = (partial_line + data).split(b"\n")
            for line in complete:
                start += len(line) + 1
                yield start, line

    def close(self) -> None:
        os.close(self._file)


def _fits(line: bytes) -> bool:
    if len(line) <= PACKED_RECORD_BYTES:
        return True
    return len(line) <= RECORD_BYTES and len(zlib.compress(line)) <= PACKED_RECORD_BYTES


def without_details(record: round_history.Round) -> round_history.Round:
    """Return a record without the parts of the clusters."""
    phases = {name: dataclasses.replace(phase, clusters={}) for name, phase in record.phases.items()}
    return dataclasses.replace(record, phases=phases, details_omitted=True, stopped_seconds={})
