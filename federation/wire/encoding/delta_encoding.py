"""Encodes a block of an array as its exact difference from an array that the receiver has, the base. Pure.

    prefix   the base's digest, where its part begins (u64), that part's length (u32), the width (u8)
    frame    one zstd frame

With a width of 2, 4 or 8, block and part are numbers of that many bytes. Their bits are mapped to integers in
the order of floats and subtracted. The sign moves to the lowest bit, and the bytes are grouped by position,
so small changes give long runs of zeros. With a width of 1, the part is zstd's dictionary. That suits models
that grow, such as boosted trees.

Each block stands alone, and offsets count decoded bytes. So a transfer can resume with or without
differences, and nothing that is stored depends on them. The price: the hub encodes twice for clients 32 MiB
apart.
"""

from __future__ import annotations

import collections
import dataclasses
import struct
import sys
from collections.abc import Callable, Container, Iterable, Mapping
from typing import Any, TypeAlias

import numpy as np
import numpy.typing as npt

from federation.wire import limits
from federation.wire.encoding import codec, npy

if sys.version_info >= (3, 14):
    from compression import zstd
else:
    from backports import zstd

SMALLEST_ARRAY_BYTES = 64 * 1024
"""Smaller arrays share a chunk with others, which costs less than a difference saves."""

_PREFIX = struct.Struct(">32sQIB")
_MARGIN_BYTES = 128 * 1024
"""A dictionary begins this far before its block and ends this far after it, because content moves."""
_WINDOW_LOG = 22
_DICTIONARY_OPTIONS: Mapping[int, int] = {
    zstd.CompressionParameter.compression_level: 3,
    zstd.CompressionParameter.window_log: _WINDOW_LOG,
    zstd.CompressionParameter.enable_long_distance_matching: 1,
}
_PLANE_OPTIONS: Mapping[int, int] = {
    zstd.CompressionParameter.compression_level: 1,
    zstd.CompressionParameter.hash_log: 6,
}
"""Repeats in a plane are runs or chance. The smallest table finds the runs, and saves time and bytes."""

Source: TypeAlias = codec.Buffer | codec.ByteSource


@dataclasses.dataclass(frozen=True, slots=True)
class Pair:
    """An array and its base. width: the bytes of one number, or 1 for any other content."""

    digest: bytes
    array: Source
    base_digest: bytes
    base: Source
    width: int


def pairs(
    message: codec.OutgoingMessage, earlier: Iterable[codec.OutgoingMessage], held_digests: Container[bytes]
) -> dict[bytes, Pair]:
    """Return the arrays that have a base, by digest: a held array of the same name in an earlier message."""
    bases = {
        name: (digest, candidate.arrays[digest])
        for candidate in earlier
        for name, digest in _large_arrays(candidate).items()
        if digest in held_digests
    }
    by_digest = {}
    for name, digest in _large_arrays(message).items():
        if name in bases and (width := _width(message.arrays[digest], bases[name][1])):
            by_digest[digest] = Pair(digest, message.arrays[digest], *bases[name], width)
    return by_digest


def _large_arrays(message: codec.OutgoingMessage) -> dict[tuple[str, int], bytes]:
    """Return digests by name and occurrence. Flower's older API renames the records in each message."""
    occurrences = collections.Counter[str]()
    digests = {}
    for entry in codec.entries_of(message.header):
        if entry.length_bytes >= SMALLEST_ARRAY_BYTES:
            occurrences[entry.name] += 1
            digests[entry.name, occurrences[entry.name]] = entry.digest
    return digests


def layout_of(array: Source) -> npy.Header | None:
    """Return the header of a complete .npy file; None for other bytes."""
    try:
        layout = npy.read_header(bytes(codec.slice_of(array, 0, min(len(array), npy.MAXIMUM_HEADER_BYTES))))
    except ValueError:
        return None
    return layout if layout.total_bytes == len(array) else None


def _width(array: Source, base: Source) -> int | None:
    layout = layout_of(array)
    if layout is None or layout.dtype.itemsize not in (2, 4, 8):
        return 1
    return layout.dtype.itemsize if layout == layout_of(base) else None


