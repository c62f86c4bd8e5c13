"""Stores the bytes of large arrays in files beside the journal's index.

Arrays are written to disk as they arrive. Many replies share one file, because creating and flushing a file
costs the same for one megabyte as for sixty. The index records which region belongs to which reply. Regions
without an entry belong to incomplete replies, and are deleted with their file. The only limit is the volume's
size. If the volume is full, writers wait (`disk_space`).

Equal arrays of different replies are stored twice. Sharing them would keep old files, or require copies at
each snapshot. An edge also sends what the hub already has from another edge, because it would otherwise learn
that edge's update. Apps that train a part of a model should return only that part.
"""

from __future__ import annotations

import contextlib
import os
import re
import threading
import weakref
from collections.abc import Callable, Collection, Iterator, Sequence
from pathlib import Path

from federation.flower import arrays as flower_arrays
from federation.system import durable
from federation.wire.encoding import digests

SEGMENT_BYTES = 64 * 1024 * 1024
"""A file with at least this size gets no more regions. One reply may make it larger."""

_READ_BYTES = 1024 * 1024
_NAME = re.compile(r"segment-(\d{8})")


class Region(flower_arrays.SpoolRegion):
    """A range of bytes in a segment that can be found again after a restart."""

    __slots__ = ("__weakref__", "_buffered", "_segments", "number")

    def __init__(
        self, file: flower_arrays.SpoolFile, offset: int, length: int, number: int, segments: Segments
    ) -> None:
        """Use Segments.allocate instead."""
        super().__init__(file, offset, length)
        self.number = number
        self._segments = segments
        self._buffered: bytes | None = None

    def hold(self, data: bytes) -> None:
        """Keep the bytes in memory too, until `read_into` has read them to the end."""
        self._buffered = data

    def read(self, position: int, length: int) -> bytes:
        if (buffered := self._buffered) is not None:
            return buffered[position : position + length]
        with self._segments.reading():
            return super().read(position, length)

    def read_into(self, position: int, buffer: memoryview) -> None:
        if (buffered := self._buffered) is not None and position + len(buffer) <= len(self):
            buffer[:] = memoryview(buffered)[position : position + len(buffer)]
            if position + len(buffer) == len(self):
                self._buffered = None  # the app has the array now, and may keep this region for a long time
            return
        with self._segments.reading():
            super().read_into(position, buffer)


