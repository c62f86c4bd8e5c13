"""What the agent of a machine tells its owner's commands about itself, and whether it runs."""

from __future__ import annotations

import contextlib
import fcntl
import pathlib
import time
from collections.abc import Iterator

import pydantic

from edge_agent.agent.machine import machine_capabilities, machine_paths
from federation.audit import files as audit_files
from federation.runtime import interface

_LOCK_TRIES, _LOCK_SECONDS = 20, 0.05


class AgentStatus(pydantic.BaseModel, serialize_by_alias=True):
    """Describes a running agent for its owner's commands.

    python: the agent's interpreter. started_at: Unix seconds.
    is_connected: a session is open; otherwise `connection_error` may say why not.
    copy_seen_at: when the hub last said that a second agent has this edge's certificate.
    end: why the agent has ended for good. has_left: the hub has confirmed that this edge has left.
    rules_problem, dataset_problems (by spec.name): why no client runs, at all or on a dataset.
    filled_directories (by training): with which a stopped client has nearly filled a disk.
    """

    version: str = ""
    python: str = ""
    started_at: float = 0.0
    is_connected: bool = False
    connection_error: str = ""
    copy_seen_at: float = 0.0
    end: str = ""
    has_left: bool = False
    capabilities: machine_capabilities.Capabilities = pydantic.Field(
        default=machine_capabilities.Capabilities(),
        alias="abilities",  # the key in stored statuses
    )
    rules_problem: str = ""
    dataset_problems: dict[str, str] = {}
    filled_directories: dict[str, pathlib.Path] = {}
    gate_key: str = ""
    audit_head: audit_files.Head | None = None


def read(at: machine_paths.MachinePaths) -> AgentStatus:
    """Return the last one that was written; an empty one if there is none."""
    with contextlib.suppress(FileNotFoundError, ValueError):
        return AgentStatus.model_validate_json(at.agent_status.read_bytes())
    return AgentStatus()


def is_running(at: machine_paths.MachinePaths) -> bool:
    try:
        with at.lock.open("rb") as file:
            fcntl.flock(file, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except FileNotFoundError:
        return False
    except BlockingIOError:
        return True
    return False


@contextlib.contextmanager
def as_only_agent(at: machine_paths.MachinePaths) -> Iterator[None]:
    """Keep a second agent from using the same state during the block. Raises: interface.RuntimeFailure."""
    with at.lock.open("ab") as file:
        for _ in range(_LOCK_TRIES):  # `is_running` holds the lock for a moment
            with contextlib.suppress(BlockingIOError):
                fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
                break
            time.sleep(_LOCK_SECONDS)
        else:
            raise interface.RuntimeFailure(f"another agent uses {at.state}; stop that one first")
        yield
