"""Arrays received from a peer. Apps see ordinary flwr Arrays, which are faster to read and need less memory.

An aggregator writes a received array to a SpoolFile and gives it to the app as a SpooledArray, which reads
its bytes from the file when they are needed. So many updates do not need much memory. A client holds its
arrays in memory as ReceivedArrays.
"""

from __future__ import annotations

import math
import os
import pathlib
import queue
import threading
import weakref
from collections.abc import Callable, Iterable
from typing import Any, cast

import numpy as np
import numpy.typing as npt
from flwr.app import Array

from federation.system import operating_system
from federation.wire.encoding import codec, npy

SPOOL_FROM_BYTES = 8 * 1024 * 1024
"""Smaller models stay in memory, because a few of them need less than a round needs for other things."""

KEPT_DIGEST = "_hanse_digest"
"""The attribute in which an Array stores its digest, with the bytes object that the digest belongs to."""


class _Closer:
    """Closes files on a separate thread, because freeing the space of a large file takes tens of
    milliseconds.

    Files are closed by finalizers, which may run at any point, so the queue must be safe to use from there.
    """

    def __init__(self) -> None:
        self._queue: queue.SimpleQueue[int | threading.Event] = queue.SimpleQueue()
        self._lock = threading.Lock()
        self._pid = 0

    def start(self) -> None:
        """Start the thread, unless this process already has it."""
        with self._lock:
            if self._pid != os.getpid():
                self._pid = os.getpid()
                threading.Thread(target=self._run, name="spool-closer", daemon=True).start()

    def close(self, fd: int) -> None:
        """Close a file soon."""
        self._queue.put(fd)

    def flush(self) -> None:
        """Wait until all files that were passed to `close` are closed."""
        done = threading.Event()
        self._queue.put(done)
        done.wait()

    def _run(self) -> None:
        while True:
            item = self._queue.get()
            if isinstance(item, int):
                os.close(item)
            else:
                item.set()


closer = _Closer()


class SpoolFile:
    """A file that is divided into regions. A file without a name disappears with its process, even after a
    crash.

    Threads may read and write regions at the same time. The file is closed, on another thread, when no region
    or array uses it any more.
    """

    def __init__(self, directory: pathlib.Path) -> None:
        """Create a file without a name in `directory`. Raises: OSError."""
        self._take(operating_system.unnamed_file(directory))

    def _take(self, fd: int) -> None:
        self._fd = fd
        self.writable = True
        self._lock = threading.Lock()
        self._end = os.fstat(fd).st_size
        closer.start()
        self._finalizer = weakref.finalize(self, closer.close, self._fd)

    @classmethod
    def create(cls, path: pathlib.Path) -> SpoolFile:
        """Create a file that survives its process. Raises: OSError, also if the file exists."""
        spool = cls.__new__(cls)
        spool._take(os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600))
        return spool

    @classmethod
    def open(cls, path: pathlib.Path, *, to_write: bool = False) -> SpoolFile:
        """Open an existing file for reading, or also for writing. Raises: OSError."""
        opened = cls.__new__(cls)
        flags = os.O_RDWR if to_write else os.O_RDONLY
        opened._take(os.open(path, flags | os.O_CLOEXEC | os.O_NONBLOCK))  # do not wait for a pipe
        opened.writable = to_write
        return opened

    @classmethod
    def adopt(cls, descriptor: int) -> SpoolFile:
        """Take over an open file, and close it with its last user."""
        adopted = cls.__new__(cls)
        adopted._take(descriptor)
        return adopted

    @property
    def size(self) -> int:
        """How many bytes are allocated."""
        return self._end

    def sync(self) -> None:
        """Block until the written bytes are on the disk. Raises: OSError."""
        operating_system.sync_data(self._fileno())

    @property
    def closed(self) -> bool:
        return not self._finalizer.alive

    def allocate(self, length: int) -> SpoolRegion:
        with self._lock:
            offset, self._end = self._end, self._end + length
        return SpoolRegion(self, offset, length)

    def reserve(self, end: int) -> None:
        """Allocate all bytes up to `end`."""
        with self._lock:
            self._end = max(self._end, end)

    def close(self) -> None:
        """Close the file. Its regions can no longer be read."""
        self._finalizer()

    def _write(self, offset: int, data: codec.Buffer) -> None:
        view = memoryview(data).cast("B")
        while len(view):
            written_bytes = os.pwrite(self._fileno(), view[: operating_system.LONGEST_TRANSFER_BYTES], offset)
            view, offset = view[written_bytes:], offset + written_bytes

    def _read(self, offset: int, length: int) -> bytes:
        parts: list[bytes] = []
        while length:
            part = os.pread(self._fileno(), min(length, operating_system.LONGEST_TRANSFER_BYTES), offset)
            if not part:
                raise EOFError(f"spool file ends at byte {offset}, {length} more bytes were requested")
            parts.append(part)
            offset, length = offset + len(part), length - len(part)
        return parts[0] if len(parts) == 1 else b"".join(parts)

    def _read_into(self, offset: int, buffer: memoryview) -> None:
        while len(buffer):
            count = os.preadv(self._fileno(), [buffer[: operating_system.LONGEST_TRANSFER_BYTES]], offset)
            if count == 0:
                raise EOFError(f"spool file ends at byte {offset}, {len(buffer)} more bytes were requested")
            buffer, offset = buffer[count:], offset + count

    def _fileno(self) -> int:
        if self.closed:
            raise ValueError("the spool file is closed")
        return self._fd


