"""Follows simulations by the files in their result directories. Their processes may be of another command."""

from __future__ import annotations

import asyncio
import dataclasses
import itertools
import json
import os
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from coordinator.models.runs import Record
from coordinator.models.training_view import Training
from federation.api.statuses import cluster_reasons
from federation.api.statuses.reasons import TrainingPhase
from federation.models import round_history
from hanse.common.display import log_lines
from hanse.common.session import suggestions
from hanse.results import earlier_runs, live_status, outcomes, records, resume_advice, run_notes
from hanse.simulation.local import checkpoints
from hanse.ui import failure_cards, round_table, source, trainings

POLL_SECONDS: Final = 0.2
"""How often the files of running simulations are checked."""

POLLS_PER_SCAN: Final = 5
"""Finished simulations and the list of directories are checked at each fifth poll."""

DIRECTORIES_PER_POLL: Final = 50
"""With many runs, scans become rarer so that they average this many. A new or removed run starts one."""

INSPECTED_PER_SCAN: Final = 10
"""Hanse replaces the files of a finished run, which changes its directory, so a scan checks only directories.
To notice an editor or `chmod` too, it also checks the files of this many runs in turn.
"""

CHUNK_BYTES: Final = 1 << 17
"""How much of a history is read at once, in about ten milliseconds. A long one appears piece by piece."""

TAIL_BYTES: Final = 1 << 17

_FILES: Final = (live_status.FILE, outcomes.REPORT_FILE, outcomes.MODEL_FILE, run_notes.FILE)
_STARTING: Final = (TrainingPhase.PENDING, TrainingPhase.SUSPENDED, TrainingPhase.PREPARING)
"""A resumed simulation is suspended until its edges are back."""


class Runs:
    """The simulations in a directory, and some that the user has named."""

    def __init__(self, parent: Path, named: Sequence[Path] = ()) -> None:
        self._parent = parent
        self._named = {key_of(path): str(path) for path in named}
        self._runs: dict[str, _Run] = {}
        self._directories: dict[str, _Directory] = {}
        """By path: each directory in `parent`, as it was last inspected."""
        self._unreadable_parent = ""
        self._active: list[_Run] = []
        """The runs that each poll checks: those that have not ended, or that a page has opened."""
        self._polls = 0
        self._turn = 0
        self._scanned_parent: _Stat | None = None
        self._next_scan = 0
        self.changes = 0

    async def follow(self) -> None:
        while True:
            await self.poll()
            await asyncio.sleep(POLL_SECONDS)

    async def poll(self) -> None:
        includes_finished = self._polls % POLLS_PER_SCAN == 0
        self._polls += 1
        is_scan = includes_finished and self._is_scan_due()
        active = [run for run in self._active if includes_finished or not run.is_over]
        for run in self._scan() if is_scan else active:
            self.changes += await run.refresh()
            await asyncio.sleep(0)
        if is_scan:
            self._active = [run for run in self._runs.values() if not run.is_over or run.table is not None]

    def _is_scan_due(self) -> bool:
        parent = _stat(self._parent)
        if parent == self._scanned_parent and self._polls < self._next_scan:
            return False
        self._scanned_parent = parent
        self._next_scan = self._polls + len(self._directories) // DIRECTORIES_PER_POLL
        return True

    def _scan(self) -> list[_Run]:
        """Find new and removed runs. Return the runs whose files may have changed."""
        versions, reason = earlier_runs.list_versions(self._parent)
        self._turn = (self._turn + INSPECTED_PER_SCAN) % max(len(versions), 1)
        in_turn = set(
            itertools.islice(itertools.cycle(versions), self._turn, self._turn + INSPECTED_PER_SCAN)
        )
        earlier = self._directories
        inspected = {
            path: _inspect(Path(path), version)
            for path, version in versions.items()
            if path in in_turn or path not in earlier or earlier[path].version != version
        }
        is_same = len(versions) == len(earlier) and all(
            directory == earlier.get(path) for path, directory in inspected.items()
        )
        if not is_same or reason != self._unreadable_parent or self._polls == 1:
            self._directories = {path: inspected.get(path) or earlier[path] for path in sorted(versions)}
            self._unreadable_parent = reason
            self._update_runs()
        keys = [
            *(run.key for run in self._active),
            *(directory.key for directory in inspected.values()),
            *self._named,
        ]
        return [self._runs[key] for key in dict.fromkeys(keys) if key in self._runs]

    def _update_runs(self) -> None:
        paths = {directory.key: path for path, directory in self._directories.items() if directory.key}
        self._runs = {
            key: self._runs.get(key) or _Run(key, Path(path)) for key, path in (paths | self._named).items()
        }
        self.changes += 1

    def all_trainings(self) -> Sequence[trainings.Entry]:
        return [run.training for run in self._runs.values() if run.training is not None]

    def training(self, key: str) -> trainings.Entry | None:
        return self._runs[key].describe_fully() if key in self._runs else None

    def directory(self, key: str) -> Path | None:
        return self._runs[key].directory if key in self._runs else None

    def services(self) -> source.Services:
        """Return nothing: `hanse serve` answers with the model of a simulation, without a ModelService."""
        return source.Services()

    def groups(self) -> Sequence[source.Group]:
        """Return the clusters of the running simulations; if there is none, those of the last one."""
        shown = [(run.training.record, run) for run in self._runs.values() if run.training is not None]
        shown.sort(key=lambda pair: pair[0].training.created_at or "")
        running = list(_with_clusters(run for record, run in shown if not record.is_over))
        last = list(itertools.islice(_with_clusters(run for _, run in reversed(shown)), 1))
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
        unreadable = (directory.why_unreadable for directory in self._directories.values())
        faults = (run.fault for run in self._runs.values())
        reasons = list(filter(None, (self._unreadable_parent, *unreadable, *faults)))
        return f"Simulations are {earlier_runs.about_skipped(reasons)}." if reasons else ""

    async def table(self, key: str) -> round_table.RoundTable:
        run = self._run(key)
        if run.table is None:
            run.table = round_table.RoundTable()
            self._active.append(run)
            await run.read_history(with_rounds=False)
        return run.table

    async def log(self, key: str, process: str, lines: int) -> list[str]:
        run = self._run(key)
        if (training := run.describe_fully()) is None or process not in training.processes:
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
        run = self._run(key)
        await asyncio.to_thread(
            run_notes.change, run.directory, lambda notes: dataclasses.replace(notes, **fields)
        )
        self.changes += await run.refresh()

    def _run(self, key: str) -> _Run:
        if key not in self._runs:
            raise source.Unavailable("this run was removed")
        return self._runs[key]