class Segments:
    """The files of one journal. Any thread may allocate a region; its holder writes and reads it."""

    def __init__(self, directory: Path) -> None:
        """Continue after the existing files, as they are on the disk. Raises: OSError."""
        self._directory = directory
        self.on_read_error: Callable[[OSError], object] = lambda _: None
        """Called with a disk error before the reader gets it, because the app would fail because of it."""
        durable.make_directory(directory, mode=0o700)
        self._lock = threading.Lock()
        self._files: dict[int, flower_arrays.SpoolFile] = {}
        for number in self.numbers():
            durable.forget_cached(self._path(number))
        self._newest = max(self.numbers(), default=0)
        self._current: flower_arrays.SpoolFile | None = None
        self._current_number = 0
        self._unreferenced: dict[int, weakref.WeakValueDictionary[int, Region]] = {}
        """Regions that are being written and have no entry yet, by segment."""

    def allocate(self, length: int) -> Region:
        """Reserve bytes for one array. Raises: OSError."""
        with self._lock:
            if self._current is None or self._current.size >= SEGMENT_BYTES:
                self._current, self._current_number = self._begin(), self._newest
            return self._reserve(self._current, self._current_number, length)

    def allocate_apart(self, lengths: Sequence[int]) -> list[Region]:
        """Reserve bytes in a separate segment, which is kept or deleted as a whole. Raises: OSError."""
        with self._lock:
            file = self._begin()
            return [self._reserve(file, self._newest, length) for length in lengths]

    def allocate_alone(self, length: int, number: int | None) -> Region:
        """Reserve bytes in the segment `number`, which has no other user. Raises: OSError.

        If `number` is None or the segment is gone, a new one is created. Unlike for a shared segment, `drop`
        frees its space.
        """
        with self._lock:
            file = None if number is None else self._files.get(number)
            if number is None or file is None:
                file, number = self._begin(), self._newest
            return self._reserve(file, number, length)

    def _begin(self) -> flower_arrays.SpoolFile:
        """Create the next segment. The caller holds the lock."""
        self._newest += 1
        segment = flower_arrays.SpoolFile.create(self._path(self._newest))
        durable.sync(self._directory)  # syncs the file's name; `sync` makes its bytes durable
        self._files[self._newest] = segment
        return segment

    def _reserve(self, file: flower_arrays.SpoolFile, number: int, length: int) -> Region:
        return self._track(Region(file, file.allocate(length).offset, length, number, self))

    def _track(self, region: Region) -> Region:
        self._unreferenced.setdefault(region.number, weakref.WeakValueDictionary())[region.offset] = region
        return region

    def mark_referenced(self, number: int, offset: int) -> None:
        """An entry now refers to the region that begins there."""
        with self._lock:
            if number in self._unreferenced:
                self._unreferenced[number].pop(offset, None)

    def keep_only(self, named: Collection[int]) -> None:
        """Delete segments without an entry, except those that are being written."""
        with self._lock:
            for number in self.numbers():
                if number not in named and not self._unreferenced.get(number):
                    self._drop(number)
            # so that the rest of this file is deleted with its last reply, not when the file is full
            self._current = None

    def find(self, number: int, offset: int, length: int) -> Region:
        """Return a region that an earlier process wrote.

        Raises: OSError if its file is gone; EOFError if it is too short.
        """
        with self._lock, self.reading():
            file = self._opened(number)
        if offset + length > file.size:
            raise EOFError(
                f"{self._path(number).name} has {file.size} bytes, {offset + length} are looked for"
            )
        return Region(file, offset, length, number, self)

    @contextlib.contextmanager
    def reading(self) -> Iterator[None]:
        """Report errors of the disk to `on_read_error`. Raises: OSError."""
        try:
            yield
        except OSError as error:
            self.on_read_error(error)
            raise

    def reopen(self, number: int, offset: int, length: int) -> Region:
        """Return a region that an earlier process has partly written, to write the rest.

        Raises: OSError if its file is gone; EOFError if nothing was written there.
        """
        with self._lock:
            file = self._opened(number, to_write=True)
            if offset >= file.size:
                raise EOFError(f"{self._path(number).name} has {file.size} bytes, {offset} are looked for")
            file.reserve(offset + length)
            return self._track(Region(file, offset, length, number, self))

    def _opened(self, number: int, *, to_write: bool = False) -> flower_arrays.SpoolFile:
        """Return the file of an existing segment. The caller holds the lock. Raises: OSError."""
        file = self._files.get(number)
        if file is None or file.closed or (to_write and not file.writable):
            file = self._files[number] = flower_arrays.SpoolFile.open(self._path(number), to_write=to_write)
        return file

    def sync(self, numbers: Collection[int]) -> None:
        """Sync these segments to the disk. Raises: OSError."""
        for number in sorted(numbers):
            with self._lock:
                file = self._files.get(number)
            if file is not None:
                file.sync()

    def release(self, number: int) -> None:
        """Close a synced segment with its last region, because a process may have few open files."""
        with self._lock:
            self._files.pop(number, None)

    def measure_bytes(self) -> int:
        """Return the size of all segments, for an estimate. Errors of the disk make it too low."""
        total_bytes = 0
        with self._lock, contextlib.suppress(OSError), os.scandir(self._directory) as files:
            for file in files:
                total_bytes += file.stat().st_size
        return total_bytes

    def numbers(self) -> list[int]:
        """Return the numbers of the existing segments, ascending."""
        segment_numbers = (number_of(path) for path in self._directory.iterdir())
        return sorted(number for number in segment_numbers if number is not None)

    def drop(self, numbers: Collection[int]) -> None:
        """Delete segments. Open readers can still read them."""
        with self._lock:
            for number in numbers:
                self._drop(number)

    def _drop(self, number: int) -> None:
        if number == self._current_number:
            self._current = None
        self._files.pop(number, None)
        self._unreferenced.pop(number, None)
        self._path(number).unlink(missing_ok=True)

    def _path(self, number: int) -> Path:
        return self._directory / name_of(number)


def digest_range(path: Path, offset: int, length: int) -> str:
    """Return the hexadecimal digest of a range of bytes in a segment's file. Raises: OSError."""
    hasher = digests.start()
    with path.open("rb") as file:
        file.seek(offset)
        for start in range(0, length, _READ_BYTES):
            hasher.update(file.read(min(_READ_BYTES, length - start)))
    return hasher.digest(digests.DIGEST_BYTES).hex()


def name_of(number: int) -> str:
    return f"segment-{number:08d}"


def number_of(path: Path) -> int | None:
    """Return the number of a segment from its file; None for other files."""
    match = _NAME.fullmatch(path.name)
    return int(match[1]) if match else None
