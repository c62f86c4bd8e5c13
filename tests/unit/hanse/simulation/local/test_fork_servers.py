"""Which simulations of one process share a fork server."""

import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from federation.system import forkserver, library_settings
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
    main, with_library = used_once(ONE_THREAD), used_once(ONE_THREAD, "json")
    assert main != with_library
    assert (used_once(ONE_THREAD), used_once(ONE_THREAD, "json")) == (main, with_library)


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


def test_the_first_step_does_not_import_numpy() -> None:
    """It would start a thread for each core in every client."""
    program = f"import sys, {', '.join(fork_servers.BEFORE_NUMPY)}; sys.exit('numpy' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", program]).returncode == 0
