"""Stores a message in one file, and reads its arrays in parts.

    arrays    the bytes of each distinct array, anywhere in this part
    header    a MessageHeader, serialised
    offsets   where each distinct array begins (u64, big-endian)
    end       b"HNG1", the length of the header, the number of offsets (u32 each)

The header is last, because it has the arrays' digests. A file gets its name once it is on the disk.
"""

from __future__ import annotations

import dataclasses
import errno
import os
import pathlib
import struct
import weakref
from collections.abc import Mapping
from typing import BinaryIO

from google.protobuf import message as protobuf_message

from edge_agent.gate.filtering import drafts
from federation.system import durable
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec, digests

_MAGIC = b"HNG1"
_END = struct.Struct(">4sII")


class _OpenFile:
    """Stays readable after its removal, for as long as a transfer refers to it."""

    def __init__(self, path: pathlib.Path) -> None:
        self.descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
        weakref.finalize(self, os.close, self.descriptor)


@dataclasses.dataclass(frozen=True, slots=True)
class _StoredArray:
    file: _OpenFile
    offset: int
    length: int

    def __len__(self) -> int:
        return self.length

    def read(self, position: int, length: int) -> bytes:
        return os.pread(self.file.descriptor, length, self.offset + position)


def read(path: pathlib.Path) -> codec.OutgoingMessage:
    """Open a stored message. Its arrays stay on the disk. Raises: OSError, also for a damaged file."""
    file = _OpenFile(path)
    end = os.fstat(file.descriptor).st_size - _END.size
    try:
        magic, header_bytes, count = _END.unpack(os.pread(file.descriptor, _END.size, max(end, 0)))
        index_bytes = header_bytes + 8 * count
        if magic != _MAGIC or index_bytes > end:
            raise ValueError("it has no index")
        index = os.pread(file.descriptor, index_bytes, end - index_bytes)
        header = pb.MessageHeader.FromString(index[:header_bytes])
        offsets = struct.unpack(f">{count}Q", index[header_bytes:])
        arrays = {
            entry.digest: _StoredArray(file, offset, entry.length_bytes)
            for entry, offset in zip(codec.distinct_entries(header).values(), offsets, strict=True)
        }
    except (ValueError, struct.error, protobuf_message.DecodeError) as error:
        raise OSError(errno.EIO, "the file is damaged", str(path)) from error
    return codec.OutgoingMessage(header, arrays)


def write(path: pathlib.Path, draft: drafts.Draft) -> None:
    """Compute a draft's arrays and store the message. Raises: OSError, and any error of the draft."""
    header = pb.MessageHeader()
    header.CopyFrom(draft.header)
    offsets: dict[bytes, int] = {}
    with durable.replacing(path) as partial, partial.open("wb") as file:
        for entry, content in zip(codec.entries_of(header), draft.contents, strict=True):
            offset, digest = file.tell(), digests.start()
            for data in content:
                file.write(data)
                digest.update(data)
            entry.digest, entry.length_bytes = digest.digest(), file.tell() - offset
            if offsets.setdefault(entry.digest, offset) != offset:  # a hub may give one array many names
                file.seek(offset)
                file.truncate()
        write_index(file, header, offsets)


def write_index(file: BinaryIO, header: pb.MessageHeader, offsets: Mapping[bytes, int]) -> None:
    """Complete a file that has the arrays at these offsets, by digest."""
    ordered = [offsets[digest] for digest in codec.distinct_entries(header)]
    body = header.SerializeToString()
    file.write(body + struct.pack(f">{len(ordered)}Q", *ordered) + _END.pack(_MAGIC, len(body), len(ordered)))
