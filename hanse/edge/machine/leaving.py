"""Removes this machine from its federation. The audit log and the budgets always stay."""

from __future__ import annotations

import contextlib
import dataclasses
import os
import time
from pathlib import Path

from edge_agent.agent.machine import agent_status
from edge_agent.gate import routes
from federation.runtime import processes
from federation.system import strict_paths
from hanse.common.session.errors import Failed
from hanse.edge import machine_access, machines
from hanse.edge.machine import apparmor, command_link, service
from hanse.edge.membership import leave_notice

POLL_SECONDS = 0.1
START_SECONDS = 30.0
"""How long a stopped service gets to start, so that it can tell the hub."""


@dataclasses.dataclass(frozen=True)
class MachineLeavePlan:
    """Lists what leaving deletes, and what stays.

    deleted: what Hanse has made. purged: the owner's manifests and decisions.
    """

    machine: machines.Machine
    deleted: tuple[Path, ...]
    purged: tuple[Path, ...]
    remaining: tuple[Path, ...]


def plan(machine: machines.Machine, *, purge: bool) -> MachineLeavePlan:
    at, paths, config = machine.at, machine.at.agent, machine.config
    link = [command_link.LINK] if command_link.leads_to_service() else []
    made = [
        *([machines.UNIT_FILE, apparmor.FILE, *link, *service.environments()] if machine.is_service else []),
        *(
            config.token_file,
            config.proxy_login_directory,
            paths.identity,
            paths.pass_authority,
            paths.routes,
        ),
        *(paths.clients, paths.bundles, paths.data, paths.logs, at.reviews, at.packages, at.building),
        routes.locate_state(paths.gate_state),  # models and replies
    ]
    owned = [at.resources, at.decisions]

    def existing(*candidates: Path) -> tuple[Path, ...]:
        return tuple(filter(strict_paths.exists, candidates))

    spared_paths = (paths.gate_state, at.witnessed_budgets, *([] if purge else owned))
    return MachineLeavePlan(
        machine, existing(*made), existing(*owned) if purge else (), existing(*spared_paths)
    )


def leave(planned: MachineLeavePlan, *, timeout: float) -> leave_notice.Notice:
    """Let the agent tell the hub, and delete what the plan lists. Raises: Failed, OSError."""
    machine, at = planned.machine, planned.machine.at
    notice = leave_notice.Notice(machine.config.cluster, machine.has_joined)
    began_at, deadline = time.time(), time.monotonic() + timeout
    machine_access.write_for_agent(at.leaving, "")
    has_unit = machine.is_service and machines.UNIT_FILE.exists()
    if has_unit and notice.is_member and not agent_status.is_running(at):
        machines.systemctl("start", machines.UNIT)
        while machine.read_status().started_at < began_at and time.time() < began_at + min(
            timeout, START_SECONDS
        ):
            time.sleep(POLL_SECONDS)
    if has_unit and not notice.is_member:
        service.remove()
    while agent_status.is_running(at) and not (has_unit and machine.read_status().end):
        if time.monotonic() > deadline:
            raise Failed(f"the agent has not ended after {timeout:g} s, so nothing was deleted; try it again")
        time.sleep(POLL_SECONDS)
    notice.is_delivered = machine.read_status().has_left
    if has_unit:
        service.remove()
    # A new plan, because the agent may have made more until it ended.
    deleted = (*plan(machine, purge=False).deleted, *planned.purged)
    for path in deleted:
        with machine.with_agents_rights() if path.is_relative_to(at.state) else contextlib.nullcontext():
            processes.remove_tree(path)
    if machine.is_service:
        with contextlib.suppress(OSError):  # it has something of the owner
            service.ENVIRONMENTS.rmdir()
    left = list(filter(os.path.lexists, deleted))
    if planned.purged:
        at.resources.mkdir(exist_ok=True)  # without it, the owner's commands would report a fault
    if left:
        raise Failed(
            f"{left[0]} could not be deleted completely; check the owner of its files and what is mounted "
            "there, and run this command again" + (f" ({notice.sentence()})" if notice.is_member else "")
        )
    return notice
