"""The numbered, encrypted files of one directory, which `saved_state` writes, syncs, reads and removes.

A file under its final name is complete: encryption reveals a damaged file, and `replace` renames a file only
after it was written.
"""

from __future__ import annotations

import contextlib
import os
import pathlib
from collections.abc import Callable, Iterable

from edge_agent.client.state import encrypted_files
from federation.system import failpoints
from federation.wire import hanse_pb2 as pb
from federation.wire import limits
from federation.wire.encoding import codec

FRESH = "new"
"""The kind of a file that does not have its final name yet."""

_LIMITS = limits.MessageLimits(header_bytes=2**32, arrays=2**32, array_bytes=2**63, message_bytes=2**63)
"""No limits: this client wrote the data itself."""


def name_of(kind: str, number: int) -> str:
    return f"{kind}-{number}"


def number_of(name: str) -> int:
    """Return the number in a file's name; 0 if there is none."""
    digits = name.rpartition("-")[2]
    return int(digits) if digits.isdecimal() else 0


class Files:
    """One directory and its key. `sync` writes a file to the disk, given its descriptor.

    Raises: ValueError if the key is not encrypted_files.KEY_BYTES long.
    """

    def __init__(self, directory: pathlib.Path, key: bytes, sync: Callable[[int], None]) -> None:
        if len(key) != encrypted_files.KEY_BYTES:
            raise ValueError(
                f"the key of a client's kept work has {len(key)} bytes, want {encrypted_files.KEY_BYTES}"
            )
        self.directory = directory
        self._key, self._sync = key, sync

    def names(self) -> list[str]:
        """Return the names of all files. Raises: OSError."""
        return [path.name for path in self.directory.iterdir()]

    def write(self, name: str, chunks: Iterable[codec.Buffer], *, durable: bool, at: str = "") -> None:
        """Write the content of file `name`. If `at` is given, the file has that name until `replace` renames
        it.

        chunks: encrypted_files.CHUNK_BYTES each; the last one may be shorter.

        Raises: OSError.
        """
        flags = os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_CLOEXEC
        with os.fdopen(os.open(self.directory / (at or name), flags, 0o600), "wb", buffering=0) as file:
            encrypted_files.write(file, self._key, name, chunks)
            if durable:
                self._make_durable(file.fileno())

    def write_message(self, name: str, message: codec.OutgoingMessage, *, durable: bool) -> None:
        """Write a message: its header and arrays. Raises: OSError."""
        self.write(name, message.chunks(chunk_bytes=encrypted_files.CHUNK_BYTES), durable=durable)

    def replace(self, name: str, by: str) -> None:
        """Rename file `by` to `name`, replacing an existing file. Raises: OSError."""
        (self.directory / by).replace(self.directory / name)

    def read(self, name: str) -> bytes:
        """Return the content of a file. Raises: encrypted_files.NotReadable, OSError."""
        return b"".join(encrypted_files.read(self.directory / name, self._key, name))

    def read_message(self, name: str) -> codec.OutgoingMessage:
        """Return a message that `write_message` wrote. Raises: encrypted_files.NotReadable,
        codec.WireError, OSError.
        """
        arrays: dict[bytes, bytearray] = {}

        def sink(entry: pb.ArrayEntry) -> codec.Sink:
            arrays[entry.digest] = into = bytearray()
            return into.extend

        decoder = codec.MessageDecoder(_LIMITS, sink_factory=sink)
        header = pb.MessageHeader()
        for data in encrypted_files.read(self.directory / name, self._key, name):
            for event in decoder.feed(data):
                if isinstance(event, codec.MessageReceived):
                    header = event.header
        decoder.close()
        return codec.OutgoingMessage(header, arrays)

    def sync(self, names: Iterable[str] = ()) -> None:
        """Sync these files, then the directory with all names. Raises: OSError."""
        for path in (*(self.directory / name for name in names), self.directory):
            descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
            try:
                self._make_durable(descriptor)
            finally:
                os.close(descriptor)

    def _make_durable(self, descriptor: int) -> None:
        failpoints.reach("client.keep-sync")
        self._sync(descriptor)

    def remove(self, *names: str) -> None:
        """Remove files. Missing files and files that cannot be removed are ignored."""
        for name in names:
            with contextlib.suppress(OSError):
                (self.directory / name).unlink()
