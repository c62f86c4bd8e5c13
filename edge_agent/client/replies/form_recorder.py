"""Notes the forms of a simulated client's replies, before any gate filters them."""

from __future__ import annotations

import contextlib
import pathlib
from collections.abc import Mapping

from flwr.app import Array, Context, Message, RecordDict

from edge_agent.client import shutdown
from edge_agent.client.replies import forms
from federation.flower import arrays as flower_arrays
from federation.wire.encoding import codec, npy

_KINDS = (
    (bool, forms.Kind.BOOLEAN),
    (int, forms.Kind.INTEGER),
    (float, forms.Kind.REAL),
    (list, forms.Kind.LIST),
    (str, forms.Kind.TEXT),
)


def around(app: shutdown.App, directory: pathlib.Path | None) -> shutdown.App:
    """Return the app, wrapped so that the form of each reply is left in the directory."""
    if directory is None:
        return app
    latest: dict[str, forms.Form] = {}

    def call(message: Message, context: Context) -> object:
        # Taken before the app runs, because apps change the arrays of their message.
        sent = _read_arrays(message.content) if message.has_content() else {}
        message_type = message.metadata.message_type
        reply = app(message, context)
        if isinstance(reply, Message) and reply.has_content():
            form = forms.Form.model_construct(
                message_type=message_type,
                sent=sent,
                arrays=_read_arrays(reply.content),
                metrics=_read_kinds(reply.content.metric_records),
                configs=_read_kinds(reply.content.config_records),
            )
            if latest.get(message_type) != form:
                with contextlib.suppress(OSError):  # the next reply tries again
                    forms.leave(directory, form)
                    latest[message_type] = form
        return reply

    return call


def _read_arrays(content: RecordDict) -> forms.Arrays:
    return {
        name: {key: _read_array(array) for key, array in record.items()}
        for name, record in content.array_records.items()
    }


def _read_array(array: Array) -> forms.ArrayForm:
    """Read the header, as a gate does. The older API labels no array with its type and shape."""
    source = flower_arrays.bytes_of(array)
    if array.stype == npy.SERIALIZATION:
        with contextlib.suppress(ValueError):
            prefix = codec.slice_of(source, 0, min(len(source), npy.MAXIMUM_HEADER_BYTES))
            header = npy.read_header(bytes(prefix))
            return forms.ArrayForm(header.dtype.str, header.shape)
    return forms.ArrayForm("", (len(source),))


def _read_kinds(records: Mapping[str, Mapping[str, object]]) -> forms.Values:
    return {
        name: {key: _read_kind(value) for key, value in record.items()} for name, record in records.items()
    }


def _read_kind(value: object) -> forms.Kind:
    return next((kind for python_type, kind in _KINDS if isinstance(value, python_type)), forms.Kind.BYTES)
