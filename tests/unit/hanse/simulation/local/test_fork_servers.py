"""Which simulations of one process share a fork server."""

import contextlib
import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from federation.apps import environment
from federation.runtime import processes
from federation.system import forkserver, interpreter, library_settings, operating_system
from hanse.simulation.local import fork_servers

pytestmark = pytest.mark.linux

ONE_THREAD, TWO_THREADS = ({library_settings.OPENMP: number} for number in "12")


@pytest.fixture(autouse=True)
def _own_servers(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.delenv(forkserver.VARIABLE, raising=False)
    fork_servers.close()
    yield
    fork_servers.close()


def used_once(threads: dict[str, str], *libraries: str) -> Path:
    with fork_servers.shared(threads, libraries, is_batch=False) as server:
        return Path(server)


def test_the_next_run_gets_the_same_server() -> None:
    plain = used_once(ONE_THREAD)
    assert used_once(ONE_THREAD) == plain
    with_library = used_once(ONE_THREAD, "json")
    assert used_once(ONE_THREAD, "json") == with_library != plain


_TORCH = """
import os, random, types

imported_by, seeds, threads = os.getpid(), [], []
default_generator = types.SimpleNamespace(seed=lambda: seeds.append(random.getrandbits(64)))
set_num_threads = threads.append
"""
_PROGRAM = """
import json, os
from federation.apps import environment

environment.activate()
import colorsys, torch

print(json.dumps([torch.imported_by != os.getpid(), torch.seeds, torch.threads, colorsys.__file__]))
"""


@pytest.mark.parametrize("first_modules", [(), ("colorsys",)])
async def test_forks_share_the_libraries_of_an_apps_environment(tmp_path: Path, first_modules: tuple) -> None:
    """Also if it replaces a module that the server has imported. Each has its own seed and threads."""
    (packages := environment.packages_in(tmp_path)).mkdir(parents=True)
    for name, source in {"torch": _TORCH, "colorsys": "", "program": _PROGRAM}.items():
        (packages / f"{name}.py").write_text(source)
    variables = {**fork_servers.environment(), environment.VARIABLE: str(tmp_path)}
    variables.pop(library_settings.OPENMP, None)
    with contextlib.closing(forkserver.Server(first_modules, variables)) as server:
        server.complete(["torch"], ONE_THREAD, packages=packages)
        for further in (ONE_THREAD, {}):
            child = await processes.Child.start(
                interpreter.command("program"),
                log=tmp_path / "log",
                directory=tmp_path,
                environment=variables | further,
                server=server.address,
            )
            assert await child.exit_status == 0, child.log_tail()
    client, aggregator = map(json.loads, (tmp_path / "log").read_text().splitlines())
    assert client == [True, client[1], [], str(packages / "colorsys.py")]
    assert aggregator == [True, aggregator[1], [operating_system.cores()], client[3]]
    assert client[1] != aggregator[1]


def test_other_threads_replace_the_server_unless_a_run_still_uses_it() -> None:
    with fork_servers.shared(ONE_THREAD, is_batch=False) as server:
        beside = used_once(TWO_THREADS)
        assert Path(server).exists()
    assert used_once({library_settings.OPENMP: "3"}).exists()
    assert not beside.exists()
    assert not Path(server).exists()


def test_a_changed_import_path_replaces_the_server(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    before = used_once(ONE_THREAD)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path))
    assert used_once(ONE_THREAD).exists()
    assert not before.exists()


def test_an_installed_package_replaces_the_server(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setattr("site.USER_SITE", str(tmp_path / "site-packages"))
    before = used_once(ONE_THREAD)
    (tmp_path / "site-packages").mkdir()
    assert used_once(ONE_THREAD) != before


def test_a_server_without_its_socket_is_replaced() -> None:
    used_once(ONE_THREAD).unlink()
    assert used_once(ONE_THREAD).exists()


@pytest.mark.slow
def test_the_first_step_does_not_import_numpy() -> None:
    """It would start a thread for each core in every client."""
    program = f"import sys, {', '.join(fork_servers.BEFORE_NUMPY)}; sys.exit('numpy' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", program]).returncode == 0


@pytest.mark.slow
def test_the_first_step_builds_the_parser_of_rules_and_keeps_the_recursion_limit() -> None:
    program = (
        f"import sys; limit = sys.getrecursionlimit(); import celpy, {', '.join(fork_servers.BEFORE_NUMPY)}; "
        "print(celpy.CELParser.CEL_PARSER is not None, sys.getrecursionlimit() == limit)"
    )
    assert subprocess.check_output([sys.executable, "-c", program], text=True).split() == ["True", "True"]
