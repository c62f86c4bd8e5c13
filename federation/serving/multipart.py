"""Finds the fields of a `multipart/form-data` body (RFC 7578), as `curl -F` sends it. Pure."""

from __future__ import annotations

import dataclasses
import email.message
import email.parser
import email.utils
import mmap

from federation.serving import protocol

_MAXIMUM_FIELDS = 1000
_MAXIMUM_HEADER_BYTES = 2**14


@dataclasses.dataclass(frozen=True)
class Field:
    """start, end: the place of its content in the body. file_name: None unless it is a file."""

    name: str
    file_name: str | None
    start: int
    end: int


def list_fields(body: mmap.mmap, content_type: str) -> list[Field]:
    """Return the fields of a body. content_type: with its boundary. Raises: protocol.InvalidRequest."""
    declared = email.message.Message()
    declared["Content-Type"] = content_type
    opening = f"--{declared.get_boundary('')}".encode(errors="replace")
    fields: list[Field] = []
    start = body.find(opening, 0)
    while start >= 0 and len(fields) <= _MAXIMUM_FIELDS:
        start += len(opening)
        if body[start : start + 2] == b"--":
            return fields
        header_end = body.find(b"\r\n\r\n", start, start + _MAXIMUM_HEADER_BYTES)
        end = body.find(b"\r\n" + opening, header_end + 4)
        if header_end < 0 or end < 0:
            break
        headers = email.parser.Parser().parsestr(body[start:header_end].decode(errors="replace").lstrip())
        name = email.utils.collapse_rfc2231_value(headers.get_param("name", "", "Content-Disposition"))
        fields.append(Field(name, headers.get_filename(), header_end + 4, end))
        start = end + 2
    raise protocol.InvalidRequest(
        f"the body is not a complete form with the boundary in its Content-Type and at most "
        f"{_MAXIMUM_FIELDS} fields"
    )
