"""Children of the command, and what watches over its keys."""

import contextlib
import os
import signal
from pathlib import Path

import pytest

from hanse.simulation.local import child_variables, processes
from tests.fakes import waiting


async def test_janitor_cleans_up_after_a_death(tmp_path: Path) -> None:
    """When the janitor's input is closed without a message, it deletes the directory."""
    keys = tmp_path / "hanse keys"
    keys.mkdir()
    (keys / "tls.key").touch()
    (keys / "data").mkdir()
    (keys / "data" / "rows.csv").touch()
    (keys / "data").chmod(0o500)  # as an agent leaves a dataset
    janitor = await processes.Janitor.watch(keys)
    assert janitor.process.stdin is not None
    janitor.process.stdin.close()

    await waiting.until_async(lambda: not keys.exists() or janitor.process.returncode is not None)

    assert list(tmp_path.iterdir()) == []  # noqa: ASYNC240  (nothing else runs here)
    with contextlib.suppress(ProcessLookupError):  # it would watch the place for eight more seconds
        os.killpg(janitor.process.pid, signal.SIGKILL)
    await janitor.process.wait()


async def test_janitor_that_is_not_needed(tmp_path: Path) -> None:
    """Dismissed, it touches nothing and is gone."""
    (tmp_path / "kept").touch()
    janitor = await processes.Janitor.watch(tmp_path)

    await janitor.dismiss()

    assert janitor.process.returncode == 0
    assert (tmp_path / "kept").exists()


@pytest.mark.parametrize(
    ("clients", "set_by_user", "openmp", "rayon"),
    [
        (3, {}, "2", "2"),
        (20, {}, "1", "1"),
        (3, {"OMP_NUM_THREADS": "5"}, "5", "5"),
        (3, {"RAYON_NUM_THREADS": "4"}, "2", "4"),
    ],
    ids=["cores divided", "one at least", "a number for all", "a number for one library"],
)
def test_clients_share_the_cores(
    monkeypatch: pytest.MonkeyPatch, clients: int, set_by_user: dict[str, str], openmp: str, rayon: str
) -> None:
    """More threads than cores wait for each other; a number that the user set stays."""
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: set(range(7)), raising=False)
    for name in ("OMP_NUM_THREADS", "RAYON_NUM_THREADS"):
        monkeypatch.delenv(name, raising=False)
    for name, value in set_by_user.items():
        monkeypatch.setenv(name, value)

    variables = child_variables.threads_of_each(clients)

    assert (variables["OMP_NUM_THREADS"], variables["RAYON_NUM_THREADS"]) == (openmp, rayon)
