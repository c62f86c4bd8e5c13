"""Decides whether the bytes of an array are numbers or opaque.

Flower carries any bytes under any label, so only the bytes can tell. They are *numbers* if numpy would read a
plain array from them, whatever their label. Everything else is *opaque*: an archive, a pickle, ciphertext, or
an array of records or objects. Hanse never unpacks or unpickles opaque bytes.

The hub's checks, its drift figures and the stored model all ask `read_numbers`. A gate does not: it passes
only what `npy.read_header` accepts, with no byte to spare.
"""

from __future__ import annotations

import dataclasses
import re

from federation.wire.encoding import codec, npy

RAW_SERIALIZATION = "numpy.raw"
"""The label, on the wire and in a model's card, for opaque bytes that an app has labeled as numpy's."""

_LONGEST_HEADER_BYTES = 40_012
"""`numpy.load` refuses a header of more than 10,000 characters, each of which may take four bytes."""

_MAGIC = re.compile(rb"\x93NUMPY[\x01-\x03]\x00")
_ITEM = re.compile(
    rb"""\s*(?P<quote>['"])(?P<key>descr|fortran_order|shape)(?P=quote)\s*:\s*"""
    rb"""(?P<value>'[^'\\]{1,40}'|"[^"'\\]{1,40}"|True|False|\([0-9, ]{0,700}\))\s*[,}]"""
)
# Before Python 3.11.5, `(?:...)*+` keeps what a failed repetition has read. An atomic group does not.
_FIELD_NAME = rb"""(?:'(?>(?:[^'\\\n]|\\.)*)'|"(?>(?:[^"\\\n]|\\.)*)")(?=[,)])"""
_OF_RECORDS_OR_OBJECTS = re.compile(
    rb"\{'descr': (?:\[(?>(?:%b|[\[\]() ,0-9])*)|'(?:\|O|[<>|][SUV]0|<f1)', )" % _FIELD_NAME
    + rb"'fortran_order': (?:True|False), 'shape': \([0-9, ]*\), \} *\n"
)
"""What `numpy.save` writes for arrays without plain numbers. A list of fields cannot hide another key."""


@dataclasses.dataclass(frozen=True, slots=True)
class Numbers:
    """Bytes that begin with a complete .npy file of numbers, times or text.

    is_plain: nothing follows the values, and the header is as `numpy.save` writes it.
    """

    layout: npy.Header
    is_plain: bool


def read_numbers(source: codec.Buffer | codec.ByteSource) -> Numbers | None:
    """Return the layout of an array's numbers; None if its bytes are opaque."""
    try:
        layout, is_usual = npy.read_header(_read_start(source, npy.MAXIMUM_HEADER_BYTES)), True
    except ValueError:
        unusual = _read_unusual_header(source)
        if unusual is None:
            return None
        layout, is_usual = unusual, False
    if layout.total_bytes > len(source):
        return None
    return Numbers(layout, is_plain=is_usual and layout.total_bytes == len(source))


def may_hide_numbers(source: codec.Buffer | codec.ByteSource) -> bool:
    """Whether numpy might read unchecked numbers from bytes that `read_numbers` calls opaque.

    numpy evaluates a header as Python source, so a peer can spell one in more ways than a parser should know.
    """
    header = _find_header(source)
    if header is None or b"{" not in header[0] or _OF_RECORDS_OR_OBJECTS.fullmatch(header[0]):
        return False
    return _read_unusual_header(source) is None  # otherwise it is cut short, and numpy refuses it


def _read_start(source: codec.Buffer | codec.ByteSource, length: int) -> bytes:
    return bytes(codec.slice_of(source, 0, min(len(source), length)))


def _find_header(source: codec.Buffer | codec.ByteSource) -> tuple[bytes, int] | None:
    """Return the text of a .npy header and where it ends; None if numpy would find none."""
    preamble = _read_start(source, 12)
    if not _MAGIC.match(preamble):
        return None
    start = 10 if preamble[6] == 1 else 12
    end = start + int.from_bytes(preamble[8:start], "little")
    if end > min(len(source), _LONGEST_HEADER_BYTES):
        return None
    return _read_start(source, end)[start:], end


def _read_unusual_header(source: codec.Buffer | codec.ByteSource) -> npy.Header | None:
    """Read a header of version 3, or with another order of keys, other quotes or other spaces."""
    header = _find_header(source)
    if header is None:
        return None
    text, values, position = header[0].strip(), {}, 1
    for _ in range(3):
        item = _ITEM.match(text, position)
        if item is None:
            return None
        values[item["key"]], position = item["value"].replace(b'"', b"'"), item.end()
    if not text.startswith(b"{") or text[position:].strip() not in (b"", b"}") or len(values) != 3:
        return None
    shape = values[b"shape"].replace(b" ", b"").replace(b",", b", ").replace(b" )", b")")
    usual = b"{'descr': %b, 'fortran_order': %b, 'shape': %b, }" % (
        values[b"descr"],
        values[b"fortran_order"],
        shape,
    )
    try:
        layout = npy.read_header(b"\x93NUMPY\x01\x00" + len(usual).to_bytes(2, "little") + usual)
    except ValueError:
        return None
    return dataclasses.replace(layout, start=header[1])