def encode(pair: Pair, position: int, length: int) -> bytes | None:
    """Return the difference for a block of at most CHUNK_BYTES; None if the plain block is to be sent."""
    if position % pair.width or length % pair.width:
        return None
    block = codec.slice_of(pair.array, position, length)
    if pair.width == 1:
        start = max(0, min(position, len(pair.base)) - _MARGIN_BYTES)
        end = min(len(pair.base), position + length + _MARGIN_BYTES)
        part = codec.slice_of(pair.base, start, end - start)
        frame = zstd.compress(block, options=_DICTIONARY_OPTIONS, zstd_dict=_dictionary(part))
    else:
        start, part = position, codec.slice_of(pair.base, position, length)
        frame = _compress_planes(ordered(block, pair.width) - ordered(part, pair.width))
    encoded = _PREFIX.pack(pair.base_digest, start, len(part), pair.width) + frame
    return encoded if len(encoded) < length else None


def _compress_planes(change: npt.NDArray[Any]) -> bytes:
    folded = _signs(change)
    folded ^= np.left_shift(change, 1, out=change)
    compressor, blocks = zstd.ZstdCompressor(options=_PLANE_OPTIONS), []
    for _ in range(folded.itemsize):
        # A zstd block has one table of frequencies, and those of the planes differ.
        blocks.append(compressor.compress(folded.astype(np.uint8).data, compressor.FLUSH_BLOCK))
        folded >>= 8
    return b"".join((*blocks, compressor.flush()))


def decode(encoded: codec.Buffer, length: int, base_of: Callable[[bytes], Source | None]) -> codec.Buffer:
    """Return the block of `length` bytes. The array's digest verifies it later.

    Invariant: whatever `encoded` claims, this needs a few times CHUNK_BYTES of memory.

    Raises: codec.WireError.
    """
    codec.check_size("difference", length, limits.CHUNK_BYTES)
    if not _PREFIX.size < len(encoded) < length:
        raise codec.WireError(f"a difference of {len(encoded)} bytes for a block of {length}")
    digest, start, part_bytes, width = _PREFIX.unpack_from(encoded)
    if (base := base_of(digest)) is None:
        raise codec.WireError(f"a difference from array {digest.hex()}, which is not held here")
    fits_as_numbers = width in (2, 4, 8) and part_bytes == length and not length % width
    fits_as_dictionary = width == 1 and part_bytes <= length + 2 * _MARGIN_BYTES
    if start + part_bytes > len(base) or not (fits_as_numbers or fits_as_dictionary):
        raise codec.WireError(f"a difference does not fit array {digest.hex()}")
    part, frame = codec.slice_of(base, start, part_bytes), memoryview(encoded)[_PREFIX.size :]
    if width == 1:
        return _decompress(frame, length, part)
    planes = np.frombuffer(_decompress(frame, length, None), np.uint8).reshape(width, -1)
    folded = planes[-1].astype(f"<u{width}")
    for plane in planes[-2::-1]:
        folded <<= 8
        folded |= plane
    change = (folded >> 1) ^ np.negative(folded & 1)
    return bits_of(change + ordered(part, width)).view(np.uint8).data


def _decompress(frame: memoryview, length: int, dictionary: codec.Buffer | None) -> bytes:
    try:
        decompressor = zstd.ZstdDecompressor(
            None if dictionary is None else _dictionary(dictionary),
            {zstd.DecompressionParameter.window_log_max: _WINDOW_LOG},
        )
        block = decompressor.decompress(frame, max_length=length + 1)
    except (zstd.ZstdError, ValueError) as error:
        raise codec.WireError(f"a difference cannot be decompressed: {error}") from error
    if len(block) != length or not decompressor.eof or decompressor.unused_data:
        raise codec.WireError(f"a difference does not have the announced {length} bytes")
    return block


def _dictionary(part: codec.Buffer) -> tuple[zstd.ZstdDict, int]:
    return zstd.ZstdDict(bytes(part), is_raw=True).as_prefix


def ordered(numbers: codec.Buffer, width: int) -> npt.NDArray[Any]:
    """Return integers that differ by 1, modulo their range, for neighbouring floats."""
    return bits_of(np.frombuffer(numbers, f"<u{width}"))


def bits_of(integers: npt.NDArray[Any]) -> npt.NDArray[Any]:
    """Undo `ordered`. Both invert the other bits where the sign bit is set."""
    bits = _signs(integers)
    bits >>= 1
    np.bitwise_xor(bits, integers, out=bits)
    return bits


def _signs(integers: npt.NDArray[Any]) -> npt.NDArray[Any]:
    """Return all ones where the highest bit is set, and zero elsewhere."""
    signed: npt.NDArray[Any] = integers.view(f"<i{integers.itemsize}") >> (8 * integers.itemsize - 1)
    return signed.view(integers.dtype)
