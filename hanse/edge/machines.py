"""Finds the edge that is installed on this machine, as a service or for one user."""

from __future__ import annotations

import contextlib
import dataclasses
import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from edge_agent.agent import config as configs
from edge_agent.agent.machine import agent_status, machine_paths
from federation.api.text import settings_files
from federation.trust import credentials
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session

VARIABLE = "HANSE_MACHINE"
"""Names the directory of an agent that runs in the foreground."""
SERVICE_DIRECTORY = Path("/etc/hanse")
UNIT = "hanse-agent.service"
UNIT_FILE = Path("/etc/systemd/system", UNIT)


class NeedsRoot(Refused):
    """The edge is a service, whose files only root may use."""


@dataclasses.dataclass(frozen=True)
class Machine:
    config: configs.AgentConfig

    @property
    def at(self) -> machine_paths.MachinePaths:
        return machine_paths.MachinePaths.of(self.config)

    @property
    def is_service(self) -> bool:
        return self.at.owner == SERVICE_DIRECTORY

    @property
    def has_joined(self) -> bool:
        return credentials.CredentialDirectory(self.at.agent.identity).exists()

    @property
    def how_to_start(self) -> str:
        if self.at.leaving.exists():
            return "this edge has left its federation; `hanse join --machine` with a new token joins again"
        if self.is_service:
            return f"see `sudo journalctl -u {UNIT}`, and start it with `sudo systemctl restart {UNIT}`"
        return "start it with `hanse join --machine --foreground`"

    def read_status(self) -> agent_status.AgentStatus:
        return agent_status.read(self.at)

    def as_agent(self) -> dict[str, Any]:
        """Return the options of `subprocess` for the agent's user. Root creates nothing among its files."""
        if os.geteuid() != 0:
            return {}
        status = self.at.state.stat()
        groups = os.getgrouplist(self.at.state.owner(), status.st_gid)
        isolated = {"stdin": subprocess.DEVNULL, "start_new_session": True}  # from root's terminal
        return {"user": status.st_uid, "group": status.st_gid, "extra_groups": groups, **isolated}

    @contextlib.contextmanager
    def with_agents_rights(self) -> Iterator[None]:
        """Let root work as the agent's user, so that no link among that user's files can misdirect it."""
        if os.geteuid() != 0 or self.at.state.stat().st_uid == 0:
            yield
            return
        agent, group, groups = self.as_agent(), os.getegid(), os.getgroups()
        try:
            os.setgroups(agent["extra_groups"])
            os.setegid(agent["group"])
            os.seteuid(agent["user"])
            yield
        finally:
            os.seteuid(0)
            os.setegid(group)
            os.setgroups(groups)


def foreground_directory() -> Path:
    states = os.environ.get("XDG_STATE_HOME") or Path.home() / ".local" / "state"
    return Path(os.environ.get(VARIABLE) or Path(states, "hanse", "machine")).absolute()


def in_directory(directory: Path) -> Machine | None:
    """Return the edge whose settings are in a directory; None if there is none. Raises: Refused."""
    file = directory / machine_paths.CONFIG_NAME
    try:
        if b'"machine"' not in file.read_bytes():  # an agent's pod has such a file too
            return None
        config = settings_files.read(file, configs.AgentConfig)
    except (FileNotFoundError, NotADirectoryError):
        return None
    except PermissionError as error:
        raise NeedsRoot("only root manages the edge on this machine; run this command with sudo") from error
    except (OSError, ValueError) as error:
        raise Refused(f"{file} cannot be used: {error}") from error
    return Machine(config) if config.machine is not None else None


def find(session: Session) -> Machine | None:
    """Return the edge on this machine, unless the user means a cluster. Raises: Refused."""
    is_named = bool(os.environ.get(VARIABLE))
    if session.names_cluster or (os.environ.get("KUBECONFIG") and not is_named):
        return None
    machine = None
    with contextlib.suppress(RuntimeError):  # a container's user may have no home
        machine = in_directory(foreground_directory())
    if is_named and machine is None:
        raise Refused(f"{VARIABLE} names {foreground_directory()}, which has no edge; fix or unset it")
    try:
        machine = machine or in_directory(SERVICE_DIRECTORY)
    except NeedsRoot:
        if session.has_cluster() or not UNIT_FILE.exists():
            return None
        raise
    has_left = machine is not None and machine.at.leaving.exists()
    return None if has_left and not is_named and session.has_cluster() else machine


def systemctl(*words: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(["systemctl", *words], capture_output=True, text=True, stdin=subprocess.DEVNULL)
