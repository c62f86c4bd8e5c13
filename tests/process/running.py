"""Runs `hanse simulate` as a subprocess in its own directory, and finds what the run leaves there.

The processes of a run are found even if their parent has changed: those of the federation by their log and
their directory, the others by the run's own TMPDIR.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import json
import os
import signal
import stat
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from fnmatch import fnmatch
from pathlib import Path
from typing import Any

from federation.system import forks, forkserver, interpreter, operating_system
from hanse.simulation.lab.bare import system
from tests.fakes import waiting

ROOT = Path(__file__).resolve().parents[2]


@functools.cache
def _loop() -> asyncio.AbstractEventLoop:
    loop = asyncio.new_event_loop()
    threading.Thread(target=loop.run_forever, daemon=True).start()
    return loop


class Command:
    """A process of `forks.start`, for tests without an event loop."""

    def __init__(self, argv: Sequence[str], **options: Any) -> None:
        self._process = asyncio.run_coroutine_threadsafe(forks.start(argv, **options), _loop()).result()
        self.pid = self._process.pid

    @property
    def returncode(self) -> int | None:
        return self._process.returncode

    def poll(self) -> int | None:
        return self._process.returncode

    def wait(self) -> int:
        return asyncio.run_coroutine_threadsafe(self._process.wait(), _loop()).result()

    def send_signal(self, number: int) -> None:
        if self.returncode is None:
            os.kill(self.pid, number)

    def kill(self) -> None:
        """Return when the process has ended."""
        with contextlib.suppress(ProcessLookupError):
            self.send_signal(signal.SIGKILL)
        self.wait()


class Run:
    """One `hanse ...` command, started; its output goes to files below its place."""

    def __init__(
        self,
        place: Path,
        *arguments: object,
        environment: Mapping[str, str] | None = None,
        as_installed: bool = False,
        module: str = "tests.process.patient",
        server: str = "",
    ) -> None:
        """Start it. `place` is an existing empty directory: the working directory, with tmp/ as TMPDIR.

        as_installed: just as a user's shell starts it, where its own processes or its patience matter. Else
        it and its processes are forks of the session's server, and it waits as long as it takes.
        module: the program to run in place of `hanse`.
        server: the fork server of that program, in place of the session's.
        """
        self.place = place
        self.temporary = place / "tmp"
        self.temporary.mkdir(exist_ok=True)
        self.arguments = [str(argument) for argument in arguments]
        self.listened: set[int] = set()
        self.addresses: set[str] = set()
        module = "hanse.cli.main" if as_installed else module
        argv = interpreter.command(module, *self.arguments)
        variables = {"TMPDIR": str(self.temporary), "PYTHONPATH": str(ROOT), "COLUMNS": "200"}
        variables["XDG_STATE_HOME"] = str(place / "user-state")
        variables |= os.environ | variables | dict(environment or {})
        server = "" if as_installed else server or os.environ.get(forkserver.VARIABLE, "")
        if as_installed:
            variables.pop(forkserver.VARIABLE, None)
        with (
            Path(os.devnull).open("rb") as nothing,
            (place / "stdout").open("wb") as out,
            (place / "stderr").open("wb") as err,
        ):
            streams = {"stdin": nothing.fileno(), "stdout": out.fileno(), "stderr": err.fileno()}
            self.process = Command(argv, directory=place, environment=variables, server=server, **streams)

    # -- while it runs -----------------------------------------------------------------------------

    def until(self, happened: Callable[[], object], description: str) -> None:
        """Wait until `happened` is true; the run must not end before."""

        def holds() -> object:
            ended = self.process.poll() is not None
            done = happened()
            assert done or not ended, f"the run ended before {description}"
            return done

        waiting.until(holds, lambda: f"waited for: {description}\n{self.diagnostics()}")

    def signal(self, number: signal.Signals) -> None:
        """Send a signal to the command alone, as `kill` does."""
        self.process.send_signal(number)

    def wait(self) -> int:
        """Return the exit code."""
        with waiting.explained(self.diagnostics):
            return self.process.wait()

    def end(self) -> None:
        """Kill the processes of the run that are left."""
        self.process.kill()
        for pid in self.processes():
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

    # -- what it said ------------------------------------------------------------------------------

    @property
    def stdout(self) -> str:
        return (self.place / "stdout").read_text()

    @property
    def stderr(self) -> str:
        return (self.place / "stderr").read_text()

    @property
    def report(self) -> dict[str, Any]:
        """The one object of `-o json`."""
        document: dict[str, Any] = json.loads(self.stdout)
        assert isinstance(document, dict)
        return document

    def cluster(self, name: str) -> dict[str, Any]:
        """What the report says of one edge."""
        clusters: list[dict[str, Any]] = self.report["clusters"]
        return next(entry for entry in clusters if entry["name"] == name)

    def diagnostics(self) -> str:
        """Everything that helps to understand a failed test."""
        parts = [
            f"hanse {' '.join(self.arguments)}",
            "--- stdout",
            self.stdout[-4000:],
            "--- stderr",
            self.stderr[-4000:],
        ]
        for log in sorted(files(self.place, "*.log")):
            parts += [f"--- {log.name}", log.read_text(errors="replace")[-1500:]]
        return "\n".join(parts)

    # -- processes and files of the run --------------------------------------------------------------

    def processes(self) -> dict[int, Path]:
        """The living processes of the run, but for the command itself: their logs, by process id."""
        logs = {}
        for pid, log in operating_system.error_files(set(system.pids()) - {self.process.pid}).items():
            with contextlib.suppress(OSError):
                if self._owns(Path(f"/proc/{pid}"), log):
                    logs[pid] = log
        return logs

    def _owns(self, process: Path, log: Path) -> bool:
        if log.parent.name != "logs":
            return f"TMPDIR={self.temporary}".encode() in (process / "environ").read_bytes().split(b"\0")
        is_kept = str(log.parent.parent) in self.arguments
        return is_kept or (process / "cwd").readlink().is_relative_to(self.place)

    def pid(self, name: str) -> int:
        """Return the process that writes logs/NAME.log."""
        pids = [pid for pid, log in self.processes().items() if log.stem == name]
        assert len(pids) == 1, f"processes of {name}: {pids}\n{self.diagnostics()}"
        return pids[0]

    def listening(self) -> set[int]:
        """The TCP ports on which processes of the run listen now; they are remembered for `left_behind`."""
        inodes = set()
        for pid in (*self.processes(), self.process.pid):
            with contextlib.suppress(OSError):
                for descriptor in Path(f"/proc/{pid}/fd").iterdir():
                    with contextlib.suppress(OSError):
                        inodes.add(str(descriptor.readlink()))
        addresses = {
            (port, address) for port, inode, address in _listeners() if f"socket:[{inode}]" in inodes
        }
        self.listened |= {port for port, _ in addresses}
        self.addresses |= {address for _, address in addresses}
        return {port for port, _ in addresses}

    def left_behind(self) -> list[str]:
        """Processes, sockets and temporary files that are still there, and results that it did not name."""
        left = [f"process {pid}: {log}" for pid, log in self.processes().items()]
        open_ports = {port for port, _, _ in _listeners()}
        left += [f"port {port} is listened on" for port in sorted(self.listened & open_ports)]
        left += [f"file {path}" for path in files(self.temporary)]
        if self.process.returncode != -signal.SIGKILL:  # else it could tell nothing
            printed = self.stdout + self.stderr
            runs = self.place.glob("hanse-runs/*")
            left += [f"results {run}" for run in runs if f"hanse-runs/{run.name}" not in printed]
        return left

    def assert_nothing_left(self) -> None:
        assert self.left_behind() == []

    def until_nothing_is_left(self) -> None:
        """Wait for processes that end by themselves, because no process is left that could end them."""
        waiting.until(lambda: not self.left_behind(), lambda: "\n".join(self.left_behind()))

    def key_files(self) -> Iterator[Path]:
        """Every private key below the run's directory, in files with any name."""
        for path in files(self.place):
            with contextlib.suppress(OSError):
                if path.is_file() and not path.is_symlink() and b"PRIVATE KEY" in path.read_bytes():
                    yield path


