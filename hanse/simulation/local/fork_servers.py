"""Keeps the fork servers of this process's simulations, so that only the first one waits for imports.

A server imports in two steps. The first needs nothing from the manifests, so a command begins it before its
own imports. The second loads numpy, which reads its number of threads at that moment. That number depends on
the edges.

A server stays until this process ends, or until a simulation needs other variables. It may import torch from
an app's environment, but never the app: only its forks do, and they end with their run. So a notebook's next
run sees each change of the app. Runs share no hub, so each fails and resumes alone.

The command imports this module first, so it imports little.
"""

from __future__ import annotations

import atexit
import contextlib
import dataclasses
import os
import site
import threading
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from coordinator import open_files
from federation.system import forkserver, library_settings
from hanse.simulation.local import child_variables

BEFORE_NUMPY = (
    "federation.trust.tls",  # before grpc
    "coordinator.operator.app",
    "edge_agent.agent.app",
    "edge_agent.gate.app",
    "hanse.simulation.local.preloaded_rules",
)
WITH_NUMPY = (
    "edge_agent.client.app",
    "coordinator.aggregator.app",
)

_READ_IN_SECOND_STEP = frozenset((*library_settings.THREADS, *library_settings.OFFLINE))


@dataclasses.dataclass(frozen=True)
class _FirstStep:
    """What a server's first step depends on.

    installed_at: when each directory of packages last changed. A notebook may install one between two runs.
    """

    environment: Mapping[str, str]
    installed_at: tuple[int, ...]

    @classmethod
    def now(cls) -> _FirstStep:
        places = map(Path, (*site.getsitepackages(), site.getusersitepackages()))
        return cls(
            {name: value for name, value in environment().items() if name not in _READ_IN_SECOND_STEP},
            tuple(place.stat().st_mtime_ns for place in places if place.is_dir()),
        )


@dataclasses.dataclass(frozen=True)
class _SecondStep:
    environment: Mapping[str, str]
    libraries: tuple[str, ...]
    packages: Path | None
    is_batch: bool


@dataclasses.dataclass
class _SharedServer:
    """A running server, what it was started with, and how many runs use it."""

    server: forkserver.Server
    first: _FirstStep
    second: _SecondStep | None = None
    users: int = 0


_shared_servers: list[_SharedServer] = []
_lock = threading.Lock()


def environment() -> dict[str, str]:
    """Return the variables of a server."""
    # Hashes of strings must be the same with and without the server, because the aggregator may be restarted
    # without it.
    return {**child_variables.environment(), "PYTHONHASHSEED": "0"}


def begin() -> None:
    """Start the first step of a server that `shared` will use."""
    if forkserver.is_wanted():
        with _lock:
            _start(_FirstStep.now())


@contextlib.contextmanager
def shared(
    threads: Mapping[str, str], libraries: Sequence[str] = (), *, packages: Path | None = None, is_batch: bool
) -> Iterator[str]:
    """Yield the argument `server` for `processes.start`. The server may still be importing.

    threads: the variables that limit the threads of each fork.
    libraries: further modules to import. packages, is_batch: see `forkserver.Server.complete`.
    """
    open_files.raise_limit()
    if not forkserver.is_wanted():
        yield forkserver.given()
        return
    with _lock:
        shared_server = _fitting(
            _FirstStep.now(), _SecondStep({**environment(), **threads}, tuple(libraries), packages, is_batch)
        )
        shared_server.users += 1
    try:
        yield shared_server.server.address
    finally:
        with _lock:
            shared_server.users -= 1


def _fitting(first: _FirstStep, second: _SecondStep) -> _SharedServer:
    """Return a server with these steps. End the unused ones that it replaces."""
    for shared_server in list(_shared_servers):
        is_usable = shared_server.server.is_running and shared_server.first == first
        if is_usable and shared_server.second in (None, second):
            break
        if not shared_server.users:
            shared_server.server.close()
            _shared_servers.remove(shared_server)
    else:
        shared_server = _start(first)
    if shared_server.second is None:
        shared_server.second = second
        shared_server.server.complete(
            (*WITH_NUMPY, *second.libraries),
            second.environment,
            packages=second.packages,
            is_batch=second.is_batch,
        )
    return shared_server


def _start(first: _FirstStep) -> _SharedServer:
    open_files.raise_limit()
    _shared_servers.append(_SharedServer(forkserver.Server(BEFORE_NUMPY, first.environment), first))
    return _shared_servers[-1]


@atexit.register
def close() -> None:
    """End all servers."""
    while _shared_servers:
        _shared_servers.pop().server.close()


# A worker of multiprocessing must not end its parent's servers.
os.register_at_fork(after_in_child=_shared_servers.clear)
