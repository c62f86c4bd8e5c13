"""Gives columns of a Parquet file the ordered categories that arro3 cannot write.

pandas takes the categories from a column's dictionary page, and their being ordered from the Arrow schema in
the footer. arro3 writes only the values that occur, as they appear, and drops that flag. So `restore` appends
its own pages, and lets the footer point to them. The numbers of fields are those of parquet.thrift in
apache/parquet-format, and of Message.fbs and Schema.fbs in apache/arrow.

pyarrow could write them, but is too large for the image.
"""

from __future__ import annotations

import base64
import os
import struct
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import BinaryIO

import numpy as np

from edge_agent.parts import thrift
from edge_agent.parts.thrift import BINARY, I32, I64, LIST, STRUCT

Column = tuple[Sequence[str], Sequence[str | None]]
"""The categories in their order, and the value of each row."""

_ROW_GROUPS, _KEY_VALUES = 4, 5  # of FileMetaData
_CHUNKS, _ROWS = 1, 3  # of RowGroup
_CHUNK_METADATA, _PATH = 3, 3  # of ColumnChunk and ColumnMetaData
_BYTE_ARRAY = 6
_PLAIN, _RLE, _RLE_DICTIONARY = 0, 3, 8
_DATA_PAGE, _DICTIONARY_PAGE = 0, 2
_BATCH_ROWS = 1024
"""How many rows arro3 reads at once."""


def is_first_batch_whole(path: Path) -> bool:
    """Whether the first rows that arro3 reads are from one row group. Else it makes up their dictionary."""
    with path.open("rb") as file:
        _, groups = _footer(file)[_ROW_GROUPS][1]
    return len(groups) < 2 or groups[0][_ROWS][1] >= _BATCH_ROWS


def restore(path: Path, names: Sequence[str], columns: Mapping[str, Column]) -> None:
    """Change a file of at most one row group, in which these columns are optional dictionaries of texts.

    names: of all its columns.
    """
    with path.open("r+b") as file:
        footer = _footer(file)
        file.truncate()
        for group in footer[_ROW_GROUPS][1][1]:
            for chunk in group[_CHUNKS][1][1]:
                _, (name, *below) = chunk[_CHUNK_METADATA][1][_PATH][1]
                if name.decode() in columns and not below:
                    chunk.clear()  # its statistics and indexes describe arro3's pages
                    chunk.update(_append_chunk(file, name, *columns[name.decode()]))
        for entry in footer[_KEY_VALUES][1][1]:
            if entry[1][1] == b"ARROW:schema":
                entry[2] = BINARY, _with_order(entry[2][1], [names.index(name) for name in columns])
        content = thrift.encode(footer)
        file.write(content + struct.pack("<I", len(content)) + b"PAR1")


def _footer(file: BinaryIO) -> thrift.Struct:
    """Read the footer, and move to its start."""
    file.seek(-8, os.SEEK_END)
    (length,) = struct.unpack("<I", file.read(4))
    start = file.seek(-8 - length, os.SEEK_END)
    footer = thrift.decode(file.read(length))
    file.seek(start)
    return footer


def _append_chunk(
    file: BinaryIO, name: bytes, categories: Sequence[str], values: Sequence[str | None]
) -> thrift.Struct:
    """Write a dictionary page and a data page, without compression. Return their ColumnChunk."""
    code_of = {category: code for code, category in enumerate(categories)}
    codes = [code_of[value] for value in values if value is not None]
    has_value = np.packbits([value is not None for value in values], bitorder="little").tobytes()
    levels = _bit_packed(has_value, 1)
    indexes = bytes([32]) + _bit_packed(np.array(codes + [0] * (-len(codes) % 8), "<u4").tobytes(), 32)
    texts = b"".join(struct.pack("<I", len(text)) + text for text in map(str.encode, categories))
    dictionary_header = {1: (I32, len(categories)), 2: (I32, _PLAIN)}
    data_header = {1: (I32, len(values)), 2: (I32, _RLE_DICTIONARY), 3: (I32, _RLE), 4: (I32, _RLE)}
    dictionary = _page(_DICTIONARY_PAGE, texts, {7: (STRUCT, dictionary_header)})
    data = _page(_DATA_PAGE, struct.pack("<I", len(levels)) + levels + indexes, {5: (STRUCT, data_header)})
    start, size = file.tell(), file.write(dictionary + data)
    metadata: thrift.Struct = {
        1: (I32, _BYTE_ARRAY),
        2: (LIST, (I32, [_PLAIN, _RLE, _RLE_DICTIONARY])),
        _PATH: (LIST, (BINARY, [name])),
        4: (I32, 0),  # the codec
        5: (I64, len(values)),
        6: (I64, size),
        7: (I64, size),
        9: (I64, start + len(dictionary)),
        11: (I64, start),
    }
    return {2: (I64, 0), _CHUNK_METADATA: (STRUCT, metadata)}


def _bit_packed(numbers: bytes, width_bits: int) -> bytes:
    """Return one run of Parquet's hybrid encoding. numbers: whole groups of eight."""
    return thrift.varint(len(numbers) // width_bits << 1 | 1) + numbers


def _page(kind: int, content: bytes, header: thrift.Struct) -> bytes:
    return thrift.encode({1: (I32, kind), 2: (I32, len(content)), 3: (I32, len(content)), **header}) + content


def _with_order(encoded_schema: bytes, places: Sequence[int]) -> bytes:
    """Return the Arrow schema, a FlatBuffer, with a new DictionaryEncoding for each of these columns."""
    marker_and_length, buffer = 8, bytearray(base64.b64decode(encoded_schema))
    del buffer[:marker_and_length]

    def number(layout: str, at: int) -> int:
        return int(struct.unpack_from(layout, buffer, at)[0])

    def target(pointer: int) -> int:
        return pointer + number("<I", pointer)

    def slot(table: int, index: int) -> int:
        """Return where a table has a field; the table's own place if it has the default."""
        vtable = table - number("<i", table)
        return table + (number("<H", vtable + 4 + 2 * index) if 4 + 2 * index < number("<H", vtable) else 0)

    fields = target(slot(target(slot(target(0), 2)), 1))  # Message.header, Schema.fields
    for place in places:
        pointer = slot(target(fields + 4 + 4 * place), 4)  # Field.dictionary
        id_at = slot(target(pointer), 0)
        dictionary_id = 0 if id_at == target(pointer) else number("<q", id_at)
        buffer += bytes(-len(buffer) % 8)
        struct.pack_into("<I", buffer, pointer, len(buffer) + 16 - pointer)
        buffer += struct.pack("<5H6x", 10, 24, 8, 4, 16)  # the vtable of id, indexType and isOrdered
        buffer += struct.pack("<iIq?7x", 16, 28, dictionary_id, True)
        buffer += struct.pack("<4H", 8, 12, 4, 8)  # the vtable of Int: bitWidth and is_signed
        buffer += struct.pack("<ii?7x", 8, 32, True)
    return base64.b64encode(struct.pack("<iI", -1, len(buffer)) + buffer)
