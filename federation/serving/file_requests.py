"""Converts a request to a case of a predictor with files, and its answer back. It blocks.

The server has stored the request's body in a file. That body is the case's file itself, with any further
inputs in the URL's query, or a multipart form, or a request of the protocol in which the file is one element
of BYTES. In JSON, which has no bytes, that element is in base64.
"""

from __future__ import annotations

import base64
import dataclasses
import json
import mmap
import os
import pathlib
import re
import struct
from collections.abc import Mapping, Sequence
from typing import Any, BinaryIO

import numpy as np

from federation.serving import file_cases, multipart, predictors, protocol

EXTENSION = "extension"
"""The parameter of the query that says which of the declared kinds of file the request has."""

FORM = "application/vnd.hanse.form"
"""What the page of `hanse serve` accepts: files as binary data, values in JSON, and errors for people."""

WARNING_HEADER = "Hanse-Warning"

MAXIMUM_BYTES_IN_MEMORY = 16 * 2**20
"""Of a request's JSON and of its other tensors."""

_LENGTH = struct.Struct("<I")
_BLOCK_BYTES = 2**20
_ENVELOPE = re.compile(rb'(\xef\xbb\xbf)?\s*\{.*?"inputs"\s*:\s*\[\s*\{', re.DOTALL)
"""How the protocol's JSON begins. A large one cannot be parsed, and still must not pass for the file."""


@dataclasses.dataclass(frozen=True)
class Upload:
    """A request whose body is in a file, alone in a private directory. The last fields are its headers."""

    body: pathlib.Path
    query: Mapping[str, str]
    json_length: int | None
    content_type: str
    accept: str


@dataclasses.dataclass(frozen=True)
class Download:
    """An answer with files, which are never in memory as a whole."""

    parts: Sequence[bytes | pathlib.Path]
    headers: Mapping[str, str]


def answer(
    predictor: predictors.Predictor, model: str, version: str, upload: Upload
) -> protocol.Body | Download:
    """Return the answer to a request. Raises: as `file_cases.ask`."""
    file, request, is_protocol = _read(predictor, upload)
    upload.body.unlink(missing_ok=True)
    case = file_cases.ask(predictor, file, request.inputs, upload.body.parent)
    if upload.accept == FORM:
        wanted = {name: name in predictor.file_outputs for name in case.outputs}
        request = dataclasses.replace(request, outputs=wanted)
    elif not is_protocol and predictor.file_outputs and not upload.accept.startswith("application/json"):
        first = next(iter(predictor.file_outputs.values()))
        path = case.outputs[first.name]
        name = first.name + file_cases.find_extension(first, path.name)
        headers = {"Content-Disposition": f"attachment; filename={json.dumps(name)}"}
        if warning := protocol.warning_text(case.warnings):
            headers[WARNING_HEADER] = json.dumps(warning)
        return Download([path], headers)
    outputs = dict(case.outputs)
    for name in predictor.file_outputs:
        is_binary = request.outputs.get(name, request.is_binary)
        outputs[name] = np.array([b"" if is_binary else base64.b64encode(outputs[name].read_bytes())], object)
    return _insert_files(protocol.write(model, version, request, outputs, case.warnings), predictor, case)


def _insert_files(
    body: protocol.Body, predictor: predictors.Predictor, case: file_cases.Answer
) -> protocol.Body | Download:
    """Put each file where the binary data of an answer have an empty element for it."""
    if body.json_length is None:
        return body
    head, start = protocol.head_of(body.data, body.json_length), body.json_length
    parts: list[bytes | pathlib.Path] = []
    for entry in head["outputs"]:
        if (size_bytes := _read_size(entry)) is None:
            continue
        if output := predictor.file_outputs.get(entry["name"]):
            path = case.outputs[output.name]
            file_bytes, extension = path.stat().st_size, file_cases.find_extension(output, path.name)
            entry["parameters"] = {"binary_data_size": _LENGTH.size + file_bytes, EXTENSION: extension}
            parts += [_LENGTH.pack(file_bytes), path]
        else:
            parts.append(body.data[start : start + size_bytes])
        start += size_bytes
    text = json.dumps(head).encode()
    return Download([text, *parts], {protocol.JSON_LENGTH: str(len(text))})


