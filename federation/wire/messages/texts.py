"""Shortens the texts for users in a message, so that it fits into one gRPC message.

A receiver ends the session if a message is too long. The sender would then reconnect and send the same
message again, for ever. Some texts come from apps: an exception may contain a whole dataset.
"""

from __future__ import annotations

from typing import TypeVar

from google.protobuf.message import Message

from federation.wire import limits

TEXT_FIELDS = frozenset({"message", "lines", "log_tail", "diverged", "cause", "remedy", "details"})
"""The fields in all messages that are only shown to users."""

_M = TypeVar("_M", bound=Message)


def fitted(message: _M, maximum_bytes: int = limits.MAX_CONTROL_MESSAGE_BYTES) -> _M:
    """Return the message. If it is too long, its texts are shortened, the longest ones most."""
    characters = limits.MAX_TEXT_CHARACTERS
    while message.ByteSize() > maximum_bytes and characters:
        _cut(message, characters)
        characters //= 2
    return message


def _cut(message: Message, characters: int) -> None:
    for field, value in message.ListFields():
        if field.name in TEXT_FIELDS and field.type == field.TYPE_STRING:
            if field.is_repeated:
                value[:] = [text[:characters] for text in value]
            else:
                setattr(message, field.name, value[:characters])
        elif field.message_type is not None and not field.message_type.GetOptions().map_entry:
            for item in value if field.is_repeated else (value,):
                _cut(item, characters)
