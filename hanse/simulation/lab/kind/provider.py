"""The kind provider: runs the commands of `commands`, and records the clusters and networks that it creates.

With Docker, a lab needs neither root nor a dedicated machine.
"""

from __future__ import annotations

import contextlib
import functools
import os
import platform
import shutil
import subprocess
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import IO

from hanse.simulation.lab import base, interface
from hanse.simulation.lab.kind import commands, requirements
from hanse.simulation.lab.kind.commands import Command
from hanse.simulation.lab.together import is_interrupted, together

_DOCKER_TIMEOUT_SECONDS = 20.0
_POLL_SECONDS = 0.5
_STOPPED = "its node is stopped; `hanse lab up` starts it"
_PODMAN = (
    "a lab of kind needs Docker, and this machine has Podman: install Docker, or create one cluster with "
    "`KIND_EXPERIMENTAL_PROVIDER=podman kind create cluster` and use it as hub and edge"
)
_ROOTLESS = (
    "a lab of kind needs a Docker that runs as root, because rootless Docker cannot publish the hub's port "
    "for the other clusters: choose that daemon with `docker context use default`, or create one cluster "
    "with `kind create cluster` and use it as hub and edge"
)
_STARTS_AT_ONCE = max(2, (os.cpu_count() or 2) // 2)
"""kubeadm gives up when the API server takes too long, and each start keeps a CPU busy."""


def missing() -> str:
    """Return why this machine cannot run a kind lab, in one sentence; empty if it can."""
    if shutil.which("docker") is None and shutil.which("podman") is not None:
        return _PODMAN
    for tool in ("docker", "kind"):
        if shutil.which(tool) is None:
            return f"a lab of kind needs the program {tool}, and it is not in PATH"
    try:
        if engine_fault := _find_engine_fault():
            return engine_fault
    except subprocess.TimeoutExpired:
        return "a lab of kind needs Docker, and its daemon does not answer"
    output = subprocess.run(
        ["kind", "version"], capture_output=True, text=True, stdin=subprocess.DEVNULL
    ).stdout
    if commands.kind_version(output) < commands.OLDEST_KIND:
        minimum = ".".join(map(str, commands.OLDEST_KIND))
        return (
            f"a lab of kind needs kind {minimum} or newer, and this is {output.strip() or 'another program'}"
        )
    return ""


def _find_engine_fault() -> str:
    """Return why the engine behind `docker` cannot run a lab; empty if it can. Raises: TimeoutExpired."""
    info = _ask_docker("info", "--format", "{{.ServerVersion}} {{.SecurityOptions}}")
    answers = info.returncode == 0 and bool(info.stdout.strip())
    is_linux = platform.system() == "Linux"  # elsewhere the hub's port is published at 127.0.0.1
    if (is_linux or not answers) and "Podman" in _ask_docker("version").stdout:
        return _PODMAN
    if not answers:
        return (
            "a lab of kind needs Docker, and its daemon cannot be reached: start it, or join the group docker"
        )
    return _ROOTLESS if is_linux and "name=rootless" in info.stdout else ""


def inspect_engine() -> requirements.Engine:
    return requirements.read_engine(run(Command(("docker", "info", "--format", "{{json .}}"))))


def _ask_docker(*arguments: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        ["docker", *arguments],
        capture_output=True, text=True, timeout=_DOCKER_TIMEOUT_SECONDS, stdin=subprocess.DEVNULL,
    )  # fmt: skip


def run(command: Command, *, stdin: IO[bytes] | None = None, log: Path | None = None) -> str:
    """Run a command and return its standard output.

    stdin: its standard input. log: a file for its whole output.
    Raises: interface.LabFailed with the errors in the output.
    """
    try:
        done = _run_until_interrupted(command, stdin)
    except (FileNotFoundError, PermissionError) as error:
        raise interface.LabError(missing() or str(error)) from error
    if log is not None:
        log.parent.mkdir(parents=True, exist_ok=True)
        log.write_text(done.stdout + done.stderr, encoding="utf-8")
    if done.returncode != 0 and not command.may_fail:
        reason = commands.reason(done.stderr) or commands.reason(done.stdout) or f"status {done.returncode}"
        command_start = " ".join(command.argv[:4])
        raise interface.LabFailed(f"`{command_start} …` failed: {reason}", log and log.parent)
    return done.stdout


def _run_until_interrupted(command: Command, stdin: IO[bytes] | None) -> subprocess.CompletedProcess[str]:
    """Unlike Ctrl-C, SIGTERM does not reach the command, and `kind create` takes minutes."""
    with subprocess.Popen(
        command.argv, stdin=stdin or subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
        text=True, errors="replace", env={**os.environ, **dict(command.environment)},
    ) as process:  # fmt: skip
        try:
            while not is_interrupted():
                with contextlib.suppress(subprocess.TimeoutExpired):
                    stdout, stderr = process.communicate(timeout=_POLL_SECONDS)
                    return subprocess.CompletedProcess(command.argv, process.returncode, stdout, stderr)
            raise KeyboardInterrupt
        finally:
            process.kill()
            process.wait()


class Kind(base.Lab):
    provider = interface.Provider.KIND
    missing = staticmethod(missing)

    @functools.cached_property
    def _in_virtual_machine(self) -> bool:
        return platform.system() != "Linux" or "Docker Desktop" in run(commands.operating_system())

    @property
    def hub_address(self) -> str:
        if not self._in_virtual_machine:
            return commands.gateway(run(commands.inspect_network(self.name, interface.HUB)))
        addresses = run(commands.find_host(self.name)).split()
        if not addresses:
            raise interface.LabFailed(f"containers do not find this machine under the name {commands.HOST}")
        return addresses[0]

    # --- up and down ----------------------------------------------------------------------------------------

    def _check_version(self, plan: interface.LabSpec) -> None:
        if not plan.node_image:
            commands.node_image(plan.kubernetes)

    def _check_machine(self, plan: interface.LabSpec, *, is_new: bool) -> list[str]:
        node_image = plan.node_image if is_new else plan.node_image or self._plan.node_image
        findings = requirements.check(
            inspect_engine(), len(plan.clusters), has_stock_image=not node_image, is_new=is_new
        )
        lacks = [finding for finding in findings if finding.remedy]
        lines = [f"{lack.name}: {lack.text}; {lack.remedy}" for lack in lacks]
        if any(lack.is_certain for lack in lacks):
            raise interface.LabError("\n  ".join(["this machine cannot run the lab yet:", *lines]))
        return lines

    def _up(
        self, plan: interface.LabSpec, phase: interface.Phase | None, progress: interface.Progress
    ) -> None:
        if phase is interface.Phase.UP and not plan.node_image:
            plan = self._plan
        image = plan.node_image or commands.node_image(plan.kubernetes)
        if phase is not interface.Phase.UP:
            self._remove(progress)  # an `up` that was interrupted may have left something
            self._state.write(plan, self.provider, interface.Phase.STARTING)
        self._start(plan, image, progress)
        self._state.write(plan, self.provider, interface.Phase.UP)

    def _start(self, plan: interface.LabSpec, image: str, progress: interface.Progress) -> None:
        """Make the clusters that are missing, start those that are stopped, and wait until all are ready."""
        networks = run(commands.networks(self.name)).split()
        for cluster in plan.clusters:
            if self._kind_name(cluster) not in networks:
                run(commands.make_network(self.name, cluster))
        listen = commands.LOOPBACK if self._in_virtual_machine else self.hub_address
        existing = run(commands.clusters()).split()

        def start(cluster: str) -> None:
            progress(cluster, "starting")
            if self._kind_name(cluster) in existing:
                run(commands.start(self.name, cluster))
            else:
                config = self._state.directory / f"kind-{cluster}.yaml"
                config.write_text(commands.cluster_config(cluster, listen), encoding="utf-8")
                create = commands.create(self.name, cluster, image, config, self._kubeconfig(cluster))
                run(create, log=self._logs(cluster) / "kind.log")
                self._kubeconfig(cluster).chmod(0o600)
            self._wait(cluster)
            progress(cluster, "ready")

        together(start, plan.clusters, _STARTS_AT_ONCE)
        run(commands.annotate_hub(self.name, self.hub_address))

    def _wait(self, cluster: str) -> None:
        """Wait until the cluster's node is ready. Raises: LabFailed when it ends or takes too long."""
        deadline = time.monotonic() + interface.READY_TIMEOUT_SECONDS
        while problem := self._node(cluster)[1]:
            if problem == _STOPPED or time.monotonic() > deadline:
                raise interface.LabFailed(f"cluster {cluster} is not ready: {problem}", self._logs(cluster))
            time.sleep(_POLL_SECONDS)

    def _node(self, cluster: str) -> tuple[str, str]:
        """The version of a cluster's node, and why it is not ready; the latter is empty when it is."""
        try:
            started = commands.started(run(commands.get_container(self.name, cluster)))
            if not started:
                return "", _STOPPED
            return commands.node_state(run(commands.get_node(self.name, cluster)), started)
        except interface.LabFailed as failure:
            return "", str(failure)

    def _remove(self, progress: interface.Progress) -> bool:
        networks = run(commands.networks(self.name)).split()
        existing = commands.of_lab(self.name, run(commands.clusters()).split(), networks)

        def delete(name: str) -> None:
            progress(self.name, f"removing {name}")
            run(commands.delete(name, self._state.directory / "kubeconfig-removed"))

        together(delete, existing)
        for name in networks:
            run(commands.remove_network(name))
        return self._state.remove() or bool(existing or networks)

    # --- state --------------------------------------------------------------------------------------

    def _status(self, cluster: str) -> interface.ClusterStatus:
        version, problem = self._node(cluster)
        link = ""
        if cluster != interface.HUB:
            try:
                link = commands.link_state(
                    *(run(command) for command in commands.show_link(self.name, cluster))
                )
            except interface.LabFailed:
                link = "missing"
        return interface.ClusterStatus(
            cluster, not problem, version, link, self._kubeconfig(cluster), problem
        )

    # --- links ----------------------------------------------------------------------------------------------

    def cut(self, edge: str) -> None:
        hub = self.hub_address
        undo = commands.uncut(self.name, self._plan.edge(edge), hub)
        _all_or_nothing(commands.cut(self.name, edge, hub), undo)

    def limit(self, edge: str, mbit: float) -> None:
        undo = commands.unlimit(self.name, self._plan.edge(edge))
        _all_or_nothing(commands.limit(self.name, edge, mbit), undo)

    def restore(self, edge: str) -> None:
        for command in commands.restore(self.name, self._plan.edge(edge), self.hub_address):
            run(command)

    # --- images, files and ports ----------------------------------------------------------------------------

    def load(self, archives: Sequence[Path], clusters: Sequence[str]) -> None:
        names = [self._plan.cluster(cluster) for cluster in clusters]
        together(lambda cluster: run(commands.load(self.name, cluster, archives)), names)

    def place(self, cluster: str, source: Path, path: str) -> None:
        with tempfile.TemporaryFile() as file:
            directory = commands.pack(source, path, file)
            file.seek(0)
            run(commands.place(self.name, self._plan.cluster(cluster), directory), stdin=file)

    def kubectl(self, cluster: str) -> tuple[str, ...]:
        return commands.kubectl(self.name, self._plan.cluster(cluster))

    def share_directory(self, cluster: str, directory: Path) -> Path:
        copy = Path(f"/srv/machine{directory.resolve()}")
        self.place(cluster, directory, str(copy))
        return copy

    # --- names ----------------------------------------------------------------------------------------------

    def _kind_name(self, cluster: str) -> str:
        return commands.cluster_name(self.name, cluster)

    def _kubeconfig(self, cluster: str) -> Path:
        return self._state.directory / f"kubeconfig-{cluster}"

    def _logs(self, cluster: str) -> Path:
        return self._state.directory / "clusters" / cluster / "logs"


def _all_or_nothing(change: Sequence[Command], undo: Sequence[Command]) -> None:
    """Change a link. Raises: interface.LabFailed when that fails; what was done of it is undone before."""
    try:
        for command in change:
            run(command)
    except interface.LabFailed:
        for command in undo:
            run(command)
        raise