def simulate(place: Path, *arguments: object, **options: Any) -> Run:
    """Run `hanse simulate ... -o json` to its end."""
    return complete(place, "simulate", *arguments, "-o", "json", **options)


def complete(place: Path, *arguments: object, **options: Any) -> Run:
    """Run a command to its end, with the options of `Run`."""
    run = Run(place, *arguments, **options)
    try:
        run.wait()
    finally:
        run.end()
    return run


def files(directory: Path, pattern: str = "*") -> Iterator[Path]:
    """What is below a directory where processes write and delete: `rglob` fails if one goes under it."""
    for place, directories, names in os.walk(directory):
        yield from (Path(place, name) for name in (*directories, *names) if fnmatch(name, pattern))


def mode(path: Path) -> int:
    """The permission bits."""
    return stat.S_IMODE(path.stat().st_mode)


def _listeners() -> Iterator[tuple[int, int, str]]:
    """Port, inode and address (as the kernel writes it) of every listening TCP socket of this machine."""
    for table in ("/proc/net/tcp", "/proc/net/tcp6"):
        with contextlib.suppress(OSError):
            for line in Path(table).read_text().splitlines()[1:]:
                fields = line.split()
                if fields[3] == "0A":
                    address, _, port = fields[1].rpartition(":")
                    yield int(port, 16), int(fields[9]), address
