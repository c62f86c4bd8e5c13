"""Records how far `hanse predict` has come with a folder, so that the same command continues after a crash.

The journal is a hidden file of JSON lines among the results, and is removed when all cases are done. Its
first line identifies the model and the folder of cases. Each further line replaces the entry of one case.
"""

from __future__ import annotations

import contextlib
import dataclasses
import fcntl
import hashlib
import json
import os
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, BinaryIO, Final

from federation.apps import bundle, errors
from federation.system import operating_system
from hanse.common import row_copies
from hanse.common.session.errors import Refused

FILE: Final = ".unfinished.jsonl"
TABLE: Final = "predictions.csv"

Row = dict[str, object]


@dataclasses.dataclass(frozen=True)
class Entry:
    """What is known of one case.

    Attributes:
        stamp: Changes with the case's file.
        row: Its row in the table; None if it has to be predicted again.
        results: The files that this run may have written for it, and thus may replace.
    """

    stamp: str = ""
    row: Row | None = None
    results: list[str] = dataclasses.field(default_factory=list)


def identify_model(card: Mapping[str, Any], app: Path | None, edge: str) -> str:
    """Return a digest of all that decides a model's answers. app: if it replaces the stored one."""
    code = str(app and app.resolve())
    with contextlib.suppress(errors.AppError):  # an app can answer although it is too large to be packed
        code = bundle.pack(app).digest if app else ""
    return hashlib.sha256(json.dumps([card, code, edge], sort_keys=True).encode()).hexdigest()


class Journal:
    """The journal in a folder of results. Raises: Refused if another run has results there, OSError."""

    _stream: BinaryIO

    def __init__(self, to: Path, version: str, source: Path) -> None:
        self._path = to / FILE
        self._header = json.dumps({"model": version, "cases": str(source.resolve())}).encode()
        self.entries: dict[str, Entry] = {}
        content = self._path.read_bytes() if self._path.exists() else b""
        header, *lines = content.split(b"\n")
        for line in lines:
            with contextlib.suppress(ValueError, TypeError):  # a full disk or a power failure has cut it
                name, fields = json.loads(line)
                self.entries[name] = Entry(**fields)
        if lines and header != self._header:
            if kept := next((file for file in self.list_results() if os.path.lexists(to / file)), None):
                raise Refused(
                    f"{to} has an unfinished run of another model or for other cases, whose results are not "
                    f"replaced; remove them all, such as {to / kept}, repeat that run's command to finish "
                    "it, or choose another folder"
                )
            self.entries.clear()

    def list_results(self) -> list[Path]:
        """Return the files that the recorded run may have written, by their paths within the folder."""
        files = [Path(file) for entry in self.entries.values() for file in entry.results]
        return [Path(TABLE), *files] if self.entries else []

    @contextlib.contextmanager
    def opened(self) -> Iterator[None]:
        """Allow records within a block, and remove the journal if it succeeds. Raises: Refused, OSError."""
        self._path.touch(row_copies.FILE_MODE)
        with self._path.open("ab") as self._stream:
            try:
                fcntl.flock(self._stream, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                raise Refused(
                    f"another command is writing to {self._path.parent}; wait for its end"
                ) from None
            except OSError:
                pass  # a file system without locks
            if not self.entries:
                self._stream.truncate(0)
                self._stream.write(self._header)
            yield
            self._path.unlink()

    def list_finished(self, cases: Mapping[Path, Path]) -> dict[str, Row]:
        """Return the rows that still hold: the case has not changed, and its results are there."""
        rows = {}
        for name, entry in self.entries.items():
            path = cases.get(Path(name))
            if entry.row is None or (path is not None and _read_stamp(path) != entry.stamp):
                continue
            if entry.row["error"] or all((self._path.parent / file).exists() for file in entry.results):
                rows[name] = entry.row
        return rows

    @contextlib.contextmanager
    def attempt(self, name: str, path: Path, crash: str) -> Iterator[None]:
        """Leave the error `crash` for a case if the process dies within the block. Ctrl-C leaves none."""
        self.record(name, stamp=_read_stamp(path), row={"file": name, "warning": "", "error": crash})
        try:
            yield
        except BaseException:
            self.record(name, row=None)
            raise

    def add_result(self, name: str, result: Path) -> None:
        """Announce a file before it is written. The predictor has returned, so it has not crashed."""
        self.record(name, row=None, results=[*self.entries[name].results, result.as_posix()])
        operating_system.sync(self._stream.fileno())

    def record(self, name: str, **changes: Any) -> None:
        self.entries[name] = entry = dataclasses.replace(self.entries.get(name, Entry()), **changes)
        self._stream.write(b"\n" + json.dumps([name, vars(entry)], default=str).encode())
        self._stream.flush()


def _read_stamp(path: Path) -> str:
    try:
        status = path.stat()
    except OSError:  # the prediction reports it
        return ""
    return f"{status.st_size} {status.st_mtime_ns}"
