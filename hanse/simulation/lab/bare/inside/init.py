"""The first process of a cluster's node: creates the node's file system, and starts and restarts its
programs.

A node needs a process that is PID 1 in its own namespaces, so that killing this one process ends the node
with all its pods, mounts and namespaces.

It is started in new mount, pid, uts and ipc namespaces, within the cluster's network namespace:
    python -I -S init.py PLAN.json
Standard library only. `components.init_plan` creates the plan.

A program can wait for these signs: `tcp:HOST:PORT` accepts connections, `unix:PATH` accepts connections,
`https:HOST:PORT/PATH` returns 200, `done:NAME` has ended successfully.
"""

from __future__ import annotations

import ctypes
import http.client
import json
import os
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

MS_RDONLY, MS_REMOUNT, MS_BIND, MS_REC, MS_PRIVATE, MS_SHARED = 1, 32, 4096, 16384, 1 << 18, 1 << 20
MNT_DETACH = 2
PIVOT_ROOT = {"x86_64": 155, "aarch64": 41}

# The node sees only the machine's programs and settings, read-only, and the kernel's devices. Everything else
# is its own.
PROGRAMS = ("bin", "sbin", "lib", "lib32", "lib64", "libx32", "usr", "etc")
KERNEL = ("dev", "sys")
OWN = {
    "var/lib": 0o755,
    "var/lib/etcd": 0o700,
    "var/log": 0o755,
    "var/tmp": 0o1777,
    "tmp": 0o1777,
    "root": 0o700,
}
EMPTY = ("srv", "mnt", "opt", "home", "run", "proc")

_libc = ctypes.CDLL(None, use_errno=True)


def main() -> None:
    """Set up the node, and keep its programs running until killed."""
    plan = json.loads(Path(sys.argv[1]).read_text(encoding="utf-8"))
    enter(Path(plan["root"]), plan["visible"], plan["shared"])
    socket.sethostname(plan["hostname"])
    for name, value in plan["sysctls"].items():
        Path("/proc/sys", name).write_text(value, encoding="utf-8")
    for directory in plan["directories"]:
        Path(directory).mkdir(parents=True, exist_ok=True)
    for source, target in plan["copies"]:
        Path(target).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(source, target)
    Supervisor(plan).run()


# --- the node's file system ---------------------------------------------------------------------------------


def enter(root: Path, visible: list[list[Any]], shared: list[list[str]]) -> None:
    """Make `root` this process's `/`, containing the machine's programs.

    shared: directories of another node, each with its path on this one.
    """
    mount("none", "/", flags=MS_REC | MS_PRIVATE)
    root.mkdir(parents=True, exist_ok=True)
    bind(root, root)
    for name in PROGRAMS:
        source = Path("/", name)
        if source.is_symlink():
            link = root / name
            if not link.is_symlink():
                link.symlink_to(source.readlink())
        elif source.is_dir():
            bind(source, root / name, recursive=True, writable=False)
    for name in KERNEL:
        bind(Path("/", name), root / name, recursive=True)
    for name, mode in OWN.items():
        (root / name).mkdir(parents=True, exist_ok=True)
        (root / name).chmod(mode)
    for name in EMPTY:
        (root / name).mkdir(exist_ok=True)
    mount("proc", str(root / "proc"), "proc")
    mount("tmpfs", str(root / "run"), "tmpfs", data="mode=755")
    (root / "run/lock").mkdir()
    for name in ("run", "lock"):
        link = root / "var" / name
        if not link.is_symlink():
            link.symlink_to("/run" if name == "run" else "/run/lock")
    for path, writable in visible:
        if Path(path).parts[1] not in PROGRAMS:
            bind(Path(path), Path(f"{root}{path}"), writable=writable)
    for directory, path in shared:
        bind(Path(directory), Path(f"{root}{path}"))
    os.chdir(root)
    if _libc.syscall(PIVOT_ROOT[os.uname().machine], b".", b"."):
        raise _error("pivot_root")
    # This also removes the copies of all other mounts of the machine, including other labs' namespaces.
    if _libc.umount2(b".", MNT_DETACH):
        raise _error("umount")
    os.chdir("/")
    mount("none", "/", flags=MS_REC | MS_SHARED)  # kubelet passes mounts on to containers


def bind(source: Path, target: Path, *, recursive: bool = False, writable: bool = True) -> None:
    """Mount a directory at a second path."""
    target.mkdir(parents=True, exist_ok=True)
    mount(str(source), str(target), flags=MS_BIND | (MS_REC if recursive else 0))
    if not writable:
        mount("none", str(target), flags=MS_BIND | MS_REMOUNT | MS_RDONLY)


def mount(source: str, target: str, kind: str = "none", *, flags: int = 0, data: str = "") -> None:
    """Mount a file system. Raises: OSError."""
    if _libc.mount(source.encode(), target.encode(), kind.encode(), ctypes.c_ulong(flags), data.encode()):
        raise _error(f"mount {source} on {target}")


