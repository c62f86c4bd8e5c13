"""Joins this machine to a federation, or upgrades its agent: plans what to create, does so, and waits."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import json
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

from edge_agent.agent import config as configs
from edge_agent.agent.clients import client_workloads
from edge_agent.agent.machine import agent_status, machine_paths, owner_rules
from edge_agent.sandboxes import bubblewrap, cgroups
from federation.api import sentences
from federation.system import interpreter, strict_paths, version
from federation.telemetry import log_reasons
from federation.telemetry.log_reasons import LogReason
from federation.trust import directory as trust
from federation.wire.bandwidth import rates
from federation.wire.network import proxies
from hanse.common.session.errors import Failed, Refused
from hanse.common.session.session import Session
from hanse.edge import machine_access, machines
from hanse.edge.machine import apparmor, command_link, service
from hanse.edge.membership import bandwidth_limits, installed, joining
from hanse.edge.reviews import omitted_fields
from hanse.installation import edge_manifests, upgrades

POLL_SECONDS = 0.2
_LONGEST_SOCKET_PATH = 107


@dataclasses.dataclass(frozen=True)
class MachineJoinPlan:
    """Describes what a join will install.

    environment: the service's copy of Hanse; None for an agent in the foreground.
    """

    machine: machines.Machine
    invitation: edge_manifests.Invitation
    environment: Path | None
    previous_version: str
    installation: installed.Installed

    @property
    def config_file(self) -> Path:
        return self.machine.at.owner / machine_paths.CONFIG_NAME

    @property
    def replaced_environments(self) -> list[Path]:
        return (
            [path for path in service.environments() if path != self.environment] if self.environment else []
        )

    def lines(self) -> Iterator[str]:
        """What the owner reads before anything changes."""
        at, config = self.machine.at, self.machine.config
        proxy = f" through the proxy {config.proxy}" if config.proxy else ""
        yield f"{config.cluster} connects to {config.enrollment_address}{proxy}. This creates or updates:"
        if self.environment is not None:
            yield f"  the system user {service.USER}, as whom the agent and its sandboxes run"
            yield f"  {self.environment}: the agent's own copy of Hanse"
            yield f"  {machines.UNIT_FILE}: starts the agent with this machine"
            if bubblewrap.is_restricted_by_apparmor():
                yield f"  {apparmor.FILE}: lets this service create the user namespaces of its sandboxes"
            if command := command_link.target(self.environment):
                yield f"  {command_link.LINK}: a link to {command}, so that `sudo hanse` works"
        yield f"  {at.owner}: settings, approvals, and your datasets and policies in {at.resources.name}/"
        yield f"  {at.state}: keys, audit log, budgets and the clients' state"
        if summary := bandwidth_limits.describe(self.invitation.bandwidth):
            yield f"  {at.owner / rates.DIRECTORY}: {summary}"
        for path in self.replaced_environments:
            yield f"Once the agent is connected, this deletes the earlier copy {path}."
        with contextlib.suppress(owner_rules.Unusable):  # a first join has no rules yet
            for omission in omitted_fields.find(owner_rules.load(at)):
                yield sentences.sentence(str(omission))

    @property
    def outcome(self) -> str:
        name, before = self.invitation.cluster, self.previous_version
        if not self.invitation.is_member:
            return (
                f"{name} is connected. If its token did not approve it, the hub administrator does that "
                f"with `hanse clusters approve {name}`. Next: `sudo hanse datasets offer NAME DIRECTORY`."
            )
        change = "" if before in ("", version.VERSION) else f" instead of {before}"
        return f"{name} is connected again, with Hanse {version.VERSION}{change}. Its trainings resume."


def plan(request: joining.Request, *, in_foreground: bool) -> MachineJoinPlan:
    """Check the request and this machine, and change nothing. Raises: Refused."""
    if sys.maxsize < 2**32:
        raise Refused(
            "this Python is a 32-bit program, but Hanse and the packages of apps come as 64-bit wheels; "
            "install a 64-bit system. A 32-bit Raspberry Pi OS reports aarch64 only because of its kernel"
        )
    if lacking := bubblewrap.lacking():
        raise Refused(lacking)
    if not in_foreground:
        service.check_machine()
        service.python()
    elif os.geteuid() == 0:
        raise Refused("a sandbox does not confine root; use --foreground as an ordinary user, without sudo")
    else:
        service.check_own_python()
    directory = machines.foreground_directory() if in_foreground else machines.SERVICE_DIRECTORY
    earlier = machines.in_directory(directory)
    if earlier is not None and in_foreground and agent_status.is_running(earlier.at):
        raise Refused(f"the agent of {directory} runs already; end it first, with Ctrl-C")
    if earlier is None and strict_paths.exists(directory / machine_paths.CONFIG_NAME):
        raise Refused(
            f"{directory / machine_paths.CONFIG_NAME} is not that of a machine's agent; move it away"
        )
    earlier_settings = {} if earlier is None else earlier.config.model_dump(mode="json", exclude_unset=True)
    installation = installed.Installed(
        earlier_settings,
        has_joined=earlier is not None and earlier.has_joined,
        bandwidth=_read_bandwidth(directory / rates.DIRECTORY),
    )
    state = directory / "state" if in_foreground else service.STATE
    installation = _add_certificate(
        installation, state if earlier is None else earlier.config.state_directory
    )
    invitation = joining.invitation(request, installation)
    consequence = joining.describe_change_of_hub(invitation, installation, on_machine=True)
    if consequence and not request.replaces_hub:
        raise joining.OtherFederation(consequence)
    joining.check_rename(request, invitation, installation)
    if not invitation.proxy:  # a service does not inherit the variables of this shell
        try:
            invitation = dataclasses.replace(invitation, proxy=proxies.choose(invitation.hub, os.environ))
        except proxies.ProxyUnusable as error:
            raise Refused(f"HTTPS_PROXY: {error}") from error
    sockets = {"owner_directory": directory, "socket_directory": directory / "run"} if in_foreground else {}
    settings = {
        "token_file": directory / "token",
        "proxy_login_directory": directory / "proxy",
        "resource_directory": directory / "resources",
        "state_directory": state,
        "machine": sockets,
        **earlier_settings,
        "cluster": invitation.cluster,
        "enrollment_address": invitation.hub,
        "ca_pin": invitation.ca_hash,
        "proxy": invitation.proxy_address and f"http://{invitation.proxy_address}",
        **({} if invitation.labels is None else {"labels": invitation.labels}),
    }
    machine = machines.Machine(configs.AgentConfig.model_validate(settings))
    if len(os.fsencode(machine.at.socket)) > _LONGEST_SOCKET_PATH or set("%?#") & set(str(machine.at.socket)):
        raise Refused(f"{directory} is too long or unusual for a socket; name another in {machines.VARIABLE}")
    previous_version = "" if earlier is None else earlier.read_status().version
    upgrades.check_installed("edge", previous_version)
    return MachineJoinPlan(
        machine, invitation, None if in_foreground else service.environment(), previous_version, installation
    )


def plan_or_ask_hub(session: Session, request: joining.Request, *, in_foreground: bool) -> MachineJoinPlan:
    """Like `plan`, but raise joining.OtherName only for a rename that the hub does not refuse anyway."""
    try:
        return plan(request, in_foreground=in_foreground)
    except joining.OtherName:
        renamed = plan(dataclasses.replace(request, may_rename=True), in_foreground=in_foreground)
        asyncio.run(joining.ask_hub(session, renamed.invitation, renamed.installation))
        raise


def _read_bandwidth(directory: Path) -> dict[str, str]:
    files = (directory / direction for direction in (rates.UPLOAD, rates.DOWNLOAD))
    return {file.name: file.read_text(errors="replace") for file in files if strict_paths.exists(file)}


def _add_certificate(installation: installed.Installed, state: Path) -> installed.Installed:
    """The key outlasts a failed rename and lost settings, and the agent can still connect with it."""
    try:
        stored = trust.read(client_workloads.AgentPaths(state).identity)
    except (trust.CredentialsUnusable, OSError):
        return installation
    return installation.with_certificate(stored.chain_pem, stored.bundle_pem)


def check_invitation(session: Session, planned: MachineJoinPlan) -> None:
    """Ask the hub before anything is installed or a member is renamed. Raises: Refused, Failed."""
    rename = joining.describe_rename(planned.invitation, planned.installation)
    if rename or planned.environment is not None:  # in the foreground, the agent itself answers as quickly
        asyncio.run(joining.ask_hub(session, planned.invitation, planned.installation))
    if rename:
        session.note(rename)


def prepare_foreground(planned: MachineJoinPlan) -> tuple[str, ...]:
    """Write the agent's files, and return its command. Raises: OSError."""
    _write_settings(planned, group=-1)
    return interpreter.command("edge_agent", "--config", str(planned.config_file))


