"""One cluster of a bare lab: writes the node's files, starts it, and reports its state.

`files` renders the files, `components` lists the programs, and `layout` has the paths.
"""

from __future__ import annotations

import contextlib
import datetime as dt
import json
import os
import shutil
import signal
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

from hanse.installation.distribution.images import archive
from hanse.simulation.lab import interface
from hanse.simulation.lab.bare import api, components, files, layout, network, objects, pki, system
from hanse.simulation.lab.together import is_interrupted

_POLL_SECONDS = 0.25
_INSIDE = Path(__file__).parent / "inside"
_PROGRAMS = ("init.py", "keeper.py", "forward.py")
_API_FORWARD = "api"
# A program that was started this often will never work. The last of these starts is about half a minute after
# the first.
_STARTS = 10
_FIRST_PROCESS_SECONDS = 30.0
"""A node that has no first process after this time has lost it."""
_SHARED_BYTES = 2**24


def copy_programs(lab: layout.Layout) -> None:
    """Copy the lab's own programs to a directory where they do not change while the lab runs."""
    lab.programs.mkdir(parents=True, exist_ok=True)
    for name in _PROGRAMS:
        shutil.copyfile(_INSIDE / name, lab.programs / name)


def python() -> str:
    """Return the path of the interpreter itself instead of a virtual environment's link, because only its
    libraries are needed.
    """
    return str(Path(sys.executable).resolve())


