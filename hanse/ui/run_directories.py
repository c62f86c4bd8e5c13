"""Follows simulations by the files in their result directories. Their processes may be of another command."""

from __future__ import annotations

import asyncio
import dataclasses
import json
import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from federation.models import round_history
from federation.models.runs import Record
from hanse.display import log_lines
from hanse.results import earlier_runs, live_status, outcomes, records, run_notes
from hanse.ui import round_table, source, trainings

POLL_SECONDS: Final = 0.2
"""How often the files of running simulations are checked."""

POLLS_PER_SCAN: Final = 5
"""Finished simulations and the list of directories are checked at each fifth poll."""

CHUNK_BYTES: Final = 1 << 17
"""How much of a history is read at once, in about ten milliseconds. A long one appears piece by piece."""

TAIL_BYTES: Final = 1 << 17

_FILES: Final = (live_status.FILE, outcomes.REPORT_FILE, outcomes.MODEL_FILE, run_notes.FILE)


class Runs:
    """The simulations in a directory, and some that the user has named."""

    def __init__(self, parent: Path, named: Sequence[Path] = ()) -> None:
        self._parent = parent
        self._named = tuple(named)
        self._runs: dict[str, _Run] = {}
        self._unreadable: Sequence[str] = ()
        self._polls = 0
        self.changes = 0

    async def follow(self) -> None:
        while True:
            await self.poll()
            await asyncio.sleep(POLL_SECONDS)

    async def poll(self) -> None:
        everything = self._polls % POLLS_PER_SCAN == 0
        self._polls += 1
        if everything:
            self._find()
        for run in list(self._runs.values()):
            if everything or not run.is_over:
                self.changes += await run.refresh()
                await asyncio.sleep(0)

    def _find(self) -> None:
        listing = earlier_runs.below(self._parent)
        self.changes += listing.skipped != self._unreadable
        self._unreadable = listing.skipped
        listed = sorted(filter(earlier_runs.is_run, listing.directories))
        directories = {key_of(path): path for path in (*listed, *self._named)}
        for key in self._runs.keys() - directories.keys():
            del self._runs[key]
            self.changes += 1
        for key, path in directories.items():
            if key not in self._runs:
                self._runs[key] = _Run(key, path)

    def all_trainings(self) -> Sequence[trainings.Entry]:
        return [run.training for run in self._runs.values() if run.training is not None]

    def training(self, key: str) -> trainings.Entry | None:
        return self._runs[key].training if key in self._runs else None

    def directory(self, key: str) -> Path | None:
        return self._runs[key].directory if key in self._runs else None

    def services(self) -> source.Services:
        """Return nothing: `hanse serve` answers with the model of a simulation, without a ModelService."""
        return source.Services()

    def groups(self) -> Sequence[source.Group]:
        """Return the clusters of the running simulations; if there is none, those of the last one."""
        with_clusters = [training for training in self.all_trainings() if training.clusters]
        running = [training for training in with_clusters if not training.record.is_over]
        last = sorted(with_clusters, key=lambda training: str(trainings.summary(training)["createdAt"]))[-1:]
        return [
            source.Group(
                f"simulation {training.place}",
                tuple(
                    trainings.cluster(cluster, [training.record.training]) for cluster in training.clusters
                ),
                is_live=bool(running),
            )
            for training in running or last
        ]

    def note(self) -> str:
        reasons = [*self._unreadable, *(run.fault for run in self._runs.values() if run.fault)]
        return f"Simulations are {earlier_runs.about_skipped(reasons)}." if reasons else ""

    async def table(self, key: str) -> round_table.RoundTable:
        run = self._run(key)
        if run.table is None:
            run.table = round_table.RoundTable()
            await run.read_history(with_rounds=False)
        return run.table

    async def log(self, key: str, process: str, lines: int) -> list[str]:
        run = self._run(key)
        if run.training is None or process not in run.training.processes:
            raise source.Unavailable(f"{process} has not written a log")
        text = await asyncio.to_thread(_tail, run.directory / outcomes.LOGS / f"{process}.log")
        return [part for line in text[-lines:] for part in log_lines.readable(line).splitlines()]

    async def file(self, key: str, name: str) -> Path:
        path = self._run(key).directory / name
        if not path.is_file():
            raise source.Unavailable(f"{path} does not exist; the simulation stores it at its end")
        return path

    async def results(self, key: str) -> Path:
        return self._run(key).directory

    async def annotate(self, key: str, fields: Mapping[str, Any]) -> None:
        directory = self._run(key).directory
        await asyncio.to_thread(
            run_notes.change, directory, lambda notes: dataclasses.replace(notes, **fields)
        )
        self._polls = 0  # the next poll reads finished runs too

    def _run(self, key: str) -> _Run:
        if key not in self._runs:
            raise source.Unavailable("this run was removed")
        return self._runs[key]


def key_of(directory: Path) -> str:
    return f"run:{earlier_runs.shown(directory.resolve())}"


