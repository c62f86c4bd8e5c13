"""Reads and writes Thrift's compact protocol, in which Parquet has its footer and its pages' headers. Pure.

A struct is a dictionary from each field's id to its type and value. Parquet uses no maps and sets.
"""

from __future__ import annotations

import io
import itertools
from typing import Any, Final

TRUE, FALSE, BYTE, I16, I32, I64, DOUBLE, BINARY, LIST = range(1, 10)
STRUCT: Final = 12

Struct = dict[int, tuple[int, Any]]
"""The value of a LIST is the type of its items together with them."""


def decode(content: bytes) -> Struct:
    """Return the structure with which these bytes begin. Raises: ValueError, IndexError."""
    struct: Struct = _read(io.BytesIO(content), STRUCT)
    return struct


def encode(struct: Struct) -> bytes:
    return _written(STRUCT, struct)


def varint(number: int) -> bytes:
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def _read_varint(stream: io.BytesIO) -> int:
    number = 0
    for shift in itertools.count(0, 7):
        byte = stream.read(1)[0]
        number |= (byte & 127) << shift
        if byte < 128:
            break
    return number


def _read(stream: io.BytesIO, kind: int) -> Any:
    if kind in (I16, I32, I64):
        zigzag = _read_varint(stream)
        return (zigzag >> 1) ^ -(zigzag & 1)
    if kind in (TRUE, FALSE, BYTE, DOUBLE, BINARY):  # a boolean has a byte only within a list
        return stream.read(_read_varint(stream) if kind == BINARY else 8 if kind == DOUBLE else 1)
    if kind == LIST:
        count, item_kind = divmod(stream.read(1)[0], 16)
        count = _read_varint(stream) if count == 15 else count
        return item_kind, [_read(stream, item_kind) for _ in range(count)]
    if kind != STRUCT:
        raise ValueError(f"Parquet has no values of Thrift's type {kind}")
    struct, field = Struct(), 0
    while byte := stream.read(1)[0]:
        distance, field_kind = divmod(byte, 16)
        field = field + distance if distance else _read(stream, I16)
        struct[field] = field_kind, b"" if field_kind in (TRUE, FALSE) else _read(stream, field_kind)
    return struct


def _written(kind: int, value: Any) -> bytes:
    if kind in (I16, I32, I64):
        return varint((value << 1) ^ (value >> 63))
    if kind == LIST:
        item_kind, items = value
        size = bytes([min(len(items), 15) << 4 | item_kind]) + (
            varint(len(items)) if len(items) > 14 else b""
        )
        return size + b"".join(_written(item_kind, item) for item in items)
    if kind != STRUCT:
        return (varint(len(value)) if kind == BINARY else b"") + bytes(value)
    content, previous = b"", 0
    for field, (field_kind, item) in sorted(value.items()):
        is_near = field - previous < 16
        content += bytes([(field - previous) << 4 | field_kind] if is_near else [field_kind])
        content += (b"" if is_near else _written(I16, field)) + _written(field_kind, item)
        previous = field
    return content + b"\0"
