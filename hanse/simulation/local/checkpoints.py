"""Keeps what an unfinished simulation needs to continue.

    $XDG_STATE_HOME/hanse/simulations/UID/checkpoint.json
                                         /state/    the journal, the gates' state, the clients' state and keys

A checkpoint is not among the results, because people hand results on. It has the updates of single edges and
the randomness that protects them. It has no certificates and no tokens: a resumed run creates new ones.
A resumed run works on a copy, so the checkpoint outlasts a failure of that run.

A directory cannot replace another one in one step. So the earlier checkpoint becomes UID.previous, which
counts for as long as UID is missing.
"""

from __future__ import annotations

import os
import shutil
import uuid
from pathlib import Path
from typing import Any

import pydantic

from federation.runtime import processes
from federation.system import durable
from hanse.results import live_status

_RECORD = "checkpoint.json"
_STATE = "state"
_PREVIOUS, _PARTIAL = ".previous", ".partial"
_JOURNALS = "coordinator/state/aggregators/*/*/work/journal"
_SAVED = (
    _JOURNALS,
    "edges/*/state/clients/*/state",
    "edges/*/state/clients/*/state.key",
    "edges/*/state/gate",
)


class Request(pydantic.BaseModel, frozen=True):
    """The arguments of `hanse simulate` that a resumed run repeats."""

    directory: str
    settings: tuple[str, ...] = ()
    edges: int | None = None
    keep: bool = False
    offline: bool = False
    private: bool = False
    masks: bool = False
    pool: bool | None = None
    clients_per_gpu: int | None = None
    track: str | None = None
    owned_edge: str = ""


class Checkpoint(pydantic.BaseModel, frozen=True):
    """The record of an unfinished run.

    results: where the results were when the run ended.
    inputs: see `fingerprints`.
    first_model: spec.model.from with the file that it meant at the start.
    participants: the edges that had a slot. spare_edges: those above spec.clusters.maximum.
    seconds, phase_seconds, transferred: the sums of all parts of the run, as in `Outcome`.
    retry: the `spec.retry` with which it continues, which rises with each failure.
    temporary_state, janitor_pid: the state directory without --keep, and the process that may delete it.
    """

    uid: uuid.UUID
    request: Request
    results: str
    round: int
    inputs: dict[str, str]
    first_model: dict[str, Any] | None = None
    participants: tuple[str, ...] = ()
    spare_edges: tuple[str, ...] = ()
    seconds: dict[str, float] = {}
    phase_seconds: dict[str, float] = {}
    transferred: dict[str, int] = {}
    retry: int = 0
    temporary_state: Path | None = None
    janitor_pid: int | None = None

    @property
    def directory(self) -> Path:
        return _directory(str(self.uid))

    @property
    def is_orphaned(self) -> bool:
        """Whether the results are gone. They may only have been moved."""
        return not os.path.lexists(self.results)

    def journals(self) -> list[Path]:
        return list((self.directory / _STATE).glob(_JOURNALS))

    def federation(self, results: Path) -> Path:
        """Return the directory with the manifests, which may have moved together with the results."""
        moved = (results / os.path.relpath(self.request.directory, self.results)).resolve()
        return moved if (moved / "edges").is_dir() else Path(self.request.directory)

    def save(self, state: Path, *, keeps_state: bool) -> None:
        """Take the files from the state directory of processes that have ended.

        Raises: OSError; then an earlier checkpoint of the run is unchanged.
        """
        processes.make_private_directory(_home())
        current = _home() / str(self.uid)
        partial, previous = current.with_suffix(_PARTIAL), current.with_suffix(_PREVIOUS)
        processes.remove_tree(partial)
        try:
            (partial / _STATE).mkdir(mode=0o700, parents=True)
            _transfer(state, partial / _STATE, copies=keeps_state)
            processes.write_private_file(partial / _RECORD, self.model_dump_json(indent=1).encode())
            for path in (*partial.rglob("*"), partial):
                if not path.is_symlink() and (path.is_file() or path.is_dir()):
                    durable.sync(path)
            if current.exists():
                processes.remove_tree(previous)
                current.rename(previous)
            partial.rename(current)
            durable.sync(_home())
            processes.remove_tree(previous)
        finally:
            processes.remove_tree(partial)

    def restore(self, state: Path) -> None:
        """Copy the files into a new state directory. Raises: OSError."""
        _transfer(self.directory / _STATE, state, copies=True)

    def remove(self) -> None:
        """Delete its files. The results stay."""
        for suffix in (_PARTIAL, _PREVIOUS, ""):
            processes.remove_tree(_home() / f"{self.uid}{suffix}")


def of_run(results: Path) -> Checkpoint | None:
    """Return the checkpoint of the run with these results; None if it is missing."""
    try:
        uid = uuid.UUID(str(live_status.read(results)["training"]["metadata"]["uid"]))
    except (KeyError, TypeError, ValueError):
        return None
    return _read(_directory(str(uid)))


def listed() -> list[Checkpoint]:
    """Return all checkpoints of this user."""
    uids = sorted({path.stem for path in _home().glob("*")})
    return [
        checkpoint for uid in uids if (checkpoint := _read(_directory(uid))) and str(checkpoint.uid) == uid
    ]


def _directory(uid: str) -> Path:
    current, previous = _home() / uid, _home() / f"{uid}{_PREVIOUS}"
    return previous if os.path.lexists(previous) and not os.path.lexists(current) else current


def state_home() -> Path:
    """Return the directory in which this user's programs keep their state."""
    return Path(os.environ.get("XDG_STATE_HOME") or Path.home() / ".local/state")


def _home() -> Path:
    return state_home() / "hanse" / "simulations"


def _read(directory: Path) -> Checkpoint | None:
    try:
        return Checkpoint.model_validate_json((directory / _RECORD).read_bytes())
    except (OSError, ValueError):
        return None


def _transfer(source: Path, target: Path, *, copies: bool) -> None:
    for path in [path for pattern in _SAVED for path in source.glob(pattern)]:
        name = path.relative_to(source)
        for parent in reversed(name.parents):
            (target / parent).mkdir(mode=0o700, exist_ok=True)
        try:
            if not copies:
                shutil.move(path, target / name)
            elif path.is_dir():
                shutil.copytree(path, target / name, symlinks=True)
            else:
                shutil.copy2(path, target / name)
        except shutil.Error as error:  # it lists every file, all with the same cause
            raise OSError(error.args[0][0][2]) from error
