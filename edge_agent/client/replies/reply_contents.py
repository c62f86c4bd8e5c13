"""Finds what a reply has besides the model and single numbers. Pure; it reads no value of an array."""

from __future__ import annotations

import contextlib
from collections.abc import Container, Iterator
from typing import Final, NamedTuple

from flwr.app import Array, ArrayRecord, Message, MessageType, RecordDict

from federation.flower import arrays as flower_arrays
from federation.flower import messages as flower_messages
from federation.flower import older_clients, secagg
from federation.wire.encoding import codec, npy

_ASKING_FOR_MODELS: Final = (MessageType.TRAIN, flower_messages.GET_PARAMETERS)
_TEXT_TYPES: Final = ("U", "S", "O", "T", "str", "bytes", "object", "unicode")
_OTHER_TYPES: Final = ("[", "{", "void")
"""A structured type has named fields, as the rows of a table do, and so it can have text."""


class Extra(NamedTuple):
    """A value that needs a declaration. kind: what it is, to follow "has"."""

    record: str
    key: str
    kind: str


class _Form(NamedTuple):
    """What an array's labels or header say. An opaque array has its length in bytes as its shape."""

    shape: tuple[int, ...]
    is_text: bool


class Expectation:
    """What may answer one message. Create it before the app runs, because an app can change its message."""

    def __init__(self, message: Message) -> None:
        content = message.content if message.has_content() else RecordDict()
        self._has_secagg = secagg.RECORD_NAME in content
        self._asks_for_model = message.metadata.message_type.partition(".")[0] in _ASKING_FOR_MODELS
        records = () if self._asks_for_model else content.array_records.values()
        self._sent = {(key, _read_form(array).shape) for record in records for key, array in record.items()}

    def find_extras(self, reply: RecordDict, declared: Container[str]) -> Iterator[Extra]:
        """Yield each value of the undeclared records that is neither the model nor a single number."""
        for name, record in reply.items():
            is_of_flower = older_clients.is_status(name, record) or (
                self._has_secagg and name == secagg.RECORD_NAME
            )
            if name in declared or is_of_flower:
                continue
            if isinstance(record, ArrayRecord):
                kinds = {key: self._classify_array(key, array) for key, array in record.items()}
            else:
                kinds = {key: _classify_value(value) for key, value in record.items()}
            yield from (Extra(name, key, kind) for key, kind in kinds.items() if kind)

    def _classify_array(self, key: str, array: Array) -> str:
        form = _read_form(array)
        if form.is_text:
            return "an array of text"
        if self._asks_for_model or not form.shape or (key, form.shape) in self._sent:
            return ""
        return "an array that the hub did not send"


def _classify_value(value: object) -> str:
    if isinstance(value, int | float):
        return ""
    if isinstance(value, list):
        return "a list"
    return "text" if isinstance(value, str) else "bytes"


def _read_form(array: Array) -> _Form:
    source = flower_arrays.bytes_of(array)
    is_text = array.dtype.lstrip("<>=|").startswith(_TEXT_TYPES + _OTHER_TYPES)
    if array.stype != npy.SERIALIZATION or array.dtype:
        is_single_number = array.stype == npy.SERIALIZATION and not array.shape
        return _Form(tuple(array.shape) or (() if is_single_number else (len(source),)), is_text)
    # The older API labels no array with its type and shape.
    prefix = bytes(codec.slice_of(source, 0, min(len(source), npy.MAXIMUM_HEADER_BYTES)))
    with contextlib.suppress(ValueError):
        header = npy.read_header(prefix)
        return _Form(header.shape, header.dtype.kind in "US")
    return _Form((len(source),), is_text=prefix.startswith(b"\x93NUMPY"))  # a structured type, or objects