def key_of(directory: Path) -> str:
    return f"run:{earlier_runs.shown(directory.resolve())}"


def suggest_resume(directory: Path) -> str:
    """Return the command that continues an unfinished run; empty if the run has no checkpoint."""
    if checkpoints.of_run(directory) is None:
        return ""
    return resume_advice.suggest_command(directory, str(directory.resolve()))


@dataclasses.dataclass(frozen=True)
class _Directory:
    """version: see `earlier_runs.list_versions`. key: empty unless it is a run that the user may read."""

    version: int
    key: str
    why_unreadable: str


def _inspect(path: Path, version: int) -> _Directory:
    reason = earlier_runs.why_unreadable(path)
    return _Directory(version, key_of(path) if not reason and earlier_runs.is_run(path) else "", reason)


def _with_clusters(runs: Iterable[_Run]) -> Iterator[trainings.Entry]:
    return (training for run in runs if (training := run.describe_fully()) and training.clusters)


class _Run:
    """One result directory, as far as it was read."""

    def __init__(self, key: str, directory: Path) -> None:
        self.key = key
        self.directory = directory
        self.training: trainings.Entry | None = None
        """As much as the list needs."""
        self.table: round_table.RoundTable | None = None
        self.is_over = False
        self.fault = ""
        """Why the run is not shown; empty if it is."""
        self._full_training: trainings.Entry | None = None
        self._resolved = directory.resolve()
        self._fingerprint: object = None
        self._final_status: _Stat | None = None
        """The status with which the run has ended. It is outdated once the run resumes."""
        self._polls = 0
        self._read_bytes = 0
        self._file_number = 0
        self._metrics: Sequence[Mapping[str, Any]] = []

    async def refresh(self) -> bool:
        """Read what is new. Return whether the state has changed. A fault hides only this run."""
        try:
            has_changed = self._read_state()
            await self.read_history()
        except OSError as error:
            self._fingerprint = None  # permissions change without a change of the files
            return self._hide(f"{_short(self._resolved)}: {error.strerror}")
        except earlier_runs.MALFORMED:
            return self._hide(f"{_short(self._resolved)} has damaged result files")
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
        if not (self.directory / round_history.FILE).exists():  # as in runs of older releases
            self._metrics = record.report.metrics
        self.is_over = not runs
        if self.is_over:
            self._final_status = files[0]
        elif files[0] is not None and files[0] == self._final_status:
            record = dataclasses.replace(
                record, training=Training({**record.training.resource, "status": {}})
            )
        record = dataclasses.replace(record.with_one_round(), has_exited=not runs)
        has_model = files[2] is not None and self.is_over  # a resumed run still has that of its earlier part
        self.training, self._full_training = self._describe(record, has_model=has_model), None
        # The list has the rows of all runs. What cannot be sent has to fail here.
        json.dumps([self.training.row, record.totals], allow_nan=False)
        self.fault = ""
        return True

    def _describe(self, record: Record, *, has_model: bool) -> trainings.Entry:
        is_completed = record.state == TrainingPhase.COMPLETED
        is_starting = not record.has_exited and record.state in _STARTING and not record.training.started_at
        history = _stat(self.directory / round_history.FILE)
        return trainings.Entry(
            self.key,
            record,
            version=str(self._polls),
            place=_short(self._resolved),
            model=earlier_runs.shown(self._resolved / outcomes.MODEL_FILE) if has_model else "",
            failed_earlier=_find_failed_clusters(self.directory) if is_completed else (),
            is_resuming=is_starting and history is not None and history.size > 0,
        )

    def describe_fully(self) -> trainings.Entry | None:
        """Return the training with its logs and clusters, which are read only when a page needs them."""
        if self.training is None:
            return None
        if self._full_training is None:
            logs = (self.directory / outcomes.LOGS).glob("*.log")
            clusters = live_status.read(self.directory).get("clusters")
            self._full_training = dataclasses.replace(
                self.training,
                processes=tuple(sorted(log.stem for log in logs)),
                clusters=tuple(clusters) if isinstance(clusters, list) else (),
            )
        return self._full_training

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


def _find_failed_clusters(directory: Path) -> tuple[str, ...]:
    """Return the clusters with a failed reply in a run's history. Most have none, and are not parsed."""
    try:
        content = (directory / round_history.FILE).read_bytes()
    except FileNotFoundError:
        return ()
    if not any(outcome.encode() in content for outcome in cluster_reasons.UNUSABLE_REPLIES):
        return ()
    history = round_history.read(content.decode(errors="replace").split("\n"))
    missed = (reply for record in history for reply in failure_cards.list_missed(record))
    return tuple({reply.cluster for reply in missed if reply.outcome in cluster_reasons.UNUSABLE_REPLIES})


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


def _short(resolved: Path) -> str:
    """Return a directory as the user would type it."""
    return earlier_runs.shown(suggestions.shorten(resolved))
