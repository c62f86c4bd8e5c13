"""A fork is what the same program is when it is started as usual."""

from __future__ import annotations

import json
import os
import signal
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from federation.system import forks, forkserver

pytestmark = pytest.mark.linux

PROGRAM = '''
"""Prints its identity, and ends as its arguments request."""

import json, os, random, sys, time
import numpy

print(json.dumps({
    "name": __name__,
    "arguments": sys.argv[1:],
    "all": sys.orig_argv,
    "place": os.getcwd(),
    "path": sys.path,
    "environment": dict(os.environ),
    "leads": os.getsid(0) == os.getpid(),
    "input": sys.stdin.read(),
    "open": sorted(os.listdir("/proc/self/fd"))[:3],
}))
print(numpy.random.random(), random.Random().random(), file=sys.stderr)
if sys.argv[1:] == ["waits"]:
    sys.stdout.flush()
    time.sleep(600)
sys.exit(int(sys.argv[1]))
'''


@pytest.fixture(scope="module", autouse=True)
def _own_server() -> Iterator[None]:
    """Whatever server this process may use is not the one under test."""
    with pytest.MonkeyPatch.context() as patch:
        patch.delenv(forkserver.VARIABLE, raising=False)
        yield


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """One that has numpy, below a path that is too long for a socket's name."""
    directory = tmp_path_factory.mktemp("x" * 120)
    with forkserver.running(directory, ["numpy"]) as server:
        yield server
    assert not list(directory.iterdir())


async def _start(tmp_path: Path, server: str, *arguments: str) -> forks.Process:
    (tmp_path / "program.py").write_text(PROGRAM)
    (tmp_path / "input").write_text("words")
    with (
        (tmp_path / "input").open() as stdin,
        (tmp_path / "said").open("w") as stdout,
        (tmp_path / "noise").open("w") as noise,
    ):
        return await forks.start(
            (sys.executable, *arguments),
            stdin=stdin.fileno(),
            stdout=stdout.fileno(),
            stderr=noise.fileno(),
            directory=tmp_path,
            environment={"CITY": "zürich", "LC_ALL": "C.UTF-8", "PYTHONPATH": str(tmp_path)},
            server=server,
        )


async def _identity(tmp_path: Path, server: str, *arguments: str) -> dict[str, Any]:
    process = await _start(tmp_path, server, *arguments)
    assert await process.wait() == process.returncode == 7, (tmp_path / "noise").read_text()
    report: dict[str, Any] = json.loads((tmp_path / "said").read_text())
    return report


@pytest.mark.parametrize("options", [("-m",), ("-P", "-m")], ids=" ".join)
async def test_a_fork_is_as_one_that_was_started(
    tmp_path: Path, server: str, options: tuple[str, ...]
) -> None:
    fork = await _identity(tmp_path, server, *options, "program", "7", "more")
    usual = await _identity(tmp_path, "", *options, "program", "7", "more")
    for report in (fork, usual):
        report["path"] = [place for place in report["path"] if str(tmp_path) in place]
    assert fork == usual


async def test_no_fork_draws_the_numbers_of_another(tmp_path: Path, server: str) -> None:
    """They would all have the generators that the server had."""
    drawn = set()
    for _ in range(3):
        await _identity(tmp_path, server, "-m", "program", "7")
        drawn |= set((tmp_path / "noise").read_text().split())
    assert len(drawn) == 6


async def test_signals_end_it(tmp_path: Path, server: str) -> None:
    """By its group, of which it is the leader as soon as it is known."""
    process = await _start(tmp_path, server, "-m", "program", "waits")
    os.killpg(process.pid, signal.SIGKILL)
    assert await process.wait() == -signal.SIGKILL


async def test_nobody_outlives_the_only_one_who_would_tell_of_its_end(tmp_path: Path) -> None:
    """When the server is gone its forks are ended, and others are started as usual."""
    with forkserver.running(tmp_path, ["json"]) as server:
        process = await _start(tmp_path, server, "-m", "program", "waits")
    assert await process.wait() == -signal.SIGKILL
    assert (await _identity(tmp_path, server, "-m", "program", "7"))["input"] == "words"


def test_who_wants_none_has_none(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """For interpreters that are to be started one by one."""
    monkeypatch.setenv(forkserver.VARIABLE, "none")
    with forkserver.running(tmp_path, ["json"]) as server:
        assert server == ""


def test_who_was_given_one_uses_that(tmp_path: Path, server: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """Nothing is imported again."""
    monkeypatch.setenv(forkserver.VARIABLE, server)
    with forkserver.running(tmp_path, ["json"]) as reused:
        assert reused == server
    assert list(tmp_path.iterdir()) == []
    assert Path(server).exists(), "it is whose it was"
