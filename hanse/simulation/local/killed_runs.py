"""Turns what a killed simulation has left into a checkpoint.

A run saves its checkpoint when it ends, and SIGKILL leaves it no time for that. But its journal and its
clients' state survive any crash. So from its first round on, a run keeps a record of where they are:

    $XDG_STATE_HOME/hanse/running/UID.json

The run's janitor calls `rescue` before it deletes the state directory. If the janitor was killed too, as by a
batch system, the directory stays, and `hanse simulate --resume` calls it.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import sys
import time
from pathlib import Path

import pydantic

from federation.models import round_history
from federation.runtime import processes
from federation.system import durable, interpreter, parent_death
from hanse.results import live_status, outcomes
from hanse.simulation.local import checkpoints, dataset_writes

QUIET_SECONDS = 1.5
"""The processes of a killed run end by themselves. Their files are at rest if none changes for this long."""


class _Record(pydantic.BaseModel, frozen=True):
    """state: the run's state directory. keeps_state: it is among the results, and must stay complete."""

    checkpoint: checkpoints.Checkpoint
    state: Path
    keeps_state: bool


def record(checkpoint: checkpoints.Checkpoint, state: Path, *, keeps_state: bool) -> None:
    """Note that a running simulation has rounds to lose. Raises: OSError."""
    processes.make_private_directory(_home())
    text = _Record(checkpoint=checkpoint, state=state, keeps_state=keeps_state).model_dump_json()
    durable.replace(_home() / f"{checkpoint.uid}.json", text.encode())


def forget(checkpoint: checkpoints.Checkpoint) -> None:
    """Delete the record of a run that has ended in order."""
    (_home() / f"{checkpoint.uid}.json").unlink(missing_ok=True)


def rescue_command() -> list[str]:
    """Return the command with which a janitor calls `rescue`. Its environment lacks XDG_STATE_HOME."""
    return [*interpreter.command(__name__), str(checkpoints.state_home())]


def rescue() -> None:
    """Save a checkpoint for each recorded run that no longer runs. One that fails is tried again next
    time.
    """
    for path in _home().glob("*.json"):
        with contextlib.suppress(OSError, ValueError), path.open("rb") as file:
            fcntl.flock(file, fcntl.LOCK_EX)  # the janitor and `--resume` may come at the same time
            left = _Record.model_validate_json(file.read())
            if os.fstat(file.fileno()).st_nlink and not outcomes.is_running(Path(left.checkpoint.results)):
                _save(left)
                path.unlink()


def _save(left: _Record) -> None:
    # A reboot may have emptied the temporary directory, where any user can create that name again.
    if not left.state.is_dir() or left.state.stat().st_uid != os.getuid():
        return
    training = live_status.read_training(Path(left.checkpoint.results))
    _wait_for_rest(left.state)
    dataset_writes.finish(left.state)
    reached_round = max(training.status.current_round, left.checkpoint.round)
    history = Path(left.checkpoint.results, round_history.FILE)  # it can be ahead of the status
    has_finished_a_round = reached_round > 1 or (history.is_file() and history.stat().st_size > 0)
    if has_finished_a_round and not training.has_ended:
        checkpoint = left.checkpoint.model_copy(update={"round": reached_round})
        checkpoint.save(left.state, keeps_state=True)  # copies, so that a second attempt finds all files
    if not left.keeps_state:
        processes.remove_tree(left.state)


def _wait_for_rest(state: Path) -> None:
    deadline = time.monotonic() + 2 * parent_death.CLEAN_END_SECONDS
    before = None
    while (versions := _file_versions(state)) != before and time.monotonic() < deadline:
        before = versions
        time.sleep(QUIET_SECONDS)


def _file_versions(state: Path) -> dict[Path, tuple[int, int]]:
    versions = {}
    for directory, _, names in os.walk(state):
        for path in (Path(directory, name) for name in names):
            with contextlib.suppress(FileNotFoundError):
                status = path.lstat()
                versions[path] = status.st_mtime_ns, status.st_size
    return versions


def _home() -> Path:
    return checkpoints.state_home() / "hanse" / "running"


if __name__ == "__main__":
    os.environ["XDG_STATE_HOME"] = sys.argv[1]
    rescue()
