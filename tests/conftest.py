"""What every test session shares: seeds that can be repeated, and no way out of this machine.

The session's seed is printed in the header. `HANSE_TEST_SEED=N make test` repeats a run: it seeds hypothesis
and the `rng` fixture. In CI the seed is fixed, so that a change fails for what it changed.
"""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import functools
import gc
import os
import random
import secrets
import shutil
import sys
from collections.abc import AsyncIterator, Generator, Iterator
from pathlib import Path

# Before flwr is imported by anything: it would send usage events to its makers.
os.environ["FLWR_TELEMETRY_ENABLED"] = "0"
# No test asks an index by accident, or writes a lock into an example.
os.environ["HANSE_AUTO_LOCK"] = "0"
os.environ["HANSE_CPU_INDEX"] = ""
# With one of these, typer colours its help even without a terminal. Each job on GitHub has the first.
os.environ.pop("GITHUB_ACTIONS", None)
os.environ.pop("FORCE_COLOR", None)
os.environ.pop("PY_COLORS", None)
# In child processes, numpy's idle threads sleep at once, instead of spinning.
os.environ["OPENBLAS_THREAD_TIMEOUT"] = "4"

# Each core has a worker, so numpy's idle threads would slow the others. Child processes choose themselves.
if "OPENBLAS_NUM_THREADS" not in os.environ:
    os.environ["OPENBLAS_NUM_THREADS"] = "1"
    import numpy as np  # noqa: F401

    del os.environ["OPENBLAS_NUM_THREADS"]

import hypothesis
import pytest
import structlog
import typer.main
import typer.testing
from looptime._internal import plugin as looptime_plugin

import federation.trust  # noqa: F401  (before anything imports grpc: no TLS 1.2)
from federation.kube import client
from federation.system import allocator, forkserver, parser_lock
from tests.fakes import controlplane, session_forks

# With Python's default of 700 allocations, the tests spend much of their time in garbage collection.
gc.set_threshold(50_000)
allocator.return_large_blocks(arenas=None)  # as Hanse's processes do; it saves page faults

IN_CI = os.environ.get("CI") in {"true", "1"}
SEED = int(os.environ.get("HANSE_TEST_SEED") or (20260101 if IN_CI else secrets.randbelow(2**32)))

os.environ["HANSE_TEST_SEED"] = str(SEED)  # the processes of one run share it

# Deadlines measure the machine, not the code: timing decides no test.
hypothesis.settings.register_profile(
    "hanse",
    deadline=None,
    derandomize=False,  # in CI, Hypothesis would ignore the seed
    print_blob=True,
    database=None if IN_CI else hypothesis.settings.default.database,
    suppress_health_check=[hypothesis.HealthCheck.too_slow],
)
hypothesis.settings.load_profile("hanse")

# CliRunner would build all of hanse's commands from their signatures for each call.
typer.testing._get_command = functools.cache(typer.main.get_command)

# looptime would search pytest-asyncio for each use of each fixture. No test overrides that plugin's fixtures.
looptime_plugin._should_patch = lambda fixture, _: fixture.func.__module__ == "pytest_asyncio.plugin"

# By default, structlog takes half a second to draw a traceback with all local variables.
structlog.get_config()["processors"][-1].exception_formatter = structlog.dev.plain_traceback

parser_lock.install()  # as Hanse's programs do, whose parts the tests run as threads of one process

FORK_SERVER = pytest.StashKey[str]()
SHARED_MEMORY = Path("/dev/shm")
MARKS_BY_FIXTURE = {
    "control_plane": "controlplane",
    "disk": "machine",
    "chromium": "machine",
    "tab": "machine",
    "restarts_in_place": "weekly",
}


def pytest_configure(config: pytest.Config) -> None:
    """Use the session's seed for hypothesis, unless the command line has one, and prevent unwanted event
    loops.

    looptime asks for the current event loop before each test. If none was ever set, asyncio creates one (or
    warns, from Python 3.12 on), which is never closed. Setting it to None prevents that.
    """
    asyncio.set_event_loop(None)
    if config.getoption("hypothesis_seed", None) is None:
        config.option.hypothesis_seed = SEED
    # On a disk, most tests spend their time in fsync. Large models and labs need a disk, as in make test-all.
    markers = config.option.markexpr
    if "not full" in markers and "cluster" not in markers and _fits_in_memory():
        os.environ.setdefault("PYTEST_DEBUG_TEMPROOT", str(SHARED_MEMORY))


def _fits_in_memory() -> bool:
    if not os.access(SHARED_MEMORY, os.W_OK) or os.statvfs(SHARED_MEMORY).f_flag & os.ST_NOEXEC:
        return False
    return shutil.disk_usage(SHARED_MEMORY).free > 6 * 2**30