class _Run:
    """One result directory, as far as it was read."""

    def __init__(self, key: str, directory: Path) -> None:
        self.key = key
        self.directory = directory
        self.training: trainings.Entry | None = None
        self.table: round_table.RoundTable | None = None
        self.is_over = False
        self.fault = ""
        """Why the run is not shown; empty if it is."""
        self._fingerprint: object = None
        self._polls = 0
        self._read_bytes = 0
        self._file_number = 0
        self._metrics: list[Mapping[str, Any]] = []

    async def refresh(self) -> bool:
        """Read what is new. Return whether the state has changed. A fault hides only this run."""
        try:
            has_changed = self._read_state()
            await self.read_history()
        except OSError as error:
            self._fingerprint = None  # permissions change without a change of the files
            return self._hide(f"{_short(self.directory)}: {error.strerror}")
        except earlier_runs.MALFORMED:
            return self._hide(f"{_short(self.directory)} has damaged result files")
        return has_changed

    def _hide(self, fault: str) -> bool:
        is_new = fault != self.fault
        self.training, self.table, self.fault, self._read_bytes = None, None, fault, 0
        return is_new

    def _read_state(self) -> bool:
        """Read the state again if a file has changed. Return whether one has."""
        files = [_stat(self.directory / name) for name in _FILES]
        runs = files[1] is None and outcomes.is_running(self.directory)
        fingerprint = (files, runs, *((_stat(self.directory / outcomes.LOGS),) if runs else ()))
        if fingerprint == self._fingerprint:
            return False
        self._polls += 1
        self._fingerprint = fingerprint
        record = records.read(self.directory)
        report = dict(record.report)
        if report and record.divergence:
            report["divergence"] = record.divergence.stored()
        metrics = report.pop("metrics", None) or []
        if metrics:  # the list holds all runs, and ranks them by one round
            report["metrics"] = [entry for entry in metrics if entry["round"] == record.measured_round]
        if not (self.directory / round_history.FILE).exists():  # as in runs of older releases
            self._metrics = metrics
        self.is_over = not runs
        self.training = self._described(dataclasses.replace(record, report=report, has_exited=not runs))
        # The list has the rows of all runs. A row that cannot be sent has to fail here.
        json.dumps(trainings.row(self.training), allow_nan=False)
        self.fault = ""
        return True

    def _described(self, record: Record) -> trainings.Entry:
        model = self.directory / outcomes.MODEL_FILE
        logs = (self.directory / outcomes.LOGS).glob("*.log")
        return trainings.Entry(
            self.key,
            record,
            version=str(self._polls),
            place=_short(self.directory),
            model=earlier_runs.shown(model.resolve()) if model.is_file() else "",
            processes=tuple(sorted(log.stem for log in logs)),
            clusters=tuple(live_status.read(self.directory).get("clusters") or ()),
        )

    async def read_history(self, *, with_rounds: bool = True) -> None:
        """Read the rounds that were added, if a page shows them.

        with_rounds: continue to the end of the file. Otherwise only a first piece is read.
        """
        if self.table is None:
            return
        path = self.directory / round_history.FILE
        stat = _stat(path) or _Stat(0, 0, 0)
        if stat.number != self._file_number or stat.size < self._read_bytes:
            self._file_number, self._read_bytes = stat.number, 0
        while self._read_bytes < stat.size:
            lines = _lines(path, self._read_bytes)
            if not lines:
                break  # the last line is not complete yet
            self._read_bytes += len(lines)
            self.table.share = self._read_bytes / stat.size
            for line in lines.decode(errors="replace").splitlines():
                self.table.take(line)
            if not with_rounds:
                return
            await asyncio.sleep(0)
        of_status = self.training.record.training.metric_entries if self.training else ()
        self.table.take_metrics(self._metrics or of_status)


@dataclasses.dataclass(frozen=True)
class _Stat:
    number: int
    size: int
    changed: int


def _stat(path: Path) -> _Stat | None:
    try:
        stat = path.stat()
    except OSError:
        return None
    return _Stat(stat.st_ino, stat.st_size, stat.st_mtime_ns)


def _lines(path: Path, start: int) -> bytes:
    """Return complete lines from a place in a file: a chunk of them, or one that is longer."""
    with path.open("rb") as stream:
        stream.seek(start)
        chunk = stream.read(CHUNK_BYTES)
        if not chunk.endswith(b"\n") and len(chunk) == CHUNK_BYTES:
            chunk += stream.readline()
    return chunk[: chunk.rfind(b"\n") + 1]


def _tail(path: Path) -> list[str]:
    """Return the last lines of a log that may be large."""
    with path.open("rb") as stream:
        size = stream.seek(0, os.SEEK_END)
        stream.seek(max(size - TAIL_BYTES, 0))
        lines = stream.read().decode(errors="replace").splitlines()
    return lines[1:] if size > TAIL_BYTES else lines


def _short(directory: Path) -> str:
    """Return a directory as the user would type it."""
    working_directory = Path.cwd()
    full = directory.resolve()
    return earlier_runs.shown(
        full.relative_to(working_directory) if full.is_relative_to(working_directory) else full
    )
