"""Reads a journal without changing it.

`read` copies the index and reads the copy. So it takes no lock, creates no file, and works on a read-only
volume and while an aggregator is running.

SQLite's newest writes are in a separate log (-wal) until they are moved into the index. Both files are
copied. Unless the log has restarted meanwhile, it contains every page that changed in the index, so the
copies are consistent.
"""

from __future__ import annotations

import contextlib
import dataclasses
import json
import shutil
import sqlite3
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path

import pydantic

from coordinator.aggregator.journal import entries, schema, segments
from federation.system import strict_paths

ATTEMPTS = 20
"""How many copies are tried. SQLite's log restarts every few megabytes, and a copy must not span that."""

_WAL_HEADER_BYTES = 32
_DAMAGE_CODES = (sqlite3.SQLITE_CORRUPT, sqlite3.SQLITE_NOTADB, sqlite3.SQLITE_ERROR, sqlite3.SQLITE_TOOBIG)
"""SQLite's other errors mean that a file cannot be read now."""

# A damaged row may have values of any type.
_ROWS = """
select number, cast(ifnull(line, '') as text), cast(ifnull(attachment, '') as blob), checksum
from entries order by number
"""


class JournalUnreadableError(Exception):
    """There is no journal, or it cannot be read at all. The message is part of a sentence."""


@dataclasses.dataclass(frozen=True, slots=True)
class Line:
    """One entry of the index.

    entry: None if it is damaged, or of a kind that this version does not know.
    kind: the kind that it claims to be.
    is_intact: whether its checksum is correct.
    size_bytes: of the entry with its attachment.
    """

    number: int
    entry: entries.Any | None
    kind: str
    is_intact: bool
    size_bytes: int

    @property
    def arrays(self) -> tuple[entries.StoredArray, ...]:
        """The entry's arrays in segments."""
        return () if self.entry is None else entries.stored_in(self.entry)


@dataclasses.dataclass(frozen=True, slots=True)
class Contents:
    """The content of a journal. broken: what is wrong with the structure of the index, if anything."""

    directory: Path
    facts: Mapping[str, str]
    lines: Sequence[Line]
    committed: int
    """See schema.COMMITTED."""
    index_bytes: int
    segments: Mapping[int, int]
    """The size in bytes of each file with arrays, by number."""
    broken: str

    def missing_segments(self) -> list[int]:
        return sorted({array.segment for line in self.lines for array in line.arrays} - self.segments.keys())


def read(directory: Path) -> Contents:
    """Read a journal that another process may be writing. Raises: JournalUnreadableError."""
    index = directory / schema.INDEX
    try:
        with tempfile.TemporaryDirectory(prefix="hanse-journal-") as temporary:
            committed = _committed(directory)  # read it first, because a writer increases it
            copy = Path(temporary) / schema.INDEX
            _copy(index, copy)
            journal = _contents(directory, copy, committed)
    except FileNotFoundError as error:
        raise JournalUnreadableError(f"{error.filename or directory}: there is no journal") from error
    except OSError as error:
        raise JournalUnreadableError(f"{error.filename or directory}: {error.strerror or error}") from error
    except sqlite3.Error as error:
        raise JournalUnreadableError(f"{index}: {error}") from error
    if not journal.facts and not journal.lines:
        raise JournalUnreadableError(f"{index}: {journal.broken or 'it is empty'}")
    return journal


def read_locked(directory: Path) -> Contents:
    """Read a journal without a writer in place. It may be empty. Raises: OSError, sqlite3.Error."""
    return _contents(directory, directory / schema.INDEX, _committed(directory))


def _committed(directory: Path) -> int:
    if not strict_paths.is_file(directory / schema.COMMITTED):  # older releases do not write it
        return 0
    with (directory / schema.COMMITTED).open("rb") as file:
        return int.from_bytes(file.read(8))


def _copy(index: Path, to: Path) -> None:
    log, log_copy = _log_of(index), _log_of(to)
    for _ in range(ATTEMPTS):
        before = _epoch(index, log)
        shutil.copyfile(index, to)
        log_copy.unlink(missing_ok=True)
        with contextlib.suppress(FileNotFoundError):
            shutil.copyfile(log, log_copy)
        if _epoch(index, log) == before:
            return
    raise JournalUnreadableError(f"{index}: it is written to faster than it can be read; try again")


def _log_of(index: Path) -> Path:
    return index.with_name(f"{index.name}-wal")


def _epoch(index: Path, log: Path) -> object:
    """Return the log's header, which changes when the log restarts. Without a log, return the state of the
    index.
    """
    with contextlib.suppress(FileNotFoundError), log.open("rb") as file:
        if header := file.read(_WAL_HEADER_BYTES):
            return header
    stat = index.stat()
    return stat.st_ino, stat.st_size, stat.st_mtime_ns


def _contents(directory: Path, index: Path, committed: int) -> Contents:
    facts: dict[str, str] = {}
    lines: list[Line] = []
    try:
        broken = _read_index(index, facts, lines) if _size(index) else ""
    except UnicodeDecodeError:  # SQLite's message quotes the file
        broken = "its tables cannot be read"
    except sqlite3.Error as error:
        if getattr(error, "sqlite_errorcode", 0) & 0xFF not in _DAMAGE_CODES:
            raise
        broken = str(error)
    facts.pop(schema.NOISE_SECRET, None)
    segment_bytes = {
        number: _size(path)
        for path in (directory / schema.ARRAYS).glob("*")
        if (number := segments.number_of(path)) is not None and path.is_file()
    }
    index_bytes = _size(index) + _size(_log_of(index))
    return Contents(directory, facts, lines, committed, index_bytes, segment_bytes, broken)


def _read_index(index: Path, facts: dict[str, str], lines: list[Line]) -> str:
    """Fill `facts` and `lines` as far as possible. Return what is wrong with the file's structure."""
    # A connection that may write deletes the log when it closes, also the pages behind a damaged one. Only
    # such a connection can roll back the interrupted creation of an index.
    mode = "rw" if index.with_name(f"{index.name}-journal").exists() else "ro"
    with contextlib.closing(
        sqlite3.connect(f"{index.absolute().as_uri()}?mode={mode}", uri=True)
    ) as connection:
        connection.text_factory = lambda data: data.decode(errors="replace")
        definitions = connection.execute("select lower(sql) from sqlite_master where sql not null").fetchall()
        if definitions:
            # SQLite executes what a file defines: a view may never end, and a trigger may change data.
            if {statement for (statement,) in definitions} != set(schema.TABLES):
                return "it has other tables than a journal"
            for name, value in connection.execute("select name, value from facts order by name"):
                facts[str(name)] = str(value)
            lines.extend(_line(*row) for row in connection.execute(_ROWS))
        (verdict,) = connection.execute("pragma integrity_check(1)").fetchone()
    return "" if verdict == "ok" else str(verdict).splitlines()[-1]


def _line(number: int, line: str, attachment: bytes, checksum: object) -> Line:
    is_intact = entries.checksum(line, attachment) == checksum
    kind, entry = "", None
    if is_intact:
        try:
            entry = entries.read(line)
            kind = entry.entry
        except pydantic.ValidationError:
            with contextlib.suppress(ValueError, RecursionError, LookupError, TypeError):
                kind = str(json.loads(line)["entry"])
    return Line(number, entry, kind, is_intact, len(line.encode()) + len(attachment))


def _size(file: Path) -> int:
    try:
        return file.stat().st_size
    except FileNotFoundError:
        return 0
