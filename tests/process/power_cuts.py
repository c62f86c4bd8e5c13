"""Cuts the power of a standalone edge, or of the hub's aggregator, at a failpoint.

A sandbox sees neither `sitecustomize` nor the directory of failpoints. So all programs run from a copy of
Hanse, in which a process that reaches the planned failpoint stops itself. The test then stops all other
processes of that machine, so that none sees another die, and lets the disk lose what was not synced.
"""

from __future__ import annotations

import contextlib
import fnmatch
import os
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path

from tests.fakes import sandbox_host, sync_stamps
from tests.process import machines

ROOT = Path(__file__).resolve().parents[2]

DISPOSABLE = {
    "logs and compiled code": ("*.log", "*.pyc"),
    "the agent's notes for its owner": ("edge/state/situation.json", "edge/state/report.json"),
    "the gate's notes for the agent": ("*/activity.json", "*/turn", "*/answered", "*/stream.json"),
    "what the gate derives from its audit log": ("*/audit/head.json",),
    "what the agent removes at its start": ("edge/state/trial/*",),
    "the outcome of a division, which the next agent repeats": ("*/summary.json",),
    "what the aggregator removes at its start": ("*/work/app/*",),
    "how far the journal's index is known to be durable": ("*/journal/committed",),
    "the count of a journal's writers, which only running ones compare": ("*/journal/lock",),
    "the test app's sign that it waits": ("*/seen.json",),
}
"""All that may stay unsynced while an app trains, by reason."""

SETTLING_SECONDS = 60
"""A file that is still unsynced after this time was not merely being written."""

_STOPS_AT_THE_PLAN = """

_visits = {}


def reach(name):
    planned = Path(__file__).with_name("cut-at").read_text()
    if planned.partition(" ")[0] == name:
        _visits[planned] = _visits.get(planned, 0) + 1
        if _visits[planned] == int(planned.partition(" ")[2] or 1):
            os.kill(os.getpid(), signal.SIGSTOP)
"""

_STAMPS_EACH_SYNC = """

from federation.system import sync_stamps

os.fsync = os.fdatasync = sync_stamps.sync
sync_tree = sync_stamps.sync_tree
"""


class Code:
    """The copy of Hanse. variables: make a program use it."""

    def __init__(self, directory: Path, *, stamps: bool) -> None:
        for package in ("coordinator", "edge_agent", "federation", "hanse"):
            shutil.copytree(ROOT / package, directory / package, symlinks=True)
        for resources in ("crds", "manifests", "requirements"):
            (directory / resources).symlink_to(ROOT / resources)
        self._system = directory / "federation" / "system"
        self._append("failpoints.py", _STOPS_AT_THE_PLAN)
        if stamps:
            shutil.copy(sync_stamps.__file__, self._system)
            self._append("operating_system.py", _STAMPS_EACH_SYNC)
        self.variables = {"PYTHONPATH": str(directory), "PYTHONSAFEPATH": "1"}
        self.plan("")

    def plan(self, moment: str) -> None:
        """moment: a failpoint, and optionally the number of a process's visit, such as "client.link-up 2"."""
        (self._system / "next-cut").write_text(moment)
        (self._system / "next-cut").replace(self._system / "cut-at")

    def _append(self, name: str, text: str) -> None:
        with (self._system / name).open("a") as module:
            module.write(text)


class StampedDisk:
    """Needs no mount, and knows which files were not synced. It loses no names, unlike `fakes/power.py`."""

    def __init__(self) -> None:
        self._cuts = 0

    def check(self, directory: Path) -> None:
        """Fail if a file is neither synced nor disposable. Call it while all programs wait."""
        deadline = time.monotonic() + SETTLING_SECONDS
        while undeclared := list(filter(_is_undeclared, sync_stamps.list_unsynced(directory))):
            assert time.monotonic() < deadline, f"neither synced nor disposable: {undeclared}"
            time.sleep(0.1)

    def stop(self, directory: Path) -> None:
        self._cuts += 1
        sync_stamps.cut(directory, leaves_zeros=self._cuts % 2 == 0)

    def start(self) -> None:
        pass


