"""Parses .npy headers and names of numpy types from a peer strictly.

numpy evaluates a header as Python source. That takes seconds for some headers of a few kilobytes, and some
type names crash the process. So both must match a fixed grammar before numpy reads them.
"""

from __future__ import annotations

import dataclasses
import functools
import math
import re
from collections.abc import Sequence
from typing import Any

import numpy as np

SERIALIZATION = "numpy.ndarray"
"""Flower's name for this format."""

MAXIMUM_HEADER_BYTES = 4096
"""numpy writes 128 bytes for arrays with up to about ten dimensions."""

MAXIMUM_DIMENSIONS = 32
"""The most dimensions that every supported version of numpy can read."""

_NUMBERS = {
    str(name): np.dtype(kind) for name, kind in np.sctypeDict.items() if np.dtype(kind).kind in "biufc"
}
"""The numeric types by numpy's names, such as float32."""

# The length of a text, and the multiple of a time unit, must be above zero and fit into 32 bits.
_SIZED = re.compile(
    r"[<>=|]?(?:b1|i[1248]|u[1248]|f(?:2|4|8|12|16)|c(?:8|16|24|32)|[SUV][1-9][0-9]{0,7})"
    r"|(?:[<>=]?[mM]8|datetime64|timedelta64)"
    r"(?:\[(?:[1-9][0-9]{0,8})?(?:Y|M|W|D|h|m|s|ms|us|ns|ps|fs|as)\])?"
)
_MAXIMUM_NAME_CHARACTERS = 40
_LENGTH = rb"(?:0|[1-9][0-9]{0,18})"
_HEADER = re.compile(
    rb"\{'descr': '([^'\\]{1,40})', 'fortran_order': (True|False), "
    rb"'shape': \(((?:%(n)b,(?: %(n)b,)*(?: %(n)b)?)?)\),? ?\} *\n?" % {b"n": _LENGTH}
)


@dataclasses.dataclass(frozen=True, slots=True)
class Header:
    """The content of a .npy header. The values begin at `start`."""

    dtype: np.dtype[Any]
    shape: tuple[int, ...]
    fortran_order: bool
    start: int

    @property
    def total_bytes(self) -> int:
        """The length of the whole file."""
        return self.start + math.prod(self.shape) * self.dtype.itemsize


def dtype_of(name: str) -> np.dtype[Any] | None:
    """Return the numpy type with this name; None if arrays must not have it.

    Numbers, times, text and bytes are allowed. Python objects and records with several fields are not.
    """
    return _dtype_of(name) if len(name) <= _MAXIMUM_NAME_CHARACTERS else None


@functools.lru_cache(maxsize=1024)
def _dtype_of(name: str) -> np.dtype[Any] | None:
    number_type = _NUMBERS.get(name)
    if number_type is not None or not _SIZED.fullmatch(name):
        return number_type
    try:
        return np.dtype(name)
    except (TypeError, ValueError):  # such as float128, which not all machines support
        return None


def can_be_made(shape: Sequence[int], dtype: np.dtype[Any]) -> bool:
    """Return whether numpy can create an array of this shape. Its bytes, ignoring zero dimensions, must fit
    into 63 bits.
    """
    if len(shape) > MAXIMUM_DIMENSIONS:
        return False
    return math.prod(length for length in shape if length) * dtype.itemsize < 2**63


def read_header(prefix: bytes) -> Header:
    """Parse the header of a .npy file with numbers, times, text or bytes.

    prefix: the first MAXIMUM_HEADER_BYTES bytes of the file, or the whole file if it is shorter.

    Raises: ValueError with part of a sentence for anything else.
    """
    # The result is cached, because every message has the same few headers.
    width = 4 if prefix[6:7] == b"\x02" else 2
    length = 8 + width + int.from_bytes(prefix[8 : 8 + width], "little")
    return _read(prefix[: min(length, MAXIMUM_HEADER_BYTES)])


@functools.lru_cache(maxsize=1024)
def _read(header: bytes) -> Header:
    if header[:8] not in (b"\x93NUMPY\x01\x00", b"\x93NUMPY\x02\x00"):
        raise ValueError("it does not begin as a .npy file does")
    # The header's length follows the first 8 bytes. It takes 2 bytes in version 1, and 4 in version 2.
    start = 10 if header[6] == 1 else 12
    length = int.from_bytes(header[8:start], "little")
    if start + length != len(header):
        raise ValueError(f"{length} bytes of header are announced, {max(0, len(header) - start)} found")
    match = _HEADER.fullmatch(header, start)
    if match is None:
        raise ValueError("its header is not one that numpy writes for numbers, times, text or bytes")
    name, order, lengths = match.groups()
    dtype = dtype_of(name.decode("latin-1"))
    if dtype is None:
        raise ValueError(f"its type is {name.decode('latin-1')!r}, which no array may have")
    shape = tuple(int(text) for text in lengths.split(b",") if text.strip())
    if not can_be_made(shape, dtype):
        raise ValueError("it has more dimensions or bytes than numpy can count")
    return Header(dtype, shape, order == b"True", len(header))