def install(session: Session, planned: MachineJoinPlan, *, timeout: float) -> None:
    """Install and start the service, and wait until it is connected. Raises: Refused, Failed, OSError."""
    assert planned.environment is not None
    if lacking := cgroups.lacking():
        session.note(f"{lacking}. Until then, this edge refuses trainings with limits for memory or CPU")
    if Path(sys.prefix) == planned.environment and command_link.OF_PIPX.exists():
        session.note(
            f"`hanse` still runs {command_link.OF_PIPX}, which is another copy; uninstall that, and run "
            "this command again"
        )
    if not service.is_built(planned.environment):
        if planned.invitation.proxy and session.owns_process:
            os.environ.setdefault("HTTPS_PROXY", planned.invitation.proxy)
        service.build(planned.environment, session.reporter.progress)
    _write_settings(planned, group=service.add_account().pw_gid)
    if bubblewrap.is_restricted_by_apparmor():
        apparmor.install()
    if command := command_link.target(planned.environment):
        command_link.create(command)
    began_at = time.time()
    service.start(planned.environment, planned.config_file)
    os.sync()  # systemctl and useradd have written files too, without which the agent would not start again
    session.reporter.progress(f"{machines.UNIT} is started")
    current = _until_connected(session, planned.machine, began_at, timeout)
    for path in planned.replaced_environments:
        shutil.rmtree(path)
    if problem := current.capabilities.sandbox_problem:
        raise Failed(f"{planned.invitation.cluster} is connected, but no client can start: {problem}")


