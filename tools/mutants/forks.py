"""Carries a mutant into the processes that tests fork from their fork server, such as aggregators.

The server imports this module last. Each of its forks then reads the current order from a shared directory,
and either takes the mutant's code or notes the lines that it reaches. Only functions that the server has
imported can be changed.
"""

from __future__ import annotations

import contextlib
import gc
import marshal
import os
import signal
import sys
import threading
import types
from collections.abc import Collection, Iterator
from pathlib import Path

VARIABLE = "HANSE_MUTANT_ORDERS"
"""The shared directory, in the server's environment."""

Place = tuple[str, int]
"""A file and a line."""


def index_functions() -> dict[Place, types.FunctionType]:
    """Return all functions by file and first line, also those that a decorator hides."""
    gc.unfreeze()  # the tests freeze what they have imported, and `get_objects` skips that
    return {
        (function.__code__.co_filename, function.__code__.co_firstlineno): function
        for function in gc.get_objects()
        if type(function) is types.FunctionType and "<" not in function.__code__.co_qualname
    }


class Forks:
    """The files through which the judge and the forks communicate."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self._order, self._lines, self._pids = directory / "order", directory / "lines", directory / "pids"

    # ---- in the judge ----

    @contextlib.contextmanager
    def run_server(self) -> Iterator[None]:
        """Run one server for all mutants. The tests' fixture finds it in the environment."""
        from federation.system import forkserver
        from tests.fakes import session_forks

        os.environ.pop(forkserver.VARIABLE, None)
        with session_forks.run_server(__name__, **{VARIABLE: str(self._directory)}) as address:
            os.environ[forkserver.VARIABLE] = address
            yield

    def order_tracing(self, files: Collection[str]) -> None:
        self._order.write_bytes(marshal.dumps((frozenset(files), {})))

    def order_mutant(self, original: types.CodeType, changed: types.CodeType) -> None:
        place = original.co_filename, original.co_firstlineno
        self._order.write_bytes(marshal.dumps((frozenset(), {place: changed})))

    def take_reached_lines(self) -> set[Place]:
        """Return what forks have reached since the last call."""
        entries = (entry.rpartition(":") for entry in _take_lines(self._lines))
        return {(file, int(line)) for file, _, line in entries}

    def forget_processes(self) -> None:
        """Call it after a test has ended its forks, because the system reuses their ids."""
        self._pids.unlink(missing_ok=True)

    def kill_processes(self) -> None:
        """Kill the forks of a test that was ended. Each has its own session."""
        for pid in _take_lines(self._pids):
            with contextlib.suppress(ProcessLookupError):
                os.killpg(int(pid), signal.SIGKILL)

    # ---- in the server and its forks ----

    def follow_orders(self) -> None:
        functions, server = index_functions(), os.getpid()

        def on_fork() -> None:
            if os.getppid() != server:  # a fork's own child inherits the order
                return
            _append_line(self._pids, str(os.getpid()))
            traced_files, changes = marshal.loads(self._order.read_bytes())
            for place in changes:
                if place in functions:
                    functions[place].__code__ = changes[place]
            if traced_files:
                self._trace(traced_files)

        os.register_at_fork(after_in_child=on_fork)

    def _trace(self, files: Collection[str]) -> None:
        """Write each line when it is first reached. `coverage` would lose those of a killed process."""
        reached: set[Place] = set()

        def on_event(frame: types.FrameType, event: str, _: object) -> object:
            file = frame.f_code.co_filename
            if file not in files:
                return None
            if event == "line" and (file, frame.f_lineno) not in reached:
                reached.add((file, frame.f_lineno))
                _append_line(self._lines, f"{file}:{frame.f_lineno}")
            return on_event

        threading.settrace(on_event)
        sys.settrace(on_event)


def _append_line(file: Path, line: str) -> None:
    with file.open("a", encoding="utf-8") as lines:
        lines.write(f"{line}\n")


def _take_lines(file: Path) -> list[str]:
    if not file.exists():
        return []
    lines = file.read_text("utf-8").splitlines()
    file.unlink()
    return lines


if VARIABLE in os.environ:
    Forks(Path(os.environ[VARIABLE])).follow_orders()