class SpoolRegion:
    """A range of bytes in a SpoolFile, such as one serialised array. It keeps the file open."""

    __slots__ = ("_file", "_length", "_offset", "is_finite")

    def __init__(self, file: SpoolFile, offset: int, length: int) -> None:
        """Use SpoolFile.allocate instead."""
        self._file, self._offset, self._length = file, offset, length
        self.is_finite = False
        """Whether all values are known to be finite numbers."""

    def __len__(self) -> int:
        """Return the number of bytes."""
        return self._length

    @property
    def offset(self) -> int:
        """The position of the region in its file."""
        return self._offset

    def write(self, position: int, data: codec.Buffer) -> None:
        """Write `data` at `position`. Raises: ValueError if it does not fit; OSError if the disk is full."""
        self._check(position, len(data))
        self._file._write(self._offset + position, data)

    def read(self, position: int, length: int) -> bytes:
        self._check(position, length)
        return self._file._read(self._offset + position, length)

    def read_into(self, position: int, buffer: memoryview) -> None:
        """Fill `buffer` with bytes, beginning at `position`."""
        self._check(position, len(buffer))
        self._file._read_into(self._offset + position, buffer)

    def _check(self, position: int, length: int) -> None:
        if position < 0 or position + length > self._length:
            raise ValueError(f"bytes {position} to {position + length} of a region of {self._length} bytes")


def begin_sync(regions: Iterable[SpoolRegion]) -> None:
    """Start writing the regions to the disk, so that a later sync takes less time."""
    runs: list[tuple[SpoolFile, int, int]] = []
    for region in regions:
        file, start, end = region._file, region._offset, region._offset + region._length
        if runs and runs[-1][0] is file and runs[-1][2] == start:
            start = runs.pop()[1]
        runs.append((file, start, end))
    for file, start, end in runs:
        operating_system.begin_sync(file._fileno(), start, end - start)


class ReceivedArray(Array):
    """A Flower Array that was received from a peer.

    Its digest is known. `numpy()` does not parse the header as Python source for each array, which takes
    longer than copying 100 KB. Copied and unpickled instances are ordinary Arrays.
    """

    def __init__(self, dtype: str, shape: tuple[int, ...], stype: str, data: bytes, digest: bytes) -> None:
        """Store the fields of a received array. `digest` identifies its bytes in the protocol."""
        self.dtype, self.shape, self.stype, self.data = dtype, shape, stype, data
        self.__dict__[KEPT_DIGEST] = (data, digest)

    def numpy(self) -> npt.NDArray[Any]:
        """Return a new ndarray with the array's values. Raises: what Array.numpy raises."""
        array = self._read_ndarray() if self.stype == npy.SERIALIZATION else None
        return super().numpy() if array is None else array

    def _read_ndarray(self) -> npt.NDArray[Any] | None:
        data = self.data

        def read_into(position: int, buffer: memoryview) -> None:
            buffer[:] = memoryview(data)[position : position + len(buffer)]

        return _read_npy(data[: npy.MAXIMUM_HEADER_BYTES], len(data), read_into)

    def __eq__(self, other: object) -> bool:
        """Compare like ordinary arrays, also with other classes of arrays."""
        if not isinstance(other, Array):
            return NotImplemented
        mine, theirs = (self.dtype, self.shape, self.stype), (other.dtype, other.shape, other.stype)
        return mine == theirs and self.data == other.data

    __hash__ = None  # type: ignore[assignment]  # as for every Array

    def __reduce__(self) -> tuple[type[Array], tuple[str, tuple[int, ...], str, bytes]]:
        """Pickle as an ordinary Array, which every process can read."""
        return (Array, (self.dtype, self.shape, self.stype, self.data))