@pytest.fixture(scope="session", autouse=True)
def _free_memory(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """Temporary files stay in memory only if a test has failed."""
    yield
    directory = tmp_path_factory.getbasetemp()
    if directory.is_relative_to(SHARED_MEMORY) and not request.session.testsfailed:
        shutil.rmtree(directory, ignore_errors=True)


@pytest.hookimpl(wrapper=True)
def pytest_collection() -> Generator[None, object, object]:
    """Loading the tests makes many objects and little garbage."""
    gc.disable()
    try:
        return (yield)
    finally:
        gc.freeze()
        gc.enable()


@pytest.hookimpl(wrapper=True)
def pytest_make_collect_report(collector: pytest.Collector) -> Generator[None, object, object]:
    """Let one worker at a time load a file, so that in a new clone only the first has to compile it."""
    if not isinstance(collector, pytest.Module):
        return (yield)
    with collector.path.open("rb") as file:
        with contextlib.suppress(OSError):  # NFS locks only files that are open for writing
            fcntl.flock(file, fcntl.LOCK_EX)
        return (yield)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Give tests the marks that their fixtures imply, and skip those for Linux elsewhere."""
    for item in items:
        if item.get_closest_marker("linux") and sys.platform != "linux":
            item.add_marker(pytest.mark.skip(reason="it needs Linux"))
        for fixture in MARKS_BY_FIXTURE.keys() & getattr(item, "fixturenames", ()):
            item.add_marker(MARKS_BY_FIXTURE[fixture])


@pytest.fixture(scope="module", autouse=True)
def _freeze_heap() -> None:
    """Hide what earlier files have loaded from the garbage collector, which Flower calls for each reply."""
    gc.collect()
    gc.freeze()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """In CI a test that leaves itself out fails: what was not run shows nothing."""
    report = yield
    if IN_CI and report.skipped and not hasattr(report, "wasxfail"):
        reason = report.longrepr[2] if isinstance(report.longrepr, tuple) else str(report.longrepr)
        report.outcome = "failed"
        report.longrepr = f"in CI no test may be left out: {reason}"
    return report


def pytest_report_header(config: pytest.Config) -> str:
    """Say which seed repeats this run."""
    return f"seed: {SEED} (repeat with HANSE_TEST_SEED={SEED})"


@pytest.fixture
def rng(request: pytest.FixtureRequest) -> random.Random:
    """Randomness that differs by test and repeats with the session's seed."""
    return random.Random(f"{SEED}:{request.node.nodeid}")


@pytest.fixture(autouse=True)
def _umask_and_environment_stay() -> Iterator[None]:
    """A test that changes the file mode mask or the working directory does not change it for the next."""
    mask = os.umask(0o022)
    os.umask(mask)
    working_directory = Path.cwd()
    yield
    os.umask(mask)
    if Path.cwd() != working_directory:
        os.chdir(working_directory)


@pytest.fixture(scope="session")
def control_plane() -> Iterator[controlplane.ControlPlane]:
    """Yield one real API server for the session, with Hanse's CRDs. Each test uses its own namespace."""
    lacking = controlplane.missing()
    if lacking:
        pytest.skip(lacking)
    plane = controlplane.start(users={"nobody": []})
    yield plane
    plane.stop()


@pytest.fixture
async def api(control_plane: controlplane.ControlPlane) -> AsyncIterator[client.Client]:
    async with await client.Client.connect(control_plane.kubeconfig) as connected:
        yield connected


@pytest.fixture(scope="session")
def interruptible() -> Iterator[None]:
    with session_forks.allow_interrupts():
        yield


@pytest.hookimpl(optionalhook=True)
def pytest_xdist_setupnodes(config: pytest.Config) -> None:
    """Start one fork server for all workers."""
    stack = contextlib.ExitStack()
    config.add_cleanup(stack.close)
    config.stash[FORK_SERVER] = stack.enter_context(session_forks.run_server())


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node) -> None:
    node.workerinput["fork_server"] = node.config.stash[FORK_SERVER]


@pytest.fixture(scope="session")
def fork_server(interruptible: None, pytestconfig: pytest.Config) -> Iterator[str]:
    """A server whose forks have imported everything, which is most of what a small federation costs."""
    if hasattr(pytestconfig, "workerinput"):
        yield pytestconfig.workerinput["fork_server"]
    else:
        with session_forks.run_server() as server:
            yield server


@pytest.fixture
def forks(fork_server: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Let Hanse start its processes as forks of that server."""
    monkeypatch.setenv(forkserver.VARIABLE, fork_server)
