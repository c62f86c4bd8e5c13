"""Checks the edge on this machine. The agent itself has tried a sandbox and a cgroup, with its rights."""

from __future__ import annotations

import datetime as dt
import stat
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from edge_agent.agent import hub_link
from edge_agent.agent.machine import agent_status, data_checks, disk
from edge_agent.policy import rules
from federation.api import dataset, policy
from federation.system import version
from federation.trust import credentials, directory
from hanse.apps.analytics import column_advice
from hanse.common.session.errors import Refused
from hanse.edge import machine_access, machines
from hanse.edge.reviews import omitted_fields
from hanse.upkeep.doctor import dataset_checks, findings, rule_checks
from hanse.upkeep.doctor.findings import Finding, Result, failed, ok, warning

_Edge = machine_access.OnMachine

_COPY_SHOWN_SECONDS = 24 * 3600


def _agent(edge: _Edge) -> Iterator[Finding]:
    machine, current = edge.machine, edge.machine.read_status()
    if not agent_status.is_running(machine.at):
        yield failed(current.end or "it does not run", machine.how_to_start)
        return
    yield ok(f"Hanse {current.version} runs as {'a service' if machine.is_service else 'a command'}")
    if current.version != version.VERSION:
        yield warning(f"it has Hanse {current.version}, not {version.VERSION}", "run `hanse join --machine`")
    if machine.is_service and machines.systemctl("is-enabled", machines.UNIT).returncode:
        yield warning("it does not start with this machine", f"run `sudo systemctl enable {machines.UNIT}`")


def _running(edge: _Edge) -> agent_status.AgentStatus:
    if not agent_status.is_running(edge.machine.at):
        raise findings.NotChecked("the agent does not run")
    return edge.machine.read_status()


def _hub(edge: _Edge) -> Iterator[Finding]:
    current, address = _running(edge), edge.machine.config.enrollment_address
    if time.time() - current.copy_seen_at < _COPY_SHOWN_SECONDS:
        yield findings.warning(hub_link.COPY_FAULT, hub_link.COPY_REMEDY)
    if current.is_connected:
        yield ok(f"the agent is connected to {address}")
    else:
        yield failed(current.connection_error or f"the agent is not connected to {address}", "see its log")


def _certificate(edge: _Edge) -> Iterator[Finding]:
    try:
        summary = credentials.CredentialDirectory(edge.machine.at.agent.identity).summary()
    except (OSError, directory.CredentialsUnusable) as error:
        raise findings.NotChecked("the edge has not joined") from error
    next_step = "check this machine's clock and its link to the hub; the agent then renews it"
    yield findings.of_validity(
        "the edge's certificate", summary.not_before, summary.not_after, dt.datetime.now(dt.UTC), next_step
    )


def _sandbox(edge: _Edge) -> Iterator[Finding]:
    capabilities = _running(edge).capabilities
    if capabilities.sandbox_problem:
        yield failed(capabilities.sandbox_problem, "until then, no client starts")
    yield ok(f"the agent has started one; GPUs: {capabilities.gpus}")


def _gpus(edge: _Edge) -> Iterator[Finding]:
    capabilities = _running(edge).capabilities
    if capabilities.gpus and capabilities.sandbox_problem:
        raise findings.NotChecked("no sandbox starts")
    if capabilities.gpu_problem:
        fault, next_step = capabilities.gpu_finding or (capabilities.gpu_problem, "see the agent's log")
        yield warning(f"{fault}, so trainings with a GPU are refused", next_step)
    yield ok("NVIDIA's driver finds them in a sandbox" if capabilities.gpus else "there is no /dev/nvidia0")


def _limits(edge: _Edge) -> Iterator[Finding]:
    if problem := _running(edge).capabilities.limits_problem:
        yield warning(problem, "until then, trainings with limits for memory or CPU are refused")
    yield ok("each client gets a cgroup for memory, CPU and processes")


def _disk(edge: _Edge) -> Iterator[Finding]:
    if shortage := disk.find_shortage(edge.machine.at):
        fault, next_step = shortage
        yield failed(f"{fault}, so no client runs", next_step)
    for training, path in edge.machine.read_status().filled_directories.items():
        yield warning(
            f"{training} has nearly filled the disk of {path}, so its client is stopped",
            "add space, or remove the files there that the app does not need; the client then resumes",
        )
    yield ok(f"{edge.machine.at.state} has free space")