class Node:
    """One node, seen from outside. A cluster's first node has its control plane."""

    def __init__(self, lab: layout.Layout, cluster: layout.Cluster) -> None:
        self.lab = lab
        self.cluster = cluster
        self.credentials = pki.Pki(cluster.control_plane.directory / "pki")

    # --- starting ------------------------------------------------------------------------------------------

    def write(self, tools: components.Tools, visible: tuple[Path, ...], now: dt.datetime) -> None:
        """Write credentials, configuration and the plan of the first process. Existing
        credentials are kept.
        """
        cluster = self.cluster
        for directory in (cluster.config / "cni", cluster.logs, cluster.imports, cluster.node):
            directory.mkdir(parents=True, exist_ok=True)
        if not self.credentials.file("tokens.csv").exists():
            shutil.rmtree(self.credentials.directory, ignore_errors=True)
            pki.make(
                self.credentials.directory,
                users=components.users(cluster),
                addresses=("127.0.0.1", cluster.node_address, cluster.networks.api_service),
                names=("localhost", "kubernetes.default.svc", cluster.name),
                now=now,
            )
        server = f"https://{files.host(cluster.control_plane.node_address)}:{layout.API_PORT}"
        authority = self.credentials.read("ca.crt")
        for user in ("controller-manager", "scheduler", "proxy", "kubelet"):
            token = self.credentials.token(components.kubelet_user(cluster) if user == "kubelet" else user)
            text = files.kubeconfig_with_token(server, authority, user, token)
            self._write(f"{user}.kubeconfig", text)
        on_a_disk = system.on_a_disk(cluster.node)
        self._write("kubelet.yaml", files.kubelet(cluster, self.credentials, on_a_disk=on_a_disk))
        self._write("proxy.yaml", files.kube_proxy(cluster.config / "proxy.kubeconfig", cluster.networks))
        runc = Path(tools.path("runc"))
        self._write("containerd.toml", files.containerd(cluster, runc=runc, cni=tools.cni))
        self._write("cni/10-pods.conflist", files.cni(cluster.networks))
        self._write("guard.nft", files.guard(cluster.networks))
        self._write("resolv.conf", "")
        keeper = files.keeper(cluster, self.credentials, nft=tools.path("nft"))
        self._write("keeper.json", json.dumps(keeper, indent=2))
        plan = components.init_plan(
            cluster,
            self.credentials,
            tools,
            python=python(),
            keeper=self.lab.programs / "keeper.py",
            visible=visible,
            mark=cluster.lab,
        )
        self._write("init.json", json.dumps(plan, indent=2))

    def start(self) -> None:
        """Start the node's first process and the forwarded port of its API server, unless they
        are running.
        """
        cluster = self.cluster
        if not self.running():
            # old groups slow kubelet down by seconds each
            system.remove_cgroups(f"{cluster.cgroup}/kubepods")
            system.make_cgroups(cluster)
            cluster.programs_file.unlink(missing_ok=True)
            system.spawn(
                (
                    "nsenter", f"--net={system.NETNS / cluster.netns}",
                    "unshare", "--mount", "--pid", "--uts", "--ipc", "--fork", "--kill-child",
                    python(), "-I", "-S", str(self.lab.programs / "init.py"),
                    str(cluster.config / "init.json"),
                ),
                log=cluster.logs / "init.log",
                mark=cluster.lab,
            )  # fmt: skip
        if cluster.first is not None:
            return
        listen = self.forward(layout.API_PORT, cluster.node_address, name=_API_FORWARD)
        text = files.kubeconfig_with_certificate(
            cluster.name, f"https://127.0.0.1:{listen}", self.credentials, pki.ADMINISTRATOR
        )
        cluster.kubeconfig.touch(mode=0o600)
        cluster.kubeconfig.write_text(text, encoding="utf-8")

    def switch_off(self) -> None:
        """End the node with all its pods at once, without a word to its cluster."""
        if (pid := self.first_process()) is not None:
            os.kill(pid, signal.SIGKILL)
            while system.alive(pid):
                time.sleep(0.02)

    def finish(self, busybox: bytes, progress: interface.Progress) -> None:
        """Wait until pods can run, and create the cluster's initial objects.

        Raises: interface.LabFailed with the last problem and the directory of the logs.
        """
        deadline = time.monotonic() + interface.READY_TIMEOUT_SECONDS
        self._wait_for_socket(deadline)
        self._import("pause", lambda target: target.write_bytes(pause_image(busybox)))
        if self.cluster.first is not None:
            progress(self.cluster.name, "copying the images")
            self.copy_images(Node(self.lab, self.cluster.first))
        progress(self.cluster.name, "waiting for the API server")
        client = self.client()
        for collection, document in objects.initial():
            while True:
                try:
                    client.create(collection, document)
                    break
                except (OSError, interface.LabFailed) as error:
                    self._wait(deadline, str(error))
        progress(self.cluster.name, "waiting for the node")
        while problem := client.problem(self.cluster.name) or self._not_running():
            self._wait(deadline, problem)
        progress(self.cluster.name, "ready")

    def _wait_for_socket(self, deadline: float) -> None:
        runs_from = time.monotonic() + _FIRST_PROCESS_SECONDS
        while True:
            try:
                self.ctr("version")
                return
            except interface.LabFailed as error:
                if time.monotonic() > runs_from and not self.running():
                    raise self._failed(f"its node has ended: {self._last_log_line('init')}") from error
                self._wait(deadline, str(error))

    def _wait(self, deadline: float, problem: str) -> None:
        """Wait a moment for the problem to disappear. Raise it if waiting longer is useless."""
        hopeless = [name for name, program in self.programs().items() if program["starts"] >= _STARTS]
        if hopeless:
            raise self._failed(f"{hopeless[0]} does not stay up: {self._last_log_line(hopeless[0])}")
        time.sleep(_POLL_SECONDS)
        if is_interrupted() or time.monotonic() > deadline:
            raise self._failed(problem)

    def _last_log_line(self, program: str) -> str:
        lines = (self.cluster.logs / f"{program}.log").read_text(errors="replace").strip().splitlines()
        return lines[-1][:300] if lines else "it said nothing"

    def _failed(self, problem: str) -> interface.LabFailed:
        return interface.LabFailed(f"cluster {self.cluster.name} is not ready: {problem}", self.cluster.logs)

    def _write(self, name: str, text: str) -> None:
        path = self.cluster.config / name
        path.touch(mode=0o600)
        path.write_text(text, encoding="utf-8")

    # --- running -------------------------------------------------------------------------------------------

    def client(self) -> api.Api:
        return api.Api(self.forwarded(_API_FORWARD), self.credentials)

    def first_process(self) -> int | None:
        """Return the process id of the node's PID 1 on this machine; None if it is not running."""
        config_path = str(self.cluster.config / "init.json").encode()
        return next((pid for pid in system.first_processes() if config_path in system.arguments(pid)), None)

    def running(self) -> bool:
        return self.first_process() is not None

    def programs(self) -> dict[str, dict[str, Any]]:
        """Return the state of the node's programs, as its first process reports it; empty before the first
        report.
        """
        try:
            states: dict[str, dict[str, Any]] = json.loads(
                self.cluster.programs_file.read_text(encoding="utf-8")
            )
        except (OSError, ValueError):
            return {}
        return states

    def _not_running(self) -> str:
        """Return the message about a program that should be running but is not; empty if all are."""
        states = self.programs()
        if not states:
            return "the node's first process has said nothing yet"
        for name, program in states.items():
            if program["state"] not in ("running", "done"):
                return f"{name} is {program['state']}"
        return ""

    def problem(self) -> str:
        """Return why pods cannot run here; empty if they can."""
        if not self.running():
            return "the node is off"
        try:
            return self.client().problem(self.cluster.name) or self._not_running()
        except OSError as error:
            return f"its credentials cannot be read: {error.strerror}"

    def enter(self, *argv: str) -> tuple[str, ...]:
        """Return the same command for the node's file system, processes and network.

        Raises: interface.LabFailed if the node is not running.
        """
        pid = self.first_process()
        if pid is None:
            raise interface.LabFailed(f"the node of {self.cluster.name} is off")
        options = ("--mount", "--pid", "--uts", "--ipc", "--net")
        return ("nsenter", f"--target={pid}", *options, *argv)

    def run(self, *argv: str) -> str:
        """Run a command on the node. Raises: interface.LabFailed with its output."""
        return system.run(network.Command(self.enter(*argv)))

    def ctr(self, *argv: str) -> str:
        tools = json.loads((self.cluster.config / "init.json").read_text(encoding="utf-8"))
        directory = tools["environment"]["PATH"].split(":")[0]
        return self.run(
            f"{directory}/ctr", f"--address={files.CONTAINERD_SOCKET}", "--namespace=k8s.io", *argv
        )

    def load(self, archive_path: Path) -> None:
        """Import an image archive.

        The node cannot see it on this machine, so it is first linked into the node's file system, or copied
        if that is on another disk. An archive may have gigabytes.
        """

        def bring(target: Path) -> None:
            try:
                os.link(archive_path.resolve(strict=True), target)
            except OSError:
                shutil.copyfile(archive_path, target)

        self._import(archive_path.name, bring)

    def copy_images(self, source: Node) -> None:
        """Import the images of another node that this one lacks."""
        names = sorted(source.image_names() - self.image_names())
        if not names:
            return
        exported = source.cluster.imports / f"for-{self.cluster.name}.tar"
        try:
            source.ctr("images", "export", str(exported), *names)
            self.load(exported)
        finally:
            exported.unlink(missing_ok=True)

    def image_names(self) -> set[str]:
        return {name for name in self.ctr("images", "list", "--quiet").split() if "sha256:" not in name}

    def _import(self, name: str, bring: Callable[[Path], object]) -> None:
        target = self.cluster.imports / f"{threading.get_ident()}-{name}"
        try:
            bring(target)
            self.ctr("images", "import", "--no-unpack=false", str(target))
        finally:
            target.unlink(missing_ok=True)
        self._share_layers()

    def _share_layers(self) -> None:
        """Let large image layers be the same files as on the lab's other nodes, to save disk space."""
        for layer in self.cluster.image_layers.glob("*"):
            try:
                if layer.stat().st_size < _SHARED_BYTES:
                    continue
            except FileNotFoundError:  # containerd has just collected it
                continue
            for neighbour in self.lab.clusters:
                same, link = neighbour.image_layers / layer.name, self.cluster.imports / layer.name
                with contextlib.suppress(OSError):  # the other node does not have it
                    if not same.samefile(layer):
                        os.link(same, link)
                        link.replace(layer)
                        break

    # --- ports ----------------------------------------------------------------------------------------------

    def forward(self, target_port: int, address: str, *, name: str | None = None) -> int:
        """Return a port of this machine that is forwarded to an address that the node can reach. It is always
        the same port.
        """
        name = name or f"{address}-{target_port}"
        file = self.cluster.directory / "forwards" / name
        argv = (
            python(), "-I", "-S", str(self.lab.programs / "forward.py"),
            str(system.NETNS / self.cluster.netns), address, str(target_port),
        )  # fmt: skip
        before = "0"
        with contextlib.suppress(FileNotFoundError):
            before = file.read_text(encoding="utf-8")
            if any(
                system.arguments(pid)[: len(argv)] == [part.encode() for part in argv]
                for pid in system.pids()
            ):
                return int(before)
        file.unlink(missing_ok=True)
        file.parent.mkdir(parents=True, exist_ok=True)
        log = self.cluster.logs / f"forward-{name}.log"
        pid = system.spawn((*argv, before, str(file)), log=log, mark=self.cluster.lab)
        deadline = time.monotonic() + interface.READY_TIMEOUT_SECONDS
        while not file.exists():
            if time.monotonic() > deadline or not system.alive(pid):
                raise interface.LabFailed(
                    f"no port leads to {address}:{target_port} of {self.cluster.name}; see {log}"
                )
            time.sleep(0.02)
        return self.forwarded(name)

    def forwarded(self, name: str) -> int:
        return int((self.cluster.control_plane.directory / "forwards" / name).read_text("utf-8"))


def pause_image(busybox: bytes) -> bytes:
    """Return the pause image. Its process sleeps to keep a pod's namespaces open."""
    forever = str(2**31 - 1)
    return archive.of_program(files.PAUSE_IMAGE, busybox, ("/bin/busybox", "sleep", forever))
