"""Keeps what an unfinished simulation needs to continue.

    $XDG_STATE_HOME/hanse/simulations/UID/checkpoint.json
                                         /state/    the journal, the gates' state, the clients' state and keys

A checkpoint is not among the results, because people hand results on. It has the updates of single edges and
the randomness that protects them. It has no certificates and no tokens: a resumed run creates new ones.
A resumed run works on a copy, so the checkpoint outlasts a failure of that run.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import time
import uuid
from pathlib import Path
from typing import Any

import pydantic

from federation.runtime import processes
from simulations.local import live_status

ORPHAN_SECONDS = 30 * 86_400
"""How long a checkpoint stays if its results are gone. They may only have been moved."""

_RECORD = "checkpoint.json"
_STATE = "state"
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
    track: str | None = None


class Checkpoint(pydantic.BaseModel, frozen=True):
    """The record of an unfinished run.

    results: where the results were when the run ended.
    inputs: see `fingerprints`.
    first_model: spec.model.from with the file that it meant at the start.
    participants: the edges that had a slot. spare_edges: those above spec.clusters.maximum.
    seconds, transferred: the sums of all parts of the run, as in `results.Outcome`.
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
    transferred: dict[str, int] = {}

    @property
    def directory(self) -> Path:
        return _home() / str(self.uid)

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
        _remove_orphans()
        partial = self.directory.with_suffix(".partial")
        processes.remove_tree(partial)
        try:
            (partial / _STATE).mkdir(mode=0o700, parents=True)
            _transfer(state, partial / _STATE, copies=keeps_state)
            processes.write_private_file(partial / _RECORD, self.model_dump_json(indent=1).encode())
            self.remove()
            partial.rename(self.directory)
        finally:
            processes.remove_tree(partial)

    def restore(self, state: Path) -> None:
        """Copy the files into a new state directory. Raises: OSError."""
        _transfer(self.directory / _STATE, state, copies=True)

    def remove(self) -> None:
        """Delete its files. The results stay."""
        processes.remove_tree(self.directory)


def of_run(results: Path) -> Checkpoint | None:
    """Return the checkpoint of the run with these results; None if it is missing."""
    try:
        uid = uuid.UUID(str(live_status.read(results)["training"]["metadata"]["uid"]))
    except (KeyError, TypeError, ValueError):
        return None
    return _read(_home() / str(uid))


def listed() -> list[Checkpoint]:
    """Return all checkpoints of this user."""
    return [checkpoint for directory in _home().glob("*") if (checkpoint := _read(directory))]


def _home() -> Path:
    return Path(os.environ.get("XDG_STATE_HOME") or Path.home() / ".local/state") / "hanse" / "simulations"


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


def _remove_orphans() -> None:
    for checkpoint in listed():
        with contextlib.suppress(OSError):
            age_seconds = time.time() - checkpoint.directory.stat().st_mtime
            if age_seconds > ORPHAN_SECONDS and not Path(checkpoint.results).exists():
                checkpoint.remove()