def _write_settings(planned: MachineJoinPlan, group: int) -> None:
    config, at, invitation = planned.machine.config, planned.machine.at, planned.invitation
    earlier = machines.in_directory(at.owner)
    at.owner.parent.mkdir(parents=True, exist_ok=True)
    directories = [at.owner, at.resources, config.proxy_login_directory]
    if invitation.bandwidth:
        directories.append(at.owner / rates.DIRECTORY)
    for directory in directories:
        directory.mkdir(mode=0o700, exist_ok=True)
        os.chown(directory, -1, group)
        directory.chmod(0o700 if group < 0 else 0o2750)  # the owner's own files then get the agent's group
    if earlier is not None and earlier.config.proxy != config.proxy:  # it must not get the other's password
        for name in ("username", "password"):
            (config.proxy_login_directory / name).unlink(missing_ok=True)
    for name, text in invitation.proxy_login.items():
        machine_access.write_for_agent(config.proxy_login_directory / name, text)
    for direction, rate in invitation.bandwidth.items():
        if rate != planned.installation.bandwidth.get(direction):
            machine_access.write_for_agent(at.owner / rates.DIRECTORY / direction, rate)
    if invitation.token:
        machine_access.write_for_agent(config.token_file, invitation.token)
    if earlier is None or earlier.config != config:  # an agent must start on a full disk too
        settings = config.model_dump_json(indent=1, exclude_unset=True)
        machine_access.write_for_agent(planned.config_file, settings)
    at.leaving.unlink(missing_ok=True)


def _until_connected(
    session: Session, machine: machines.Machine, began_at: float, timeout: float
) -> agent_status.AgentStatus:
    deadline, last_error = time.monotonic() + timeout, ""
    while time.monotonic() < deadline:
        has_failed = machines.systemctl("is-failed", "--quiet", machines.UNIT).returncode == 0
        current = machine.read_status()
        if current.started_at < began_at:  # of the agent before
            current = agent_status.AgentStatus()
        if current.is_connected:
            return current
        if current.end or has_failed:
            raise Failed(f"{current.end or _last_error(began_at)}; correct that, and run this command again")
        if (error := current.connection_error or _last_error(began_at)) not in ("", last_error):
            session.reporter.progress(f"not connected yet: {(last_error := error)}")
        time.sleep(POLL_SECONDS)
    raise Failed(
        f"the agent is not connected after {timeout:g} s; it keeps trying; see "
        f"`sudo journalctl -u {machines.UNIT}`"
    )


def _last_error(since: float) -> str:
    """Return the last one in the service's log. Before an agent has joined, only its log says why not."""
    command = ("journalctl", "--unit", machines.UNIT, f"--since=@{since:.6f}", "--lines=20", "--output=cat")
    for line in reversed(subprocess.run(command, capture_output=True, text=True).stdout.splitlines()):
        with contextlib.suppress(
            ValueError, LookupError, AttributeError
        ):  # a line of systemd, or without an error
            entry = json.loads(line)
            if log_reasons.read(entry) == LogReason.JOIN_FAILED or entry["logger"] == "edge_agent.agent.app":
                return str(entry["error"])
    return ""
