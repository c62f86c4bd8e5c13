"""The connection between a client and one of its ranks.

Small values are pickled, because both ends have the same user and the same rights. Arrays are in files in
memory, whose descriptors are passed. So all ranks read one copy of a message, and no state reaches a disk
unencrypted.
"""

from __future__ import annotations

import dataclasses
import os
import threading
from collections.abc import Mapping, Sequence
from multiprocessing import connection
from socket import AF_UNIX, SOCK_STREAM, fromfd, recv_fds, send_fds
from typing import Any

from flwr.app import Array

from edge_agent.client import config as client_config
from edge_agent.client import loading
from edge_agent.client.ranks import agreement
from federation.flower import arrays as flower_arrays
from federation.system import operating_system
from federation.wire import hanse_pb2 as pb
from federation.wire import limits
from federation.wire.encoding import codec


@dataclasses.dataclass(frozen=True)
class Setup:
    """Tells a new rank what to load. The descriptor of its StackFile follows. It answers with a Result."""

    config: client_config.ClientConfig
    reference: str
    run_config: loading.RunConfig


@dataclasses.dataclass(frozen=True)
class Request:
    """Asks a rank for a Result. Its attachments are the message and the rank's state."""

    store_port: int


@dataclasses.dataclass(frozen=True)
class Output:
    """Has lines that the app has printed."""

    lines: tuple[str, ...]


@dataclasses.dataclass(frozen=True, kw_only=True)
class Result:
    """Ends a step. After a Request without an error, the new state is attached, and then rank 0's reply."""

    error: str | None = None
    error_code: int = 0
    traceback: tuple[str, ...] = ()
    has_joined: bool = False
    """Whether the rank has ever been in a process group."""
    is_in_group: bool = False
    adds_noise: bool = False
    declared_records: tuple[str, ...] = ()
    """Only a rank imports the app, so only it knows those that the app's code declares."""
    summary: agreement.Summary = dataclasses.field(default_factory=agreement.Summary)


class SharedMessage:
    """A header, and its arrays in a file that is closed with its last user."""

    def __init__(self, header: pb.MessageHeader, offsets: Mapping[bytes, int], descriptor: int) -> None:
        self.header, self.offsets, self.descriptor = header, offsets, descriptor
        self._file = flower_arrays.SpoolFile.adopt(descriptor)

    @classmethod
    def write(cls, message: codec.OutgoingMessage) -> SharedMessage:
        offsets = {}
        with operating_system.memory_file() as file, os.fdopen(file.fileno(), "wb", closefd=False) as sink:
            for digest, array in message.arrays.items():
                offsets[digest] = sink.tell()
                for start in range(0, len(array), limits.CHUNK_BYTES):
                    sink.write(codec.slice_of(array, start, min(limits.CHUNK_BYTES, len(array) - start)))
            sink.flush()
            return cls(message.header, offsets, os.dup(file.fileno()))

    def open_array(self, entry: pb.ArrayEntry) -> Array:
        """Return an array whose bytes stay in the file."""
        region = flower_arrays.SpoolRegion(self._file, self.offsets[entry.digest], entry.length_bytes)
        return flower_arrays.SpooledArray(
            entry.dtype, tuple(entry.shape), entry.serialization, region, entry.digest
        )

    def copy_array(self, entry: pb.ArrayEntry) -> Array:
        return Array(entry.dtype, tuple(entry.shape), entry.serialization, self.open_array(entry).data)


class Channel:
    """One end. Any thread may send. Both directions raise EOFError or OSError if the peer has ended."""

    def __init__(self, socket: connection.Connection[Any, Any]) -> None:
        self.socket = socket
        self._sending = threading.Lock()

    def send(
        self, value: Setup | Request | Output | Result, attachments: Sequence[SharedMessage] = ()
    ) -> None:
        with self._sending:
            self.socket.send(
                (value, [(part.header.SerializeToString(), part.offsets) for part in attachments])
            )
            for part in attachments:
                self._send_descriptor(part.descriptor)

    def receive(self) -> tuple[Any, list[SharedMessage]]:
        value, parts = self.socket.recv()
        return value, [
            SharedMessage(pb.MessageHeader.FromString(header), offsets, self._receive_descriptor())
            for header, offsets in parts
        ]

    def _send_descriptor(self, descriptor: int) -> None:
        """In Python 3.14, multiprocessing's `send_handle` reads an answer, which may be part of a message."""
        with fromfd(self.socket.fileno(), AF_UNIX, SOCK_STREAM) as duplicate:
            send_fds(duplicate, [b"\0"], [descriptor])

    def _receive_descriptor(self) -> int:
        with fromfd(self.socket.fileno(), AF_UNIX, SOCK_STREAM) as duplicate:
            _, descriptors, _, _ = recv_fds(duplicate, 1, 1)
        if not descriptors:
            raise EOFError
        return descriptors[0]
