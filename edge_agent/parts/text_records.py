"""Splits a text file into records, and a record into cells. No record changes how another one is read.

A record ends with the first line after which its quotes are closed. Its bytes are kept even if they are not
UTF-8, so one such record affects no other.
"""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import gzip
import io
import re
import zlib
from collections.abc import Iterator
from pathlib import Path
from typing import IO

from edge_agent.parts import persons
from federation.analytics.reader import table_formats

SEPARATORS = ",;\t|"
BLANKS = " "
BYTE_ORDER_MARK = "\ufeff"
MAXIMUM_RECORD_CHARACTERS = 1_000_000

_QUOTED_CELL = re.compile(r'(?<![^,;\t| \ufeff])"(?:[^"]++|"")*+"(?![^,;\t| \r\n])')
_ARCHIVE_MARKS = (b"PK\x03\x04", b"\xd0\xcf\x11\xe0", b"PAR1\x15")


@dataclasses.dataclass(frozen=True, slots=True)
class Record:
    """Holds one row of a text table, which can span lines.

    line: the number of its last line. text: with its line break, if it has one.
    """

    line: int
    text: str

    @property
    def is_utf8(self) -> bool:
        return not table_formats.has_bad_bytes(self.text)

    def cells(self, separator: str) -> list[str]:
        """Return the values, without quotes and outer blanks. Unless `is_utf8`, they serve only as keys."""
        cells = self._split(separator)
        return [cell.strip() for cell in (cells if self.text.isascii() else map(_spell_as_stored, cells))]

    def _split(self, separator: str) -> list[str]:
        text = self.text.removeprefix(BYTE_ORDER_MARK)
        if '"' not in text:
            return text.split(None if separator == BLANKS else separator)
        # The csv module refuses cells of more than 128 KiB, and its limit is global.
        text = text.strip() if separator == BLANKS else text.rstrip("\r\n")
        cells = _cell_pattern(separator).findall(separator + text)
        return [quoted.replace('""', '"') + unquoted for quoted, unquoted in cells]


@dataclasses.dataclass(frozen=True, slots=True)
class TextFile:
    """Describes a file that can be split into records.

    title: its name in messages.
    """

    path: Path
    title: str

    def place(self, line: int) -> str:
        return f"{self.title}, line {line}"

    def records(self) -> Iterator[Record]:
        """Yield all records, also empty ones. Raises: persons.NotDivisible, OSError."""
        text, first_line, is_open = "", 1, False
        with _binary(self.path, self.title) as binary, self._as_text(binary) as stream:
            lines = iter(lambda: stream.readline(MAXIMUM_RECORD_CHARACTERS + 1), "")
            for number, line in enumerate(lines, start=1):
                text += line
                is_open ^= line.count('"') % 2 == 1
                if len(text) > MAXIMUM_RECORD_CHARACTERS:
                    raise persons.NotDivisible(
                        f"{self.place(first_line)}: the record has more than {MAXIMUM_RECORD_CHARACTERS:,} "
                        "characters; close its quote, or save the table as Parquet"
                    )
                if is_open:
                    continue
                if number > first_line and '"' in _QUOTED_CELL.sub("", text):
                    break  # stray quotes have joined the rows of several persons
                yield Record(number, text)
                text, first_line = "", number + 1
        if text:
            raise persons.NotDivisible(
                f"{self.place(first_line)}: a quote is not closed, so the end of the record is unknown; put "
                "the cell in quotes, and write each quote within it twice"
            )

    @contextlib.contextmanager
    def writer(self, target: Path) -> Iterator[IO[str]]:
        """Open a file of the same format."""
        with (
            gzip.GzipFile(target, "wb", mtime=0) if _is_packed(target) else target.open("wb") as binary,
            self._as_text(binary) as stream,
        ):
            yield stream

    def _as_text(self, binary: gzip.GzipFile | io.BufferedReader | io.BufferedWriter) -> IO[str]:
        return io.TextIOWrapper(binary, "utf-8", "surrogateescape", newline="")


def text_file(path: Path, title: str) -> TextFile:
    """Refuse a file whose lines cannot be told apart. Raises: persons.NotDivisible, OSError."""
    with _binary(path, title) as binary:
        start = binary.read(8)
    if start.startswith(_ARCHIVE_MARKS):
        raise persons.NotDivisible(
            f"{title} is not text; save it as CSV, or as Parquet with the end .parquet"
        )
    if b"\0" in start:  # as in UTF-16
        raise persons.NotDivisible(f"{title}, line 1: the text is not UTF-8; {table_formats.SAVE_AS_UTF8}")
    return TextFile(path, title)


@contextlib.contextmanager
def _binary(path: Path, title: str) -> Iterator[gzip.GzipFile | io.BufferedReader]:
    try:
        with gzip.GzipFile(path) if _is_packed(path) else path.open("rb") as stream:
            yield stream
    except (EOFError, gzip.BadGzipFile, zlib.error):
        raise persons.NotDivisible(f"{title} is damaged or incomplete; copy it again") from None


def _is_packed(path: Path) -> bool:
    return path.suffix.lower() == ".gz"


def _spell_as_stored(text: str) -> str:
    """Read a cell that is not UTF-8 as Windows-1252. A person's key, and so their part, must never change."""
    try:
        text.encode()
    except UnicodeEncodeError:
        return text.encode(errors="surrogateescape").decode("cp1252", "replace")
    return text


@functools.cache
def _cell_pattern(separator: str) -> re.Pattern[str]:
    mark = re.escape(separator)
    return re.compile(rf'{mark} *(?:"((?:[^"]++|"")*+)")?([^{mark}]*)')
