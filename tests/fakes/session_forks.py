"""Starts the fork server of a test session."""

import contextlib
import signal
import tempfile
from collections.abc import Iterator
from pathlib import Path

from coordinator import open_files
from federation.system import forkserver, library_settings, operating_system
from hanse.simulation.local import fork_servers

ROOT = Path(__file__).resolve().parents[2]
PROGRAMS = (*fork_servers.BEFORE_NUMPY, *fork_servers.WITH_NUMPY)
MODULES = (*PROGRAMS, "tests.process.preload")


@contextlib.contextmanager
def allow_interrupts() -> Iterator[None]:
    """A shell's background job ignores Ctrl-C, and nohup a closed terminal. The tests' processes must not.

    A new program inherits an ignored signal, but no handler.
    """
    handlers = {signal.SIGINT: signal.default_int_handler, signal.SIGHUP: lambda *_: None}
    ignored = [number for number in handlers if signal.getsignal(number) is signal.SIG_IGN]
    for number in ignored:
        signal.signal(number, handlers[number])
    yield
    for number in ignored:
        signal.signal(number, signal.SIG_IGN)


@contextlib.contextmanager
def run_server(*last_modules: str, **more_variables: str) -> Iterator[str]:
    """Yield the server's address. last_modules: what it imports beyond MODULES."""
    variables = fork_servers.environment() | {library_settings.OPENMP: "1", "PYTHONPATH": str(ROOT)}
    variables |= more_variables
    open_files.raise_limit()
    modules = (*MODULES, *last_modules)
    with allow_interrupts(), forkserver.running(Path(tempfile.gettempdir()), modules, variables) as server:
        yield server


@contextlib.contextmanager
def run_server_of(checkout: Path) -> Iterator[str]:
    """Yield the address of a server that is an earlier release's own, and has imported that release."""
    variables = fork_servers.environment() | {library_settings.OPENMP: "1", "PYTHONPATH": str(checkout)}
    if not operating_system.can_fork():
        yield ""
        return
    with contextlib.closing(forkserver.Server(PROGRAMS, variables)) as server:
        server.complete((), {})
        yield server.address