def _error(action: str) -> OSError:
    number = ctypes.get_errno()
    return OSError(number, f"{action}: {os.strerror(number)}")


# --- the node's programs ------------------------------------------------------------------------------------


class Running:
    """One program of the plan, and its state."""

    def __init__(self, program: dict[str, Any]) -> None:
        self.name: str = program["name"]
        self.program = program
        self.process: subprocess.Popen[bytes] | None = None
        self.state = "waiting"
        self.exit: int | None = None
        self.starts = 0
        self.started_at = 0.0
        self.not_before = 0.0
        self.restart_delay = 0.0


class Supervisor:
    """Starts programs when their signs are present, restarts them when they end, and reaps orphaned
    processes.
    """

    POLL_SECONDS = 0.15
    MAXIMUM_DELAY_SECONDS = 4.0
    STEADY_SECONDS = 20.0  # a program that ran for this long is restarted at once

    def __init__(self, plan: dict[str, Any]) -> None:
        self._programs = [Running(program) for program in plan["programs"]]
        self._environment = {**plan["environment"], **plan["mark"]}
        self._logs = Path(plan["logs"])
        self._report = Path(plan["report"])
        self._last_report = ""

    def run(self) -> None:
        # a signal handler is needed so that the signal interrupts the sleep below
        signal.signal(signal.SIGCHLD, lambda *_: None)
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
        while True:
            self._reap()
            readiness: dict[str, bool] = {}
            for running in self._programs:
                if running.process is None and running.state != "done":
                    self._start_when_ready(running, readiness)
            self._write_report()
            if sys.platform == "linux":  # always, but mypy also checks this file for macOS
                signal.sigtimedwait([], self.POLL_SECONDS)

    def _start_when_ready(self, running: Running, readiness: dict[str, bool]) -> None:
        if time.monotonic() < running.not_before:
            return
        for sign in running.program["after"]:
            if sign not in readiness:
                readiness[sign] = self._is_available(sign)
            if not readiness[sign]:
                return
        with (self._logs / f"{running.name}.log").open("ab") as log:
            running.process = subprocess.Popen(
                running.program["argv"],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=subprocess.STDOUT,
                env={**self._environment, **running.program["environment"]},
                start_new_session=True,
            )
        running.state = "running"
        running.starts += 1
        running.started_at = time.monotonic()

    def _reap(self) -> None:
        while True:
            try:
                pid, status = os.waitpid(-1, os.WNOHANG)
            except ChildProcessError:
                return
            if pid == 0:
                return
            for running in self._programs:
                if running.process is not None and running.process.pid == pid:
                    self._ended(running, os.waitstatus_to_exitcode(status))

    def _ended(self, running: Running, code: int) -> None:
        assert running.process is not None
        running.process.returncode = code  # the process was reaped here, which the object does not notice
        running.process = None
        running.exit = code
        now = time.monotonic()
        if running.program["once"] and code == 0:
            running.state = "done"
            return
        running.state = "ended"
        steady = now - running.started_at > self.STEADY_SECONDS
        running.restart_delay = (
            0.3 if steady else min(max(0.3, running.restart_delay * 2), self.MAXIMUM_DELAY_SECONDS)
        )
        running.not_before = now + running.restart_delay

    def _is_available(self, sign: str) -> bool:
        kind, _, subject = sign.partition(":")
        if kind == "done":
            return any(running.name == subject and running.state == "done" for running in self._programs)
        try:
            if kind == "unix":
                with socket.socket(socket.AF_UNIX) as client:
                    client.settimeout(1)
                    client.connect(subject)
                return True
            address, _, path = subject.partition("/")
            host, _, number = address.rpartition(":")
            if kind == "tcp":
                socket.create_connection((host, int(number)), timeout=1).close()
                return True
            return is_healthy(host, int(number), f"/{path}")
        except (OSError, http.client.HTTPException):
            return False

    def _write_report(self) -> None:
        """Write the state of all programs to a file when it has changed."""
        report = json.dumps(
            {
                running.name: {
                    "state": running.state,
                    "starts": running.starts,
                    "exit": running.exit,
                    "pid": running.process.pid if running.process else None,
                }
                for running in self._programs
            }
        )
        if report != self._last_report:
            part = self._report.with_suffix(".part")
            part.write_text(report, encoding="utf-8")
            part.replace(self._report)
            self._last_report = report


def is_healthy(host: str, port: int, path: str) -> bool:
    """Whether this address of the node's own API server returns 200. No other program can listen there."""
    context = ssl.create_default_context()
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    connection = http.client.HTTPSConnection(host, port, timeout=10, context=context)
    try:
        connection.request("GET", path)
        return connection.getresponse().status == 200
    finally:
        connection.close()


if __name__ == "__main__":
    main()
