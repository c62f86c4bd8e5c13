"""Converts a request to a case of a predictor with files, and its answer back. It blocks.

The server has stored the request's body in a file. That body is either the case's file itself, with any
further inputs in the URL's query, or a request of the protocol in which the file is one element of BYTES. In
JSON, which has no bytes, that element is in base64.
"""

from __future__ import annotations

import base64
import dataclasses
import json
import os
import pathlib
import struct
from collections.abc import Mapping
from typing import Any, BinaryIO

import numpy as np

from federation.serving import file_cases, predictors, protocol

EXTENSION = "extension"
"""The parameter of the query that says which of the declared kinds of file the request has."""

MAXIMUM_BYTES_IN_MEMORY = 16 * 2**20
"""Of a request's JSON and of its other tensors."""

_LENGTH = struct.Struct("<I")
_BLOCK_BYTES = 2**20


@dataclasses.dataclass(frozen=True)
class Upload:
    """A request whose body is in a file, alone in a private directory.

    Attributes:
        is_raw: The body is the case's file.
        wants_json: A raw request wants all outputs, instead of the first file.
    """

    body: pathlib.Path
    query: Mapping[str, str]
    json_length: int | None
    is_raw: bool
    wants_json: bool


@dataclasses.dataclass(frozen=True)
class Download:
    """An answer that is one file."""

    path: pathlib.Path
    name: str
    warning: str


def answer(
    predictor: predictors.Predictor, model: str, version: str, upload: Upload
) -> protocol.Body | Download:
    """Return the answer to a request. Raises: as `file_cases.ask`."""
    directory, file = upload.body.parent, None
    if predictor.file_input is None:
        request = predictor.read(protocol.Body(upload.body.read_bytes(), upload.json_length))
    else:
        file = file_cases.place_input(predictor.file_input, directory, upload.query.get(EXTENSION, ""))
        request = (
            _read_raw(predictor, upload, file) if upload.is_raw else _read_tensors(predictor, upload, file)
        )
        upload.body.unlink(missing_ok=True)
    case = file_cases.ask(predictor, file, request.inputs, directory)
    if upload.is_raw and predictor.file_outputs and not upload.wants_json:
        first = next(iter(predictor.file_outputs.values()))
        path = case.outputs[first.name]
        name = first.name + file_cases.find_extension(first, path.name)
        return Download(path, name, protocol.warning_text(case.warnings))
    outputs = dict(case.outputs)
    for name in predictor.file_outputs:
        content = outputs[name].read_bytes()
        is_binary = request.outputs.get(name, request.is_binary)
        outputs[name] = np.array([content if is_binary else base64.b64encode(content)], object)
    return protocol.write(model, version, request, outputs, case.warnings)


def _read_raw(predictor: predictors.Predictor, upload: Upload, file: pathlib.Path) -> protocol.Request:
    assert predictor.file_input is not None
    upload.body.rename(file)
    booleans = {tensor.name for tensor in predictor.inputs if tensor.data_type == "BOOL"}
    values = {
        name: {"true": True, "false": False}.get(text, text) if name in booleans else text
        for name, text in upload.query.items()
        if name != EXTENSION
    }
    try:
        return predictor.read(protocol.Body(json.dumps(values | {predictor.file_input.name: ""}).encode()))
    except protocol.WrongForm as error:
        raise protocol.InvalidRequest(
            f"{error.reason}; further inputs go into the URL, as ?NAME=VALUE"
        ) from None


def _read_tensors(predictor: predictors.Predictor, upload: Upload, file: pathlib.Path) -> protocol.Request:
    """Copy the file out of a request of the protocol, and read the rest of it as any other request."""
    assert predictor.file_input is not None
    name = predictor.file_input.name
    with upload.body.open("rb") as body:
        total_bytes = os.fstat(body.fileno()).st_size
        head_bytes = total_bytes if upload.json_length is None else upload.json_length
        head = protocol.head_of(_read_small(body, head_bytes), None)
        entries = head.get("inputs")
        further_data, has_file = b"", False
        for entry in entries if isinstance(entries, list) else ():
            size = _read_size(entry)
            if not isinstance(entry, dict) or entry.get("name") != name:
                further_data += _read_small(body, size or 0, len(further_data))
                continue
            if entry.get("datatype") != protocol.BYTES or entry.get("shape") not in ([1], [1, 1]):
                raise protocol.InvalidRequest(f"input {name} must be one file, as BYTES with the shape [1]")
            if size is None:
                file.write_bytes(_decode(name, entry.get("data")))
            else:
                _copy_element(name, body, size, file)
            entry |= {"parameters": {}, "data": [""]}
            has_file = True
        if not has_file:
            raise protocol.InvalidRequest(
                f"the request has no input {name}; to send the file itself, omit the Content-Type of JSON"
            )
        if body.tell() != total_bytes:
            raise protocol.InvalidRequest("the bytes after the last tensor belong to no input")
    text = json.dumps(head).encode()
    return predictor.read(protocol.Body(text + further_data, len(text)))


def _read_size(entry: Any) -> int | None:
    """Return an input's `binary_data_size`. `protocol.read` refuses an invalid one."""
    match entry:
        case {"parameters": {"binary_data_size": int(size)}} if size >= 0:
            return size
    return None


def _read_small(body: BinaryIO, size_bytes: int, earlier_bytes: int = 0) -> bytes:
    if earlier_bytes + size_bytes > MAXIMUM_BYTES_IN_MEMORY:
        raise protocol.RequestRefused(
            413,
            f"the JSON and the other inputs may have {MAXIMUM_BYTES_IN_MEMORY} bytes each; send the file as "
            "binary data, or as the body itself",
        )
    return body.read(size_bytes)


def _decode(name: str, data: Any) -> bytes:
    try:
        (text,) = np.ravel(np.array(data, object))
        return base64.b64decode(text, validate=True)
    except (ValueError, TypeError):
        raise protocol.InvalidRequest(f"input {name} must be binary data, or one string in base64") from None


def _copy_element(name: str, body: BinaryIO, size_bytes: int, file: pathlib.Path) -> None:
    prefix, left_bytes = body.read(_LENGTH.size), size_bytes - _LENGTH.size
    if len(prefix) < _LENGTH.size or _LENGTH.unpack(prefix) != (left_bytes,):
        raise protocol.InvalidRequest(
            f"input {name} must be one element, with its length in 4 bytes before it"
        )
    with file.open("wb") as copy:
        while left_bytes:
            if not (block := body.read(min(left_bytes, _BLOCK_BYTES))):
                raise protocol.InvalidRequest(f"input {name} ends within an element")
            left_bytes -= copy.write(block)