class XfsDisk:
    """A real file system, which is shut down without flushing its log."""

    def __init__(self, image: Path, directory: Path) -> None:
        sandbox_host.install("mkfs.xfs", "xfsprogs")
        self._image, self._directory = image, directory
        image.touch()
        os.truncate(image, 400 * 2**20)
        subprocess.run(["mkfs.xfs", "-q", image], check=True)
        directory.mkdir()
        subprocess.run(["mount", "-o", "loop", image, directory], check=True)

    def check(self, _: Path) -> None:
        pass

    def stop(self, _: Path) -> None:
        subprocess.run(["xfs_io", "-x", "-c", "shutdown", self._directory], check=True)

    def start(self) -> None:
        subprocess.run(["umount", self._directory], check=True)
        # A mount namespace that another test has created meanwhile keeps the dead file system of this image
        # alive, and mount would return that one.
        copy = self._image.with_suffix(".next")
        subprocess.run(["cp", "--sparse=always", self._image, copy], check=True)
        copy.replace(self._image)
        subprocess.run(["mount", "-o", "loop,nouuid", self._image, self._directory], check=True)

    def close(self) -> None:
        subprocess.run(["umount", "--lazy", self._directory], check=True)


def wait_for_edge(site: machines.Site) -> None:
    """Wait until a process of the edge has reached the planned moment."""
    agent = site.agent
    site.until(lambda: any(_read_state(pid) == "T" for pid in _list_family(agent.pid)) or agent.poll())
    assert agent.poll() is None, site.diagnostics()


def cut_edge(site: machines.Site, disk: StampedDisk | XfsDisk, directory: Path) -> None:
    """Return when the machine is off. directory: all that is on its disk."""
    agent = site.agent.pid
    stopped: set[int] = set()
    while running := set(_list_family(agent)) - stopped:
        _send(running, signal.SIGSTOP)
        site.until(lambda running=running: all(_read_state(pid) in "TZ" for pid in running))
        stopped |= running
    disk.stop(directory)
    _send(stopped, signal.SIGKILL)
    site.end(signal.SIGKILL)
    site.until(lambda: all(_read_state(pid) == "Z" for pid in stopped))
    disk.start()


def stop_aggregator(site: machines.Site, disk: StampedDisk, hub: machines.Hub) -> int:
    """Wait for the planned moment, and damage the aggregator's files. Return the process to kill."""

    def list_stopped() -> list[int]:
        return [pid for pid in _list_family(os.getpid()) if _read_state(pid) == "T"]

    site.until(list_stopped)
    (aggregator,) = list_stopped()
    for directory in (hub.place / "aggregators", hub.place / "models"):
        disk.stop(directory)
    return aggregator


def _is_undeclared(name: str) -> bool:
    return not any(fnmatch.fnmatch(name, pattern) for group in DISPOSABLE.values() for pattern in group)


def _list_family(pid: int) -> Iterator[int]:
    yield pid
    with contextlib.suppress(OSError):
        for children in Path(f"/proc/{pid}/task").glob("*/children"):
            with contextlib.suppress(OSError):
                for child in children.read_text().split():
                    yield from _list_family(int(child))


def _read_state(pid: int) -> str:
    """Return T if all threads have stopped, Z if the process is gone, and otherwise R."""
    try:
        threads = list(Path(f"/proc/{pid}/task").iterdir())
        states = {(thread / "stat").read_text().rpartition(")")[2].split()[0] for thread in threads}
    except OSError:
        return "R" if Path(f"/proc/{pid}").exists() else "Z"
    return states.pop() if states in ({"T"}, {"Z"}) else "R"


def _send(pids: set[int], number: signal.Signals) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)