class SpooledArray(ReceivedArray):
    """A Flower Array whose serialised bytes are in a SpoolRegion.

    `data` reads the bytes each time and does not cache them. Setting `data` turns this into an ordinary
    array. `numpy()` reads directly into the new ndarray, so it needs only the memory of one array. Copies
    share the file. A pickled array contains its bytes and is unpickled as an ordinary Array.
    """

    def __init__(
        self, dtype: str, shape: tuple[int, ...], stype: str, region: SpoolRegion, digest: bytes
    ) -> None:
        """Describe the array in `region`. `digest` identifies the region's bytes in the protocol."""
        self.dtype, self.shape, self.stype = dtype, shape, stype
        self.__dict__["_spool"] = (region, digest)

    @property
    def region(self) -> SpoolRegion | None:
        """The region with the bytes; None once `data` has been set."""
        spool = self.__dict__.get("_spool")
        return None if spool is None else cast(SpoolRegion, spool[0])

    @property
    def spooled_digest(self) -> bytes | None:
        """The digest of the bytes in the protocol; None once `data` has been set."""
        spool = self.__dict__.get("_spool")
        return None if spool is None else cast(bytes, spool[1])

    @property
    def data(self) -> bytes:
        """The serialised bytes, read from the file each time."""
        region = self.region
        return cast(bytes, self.__dict__["_data"]) if region is None else region.read(0, len(region))

    @data.setter
    def data(self, value: bytes) -> None:
        self.__dict__["_data"] = value
        self.__dict__.pop("_spool", None)

    def _read_ndarray(self) -> npt.NDArray[Any] | None:
        region = self.region
        if region is None:
            return super()._read_ndarray()
        return _read_npy(
            region.read(0, min(npy.MAXIMUM_HEADER_BYTES, len(region))), len(region), region.read_into
        )

    def __eq__(self, other: object) -> bool:
        """Compare like ordinary arrays, but compare digests instead of two files where possible."""
        if isinstance(other, SpooledArray) and self.spooled_digest and other.spooled_digest:
            mine, theirs = (self.dtype, self.shape, self.stype), (other.dtype, other.shape, other.stype)
            return mine == theirs and self.spooled_digest == other.spooled_digest
        return super().__eq__(other)

    __hash__ = None  # as for every Array

    def __copy__(self) -> SpooledArray:
        """Return an array that shares the file."""
        copied = SpooledArray.__new__(SpooledArray)
        copied.__dict__.update(self.__dict__)
        return copied

    def __deepcopy__(self, memo: dict[int, Any]) -> SpooledArray:
        """Return an array that shares the file, whose bytes never change."""
        return self.__copy__()


def move_to_file(array: Array, file: SpoolFile, digest: bytes) -> None:
    """Move an array's bytes into `file`. The same object becomes a SpooledArray with the same value.

    digest: the digest of `array.data` in the protocol.
    A SpooledArray or an array of another class does not change.

    Raises: OSError if the bytes cannot be written; then nothing has changed.
    """
    if type(array) is not Array:
        return
    region = file.allocate(len(array.data))
    region.write(0, array.data)
    array.__dict__["_spool"] = (region, digest)
    array.__class__ = SpooledArray
    for attribute in ("data", KEPT_DIGEST):  # both refer to the bytes
        array.__dict__.pop(attribute, None)


# Flower writes the class name into object ids and serialised forms. There these classes must appear as Array.
ReceivedArray.__qualname__ = SpooledArray.__qualname__ = Array.__qualname__


def bytes_of(array: Array) -> codec.Buffer | codec.ByteSource:
    """Return the array's current serialised bytes, without reading them from a file."""
    if isinstance(array, SpooledArray) and (region := array.region) is not None:
        return region
    return array.data


def _read_npy(
    prefix: bytes, length: int, read_into: Callable[[int, memoryview], None]
) -> npt.NDArray[Any] | None:
    """Read a .npy file into a new ndarray. Return None if numpy's own reader has to decide.

    prefix: the first bytes of the file.
    length: the number of bytes in the file.
    read_into: fills a buffer from a position in the file.
    """
    try:
        header = npy.read_header(prefix)
    except ValueError:
        return None
    if header.total_bytes > length:
        return None
    flat: npt.NDArray[Any] = np.empty(math.prod(header.shape), dtype=header.dtype)
    if flat.size:
        read_into(header.start, flat.view(np.uint8).data)
    return flat.reshape(header.shape[::-1]).T if header.fortran_order else flat.reshape(header.shape)