def _gate(edge: _Edge) -> Iterator[Finding]:
    _running(edge)
    at = edge.machine.at
    if not at.socket.is_socket():
        yield failed(f"it does not listen at {at.socket}", f"see {at.agent.logs / 'gate.log'}")
    yield ok(f"its socket is {at.socket}")


def _modes(edge: _Edge) -> Iterator[Finding]:
    at = edge.machine.at
    for path, forbidden in ((at.state, 0o077), (at.owner, 0o027), (at.resources, 0o022)):
        if path.exists() and (mode := stat.S_IMODE(path.stat().st_mode)) & forbidden:
            yield failed(f"{path} is open to other users", f"run `chmod {mode & ~forbidden:o} {path}`")
    yield ok("no other user can read the keys or change the rules")


def _manifests(edge: _Edge) -> Iterator[Finding]:
    at, current = edge.machine.at, edge.machine.read_status()
    resources = edge.resources()
    if current.rules_problem and agent_status.is_running(at):
        yield failed(current.rules_problem, "let the agent read the file; until then, nothing runs")
    policies = [item for item in resources if isinstance(item, policy.EdgePolicy)]
    datasets = [item.spec for item in resources if isinstance(item, dataset.EdgeDataset)]
    if not policies or not datasets:
        yield warning(
            f"{at.resources} is missing a dataset or a policy", "run `hanse datasets offer NAME DIRECTORY`"
        )
    for item in policies:
        for rule in rules.read(item):
            if rule.unusable:
                yield failed(f"rule {rule.name} of EdgePolicy {item.name}: {rule.unusable}", "correct it")
            elif rule.halts:
                yield warning("the edge is halted, so nothing runs", "run `hanse policy stop --all --undo`")
            elif rule.queue is not None:
                yield failed(f"rule {rule.name} has a queue, and a machine has none", "remove its queue")
    for spec in datasets:
        fault = current.dataset_problems.get(spec.name, "")
        if spec.volume.host_path is not None and at.state.exists():
            place = Path(spec.volume.host_path.path)
            fault = (
                data_checks.of_place(place, at)
                or data_checks.of_files(place, **edge.machine.as_agent())
                or fault
            )
        if fault:
            yield failed(f"dataset {spec.name}: {fault}", "until then, no client starts on it")
    yield ok(f"datasets: {len(datasets)}, policies: {len(policies)}")


def _overlaps(edge: _Edge) -> Iterator[Finding]:
    specs = (item.spec for item in edge.resources() if isinstance(item, dataset.EdgeDataset))
    return dataset_checks.describe_overlaps(specs)


def _columns(edge: _Edge) -> Iterator[Finding]:
    for spec in (item.spec for item in edge.resources() if isinstance(item, dataset.EdgeDataset)):
        if spec.volume.host_path is not None:
            advice = column_advice.examine(Path(spec.volume.host_path.path), spec.node_config, spec.columns)
            if advice.warnings:
                fault = f"dataset {spec.name}: {'; '.join(advice.warnings)}"
                yield warning(fault, f"if that is right, set spec.columns to {advice.proposal}")
    yield ok("no column that templates may use looks personal in the first rows")


_CHECKS: dict[str, Callable[[_Edge], Iterator[Finding]]] = {
    "agent": _agent,
    "disk": _disk,
    "hub": _hub,
    "certificate": _certificate,
    "sandbox": _sandbox,
    "GPUs": _gpus,
    "limits": _limits,
    "gate": _gate,
    "file modes": _modes,
    "manifests": _manifests,
    "rules": lambda edge: rule_checks.describe(omitted_fields.find(edge.resources())),
    "overlaps": _overlaps,
    "columns": _columns,
}


def findings_of(edge: _Edge) -> Iterator[tuple[str, Finding]]:
    """Yield the faults of each check with its name, or else what it has found in order."""
    for name, check in _CHECKS.items():
        try:
            results = list(check(edge))
        except findings.NotChecked as error:
            results = [Finding(Result.SKIPPED, str(error))]
        except Refused as error:
            results = [failed(str(error), "")]
        for finding in [result for result in results if result.result is not Result.OK] or results:
            yield name, finding
