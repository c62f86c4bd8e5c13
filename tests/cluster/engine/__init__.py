"""Docker and kind for tests: this machine's own, or ones that live as long as the tests.

Linux as root is enough for an engine. Its programs are unpacked from Debian packages, kind and the node image
are made here, and nothing is installed. It runs in a separate network namespace, so the machine's firewall
stays as it is.
"""

from __future__ import annotations

import contextlib
import ctypes
import dataclasses
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import IO

import pytest

from hanse.installation.distribution import cache
from hanse.simulation.lab import hosttools, kind, programs, releases
from hanse.simulation.lab.bare import system
from tests.cluster import labs
from tests.cluster.engine import node
from tests.programs import KIND

PROGRAMS = releases.HostTools(
    "docker.io",
    (
        "containerd",
        "containerd-shim-runc-v2",
        "docker",
        "docker-proxy",
        "dockerd",
        "iptables",
        "ip6tables",
        "runc",
    ),
)
IMAGE = "hanse.dev/tests/node:1"
RUNC = Path(__file__).with_name("runc.py")


@dataclass(frozen=True)
class Engine:
    """How commands reach Docker and kind."""

    environment: dict[str, str] = field(default_factory=dict)
    """More than this process has."""
    network: Path | None = None
    """Its network namespace, unless it is the machine's own engine."""

    @property
    def enter(self) -> tuple[str, ...]:
        """What to put before a command, so that it sees the ports of containers."""
        return ("nsenter", f"--net={self.network}") if self.network else ()

    def run(self, *command: str | Path) -> subprocess.CompletedProcess[str]:
        """Run a command to its end."""
        environment = {**os.environ, **self.environment}
        return subprocess.run([*self.enter, *command], capture_output=True, text=True, env=environment)

    @contextlib.contextmanager
    def entered(self) -> Iterator[None]:
        """Let this thread, and all that it starts, reach Docker and its containers.

        With an engine of the tests, they reach nothing else meanwhile.
        """
        with pytest.MonkeyPatch.context() as patch, contextlib.ExitStack() as stack:
            for name, value in self.environment.items():
                patch.setenv(name, value)
            if self.network:
                stack.callback(_enter_network, stack.enter_context(Path("/proc/thread-self/ns/net").open()))
                _enter_network(stack.enter_context(self.network.open()))
            yield


def _enter_network(namespace: IO[str]) -> None:
    """Python has os.setns only from 3.12."""
    if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), 0):
        raise OSError(ctypes.get_errno(), f"cannot enter {namespace.name}")


@contextlib.contextmanager
def running(name: str, directory: Path, print_step: cache.Progress) -> Iterator[Engine]:
    """This machine's engine, or one that is gone afterwards, with its containers and their data.

    name: of its network namespace; what a killed run left under it is removed.
    Raises: programs.ProgramsMissing, debian.PackagesMissing.
    """
    if not kind.missing():
        yield Engine()
        return
    # Another lock than that of the programs, which a build holds for minutes.
    root = cache.directory(os.environ) / "tests" / "engine"
    # kubeadm starts etcd with options of the pinned version, which an older package lacks.
    needed = releases.programs(releases.kubernetes(releases.READY_MADE), programs.architecture())
    (etcd,) = (program for program in needed if program.name == "etcd")
    programs.ensure_program(dataclasses.replace(etcd, packages=None), print_step)
    installed = programs.ensure(releases.READY_MADE, print_step)
    kubeadm_here = releases.kubeadm(installed.version.removeprefix("v"), programs.architecture())
    kubeadm, kind_here = (
        programs.ensure_program(kubeadm_here, print_step),
        programs.ensure_program(KIND, print_step),
    )
    with cache.locked(root, "engine", print_step):
        cache.remove_partial(root)
        hosttools.unpack([PROGRAMS], root, print_step)
        archive = node.archive(root, installed, kubeadm, print_step)
    tools = directory / "bin"
    tools.mkdir()
    (tools / "kind").symlink_to(kind_here)
    runc = tools / "runc-for-nodes"
    runc.write_text(f'#!/bin/sh\nexec {sys.executable} -I -S {RUNC} "$@"\n')
    runc.chmod(0o755)
    path = f"{tools}:{root / f'host-{PROGRAMS.package}' / 'bin'}:{os.environ['PATH']}:{hosttools.SYSTEM_PATH}"
    socket = f"unix://{directory / 'docker.sock'}"
    engine = Engine(
        {"DOCKER_HOST": socket, "PATH": path, "HANSE_NODE_IMAGE": IMAGE},
        Path("/run/netns", name),
    )
    _remove(name)
    subprocess.run(["ip", "netns", "add", name], check=True)
    subprocess.run(["ip", "-n", name, "link", "set", "lo", "up"], check=True)
    command = (
        *engine.enter, "unshare", "--mount", "--propagation=private", "--pid", "--fork", "--kill-child",
        "--mount-proc", "dockerd", "--host", socket, "--data-root", str(directory / "data"),
        "--exec-root", str(directory / "run"), "--pidfile", str(directory / "docker.pid"),
        "--storage-driver", "overlay2", "--cgroup-parent", f"/{name}",
        "--exec-opt", "native.cgroupdriver=cgroupfs", "--default-cgroupns-mode", "private",
        "--add-runtime", f"nodes={runc}", "--default-runtime", "nodes",
    )  # fmt: skip
    log = directory / "dockerd.log"
    try:
        with log.open("w") as out:
            process = subprocess.Popen(
                command, stdout=out, stderr=out, env={**os.environ, **engine.environment}
            )
        while engine.run("docker", "info").returncode:
            assert process.poll() is None, log.read_text()
            time.sleep(0.2)
        print_step("importing the node image")
        done = engine.run("docker", "import", *node.CHANGES, archive, IMAGE)
        assert done.returncode == 0, done.stderr
        # The first container creates the control group.
        engine.run("docker", "run", "--rm", "--network=none", "--entrypoint=true", IMAGE)
        labs.raise_processor_share(name)
        yield engine
    finally:
        _remove(name)
        process.wait()
        shutil.rmtree(directory / "data")


def _remove(name: str) -> None:
    """End what runs in the namespace. With dockerd its process namespace ends, and each container."""
    if not Path("/run/netns", name).exists():
        return
    listing = subprocess.run(["ip", "netns", "pids", name], capture_output=True, text=True, check=True)
    for pid in map(int, listing.stdout.split()):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, 9)
    subprocess.run(["ip", "netns", "del", name], check=True)
    system.remove_cgroups(name)
