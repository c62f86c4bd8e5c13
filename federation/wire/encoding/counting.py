"""Counts the fields of a serialised message before protobuf creates an object for each.

An empty record takes two bytes in the stream, but about a hundred bytes in memory, and microseconds of each
function that reads it. A header within its size limit once blocked the event loop for seconds.
"""

from __future__ import annotations

import functools
from typing import Any

_MORE = bytes(range(0x80, 0x100))
"""The bytes of a varint except its last."""


def exceeds(data: bytes, message: Any, maximum_fields: int, maximum_numbers: int) -> bool:
    """Return whether a serialised message has more fields or packed numbers than allowed.

    data: the serialised message. Invalid messages are left to protobuf.
    message: its protobuf class.
    Fields are counted at every depth, except in messages without nested messages, such as an ArrayEntry.
    """
    if len(data) <= min(2 * maximum_fields, maximum_numbers):
        return False  # a field takes at least two bytes, and a number at least one
    fields = numbers = 0
    waiting = [(0, len(data), message.DESCRIPTOR)]
    while waiting:
        at, end, descriptor = waiting.pop()
        inner, packed = _layout(descriptor)
        while at < end:
            fields += 1
            if fields > maximum_fields:
                return True
            key, at = _varint(data, at)
            kind, number = key & 7, key >> 3
            if kind == 0:
                _, at = _varint(data, at)
            elif kind == 2:
                length, at = _varint(data, at)
                if number in inner:
                    waiting.append((at, min(at + length, end), inner[number]))
                elif size := packed.get(number, 0):
                    run = data[at : at + length]
                    numbers += len(run) // size if size > 1 else len(run.translate(None, _MORE))
                    if numbers > maximum_numbers:
                        return True
                at += length
            elif kind in (1, 5):  # protobuf's wire types for numbers of 64 and of 32 bits
                at += 8 if kind == 1 else 4
            else:
                break  # a group, which no message here has; protobuf rejects it
    return False


@functools.cache
def _layout(descriptor: Any) -> tuple[dict[int, Any], dict[int, int]]:
    """Return the fields with nested messages, and those with packed numbers and the size of one number."""
    inner: dict[int, Any] = {}
    packed: dict[int, int] = {}
    for field in descriptor.fields:
        if field.message_type is not None:
            if any(subfield.message_type is not None for subfield in field.message_type.fields):
                inner[field.number] = field.message_type
        elif field.is_packed:
            packed[field.number] = 8 if field.type == field.TYPE_DOUBLE else 1
    return inner, packed


def _varint(data: bytes, at: int) -> tuple[int, int]:
    """Return the number at `at` and the position after it. An invalid number ends the message."""
    value = shift = 0
    while at < len(data) and shift < 70:
        byte = data[at]
        at += 1
        value |= (byte & 0x7F) << shift
        if byte < 0x80:
            return value, at
        shift += 7
    return 0, len(data)