def _read(
    predictor: predictors.Predictor, upload: Upload
) -> tuple[pathlib.Path | None, protocol.Request, bool]:
    """Return the case's file, its further inputs, and whether the client speaks the protocol."""
    if predictor.file_input is None:
        return None, predictor.read(protocol.Body(upload.body.read_bytes(), upload.json_length)), True
    media_type = upload.content_type.partition(";")[0].strip().lower()
    if media_type == "multipart/form-data" and upload.body.stat().st_size:
        return *_read_multipart(predictor, upload), False
    file = file_cases.place_input(predictor.file_input, upload.body.parent, upload.query.get(EXTENSION, ""))
    is_triton_raw = upload.json_length == 0
    if not is_triton_raw and (
        upload.json_length or media_type == "application/json" or _is_envelope(predictor.file_input, upload)
    ):
        return file, _read_tensors(predictor, upload, file), True
    upload.body.rename(file)
    request = _read_texts(predictor, upload.query)
    return file, dataclasses.replace(request, is_binary=is_triton_raw), is_triton_raw


def _is_envelope(file_input: protocol.Tensor, upload: Upload) -> bool:
    """Whether a body is the protocol's JSON. Neither `curl -d` nor Triton's client declares that type."""
    takes_json = any("json" in extension for extension in file_input.extensions)
    if takes_json or upload.accept == FORM:
        return False
    with upload.body.open("rb") as body:
        if not (start := _ENVELOPE.match(body.read(_BLOCK_BYTES))):
            return False
        spellings = (json.dumps(file_input.name, ensure_ascii=is_ascii) for is_ascii in (True, False))
        name = re.compile(rf'"name"\s*:\s*({"|".join(map(re.escape, spellings))})'.encode())
        with mmap.mmap(body.fileno(), 0, access=mmap.ACCESS_READ) as content:  # the name may follow the data
            return bool(name.search(content, start.end()))


def _read_multipart(predictor: predictors.Predictor, upload: Upload) -> tuple[pathlib.Path, protocol.Request]:
    """Copy the file out of a form. Its other fields are further inputs."""
    assert predictor.file_input is not None
    name, texts, text_bytes = predictor.file_input.name, dict(upload.query), 0
    with upload.body.open("rb") as body:
        with mmap.mmap(body.fileno(), 0, access=mmap.ACCESS_READ) as content:
            fields = multipart.list_fields(content, upload.content_type)
        files = [field for field in fields if field.file_name is not None]
        if len(files) != 1:
            raise protocol.InvalidRequest(
                f"the form has {len(files)} files; send exactly one, as with curl -F {name}=@FILE"
            )
        for field in fields:
            if field.file_name is None:
                body.seek(field.start)
                texts[field.name] = _read_small(body, field.end - field.start, text_bytes).decode(
                    errors="replace"
                )
                text_bytes += field.end - field.start
        (sent,) = files
        file_name = pathlib.PureWindowsPath(sent.file_name or "").name
        # For bytes, clients make up a name without an extension, such as "blob" or the field's own.
        kind = texts.get(EXTENSION) or (file_name if "." in file_name else "")
        file = file_cases.place_input(predictor.file_input, upload.body.parent, kind)
        body.seek(sent.start)
        _copy(name, body, sent.end - sent.start, file)
    return file, _read_texts(predictor, texts)


def _read_texts(predictor: predictors.Predictor, texts: Mapping[str, str]) -> protocol.Request:
    """Read the further inputs of a case from a query or from the fields of a form."""
    assert predictor.file_input is not None
    values = {name: text for name, text in texts.items() if name != EXTENSION}
    try:
        return predictor.read(protocol.Body(json.dumps(values | {predictor.file_input.name: ""}).encode()))
    except protocol.WrongForm as error:
        raise protocol.InvalidRequest(
            f"{error.reason}; further inputs go into the URL, as ?NAME=VALUE", error.for_people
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
    _copy(name, body, left_bytes, file)


def _copy(name: str, body: BinaryIO, left_bytes: int, file: pathlib.Path) -> None:
    with file.open("wb") as copy:
        while left_bytes:
            if not (block := body.read(min(left_bytes, _BLOCK_BYTES))):
                raise protocol.InvalidRequest(f"input {name} ends within an element")
            left_bytes -= copy.write(block)
