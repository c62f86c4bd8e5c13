"""The program that deletes models and journals on a claim."""

import contextlib
import errno
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from coordinator.aggregator.journal import lock
from hanse.hub.storage import in_reader
from tests.fakes import system_calls

HOLD = """
import fcntl, sys
file = open(sys.argv[1], "w")
fcntl.lockf(file, fcntl.LOCK_EX)
print(flush=True)
input()
"""


def directory_with(path: Path, *names: str) -> Path:
    path.mkdir(parents=True)
    for name in names:
        (path / name).touch()
    return path


@contextlib.contextmanager
def written_by_another_process(journal: Path) -> Iterator[None]:
    command = [sys.executable, "-S", "-c", HOLD, journal / lock.LOCK]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        try:
            yield
        finally:
            process.communicate(b"\n")


def test_all_goes_but_a_journal_that_is_written(tmp_path: Path) -> None:
    model = directory_with(tmp_path / "team/base/3", "card.json", "model.safetensors")
    written, left = (directory_with(tmp_path / ".journals" / uid, lock.LOCK) for uid in ("written", "left"))
    without_lock = directory_with(tmp_path / ".journals/early")

    with written_by_another_process(written):
        result = in_reader.delete(tmp_path, [tmp_path / "gone", written, left, without_lock, model])

    assert result == {"kept": ["written"]}
    assert [path.exists() for path in (written, left, without_lock, model)] == [True, False, False, False]


def test_a_link_that_an_app_has_made_deletes_nothing_outside_the_claim(tmp_path: Path) -> None:
    outside = directory_with(tmp_path / "outside/3", "card.json")
    (directory_with(tmp_path / "claim") / "base").symlink_to(outside.parent)
    with pytest.raises(SystemExit, match="leads out of the PVC"):
        in_reader.delete(tmp_path / "claim", [tmp_path / "claim/base/3"])
    assert (outside / "card.json").exists()


def test_a_model_that_is_partly_deleted_has_no_card(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    model = directory_with(tmp_path / "team/base/3", "card.json", "model.safetensors")
    system_calls.fail(monkeypatch, "scandir", errno.EIO)
    with pytest.raises(OSError, match="Input/output"):
        in_reader.delete(tmp_path, [model])
    assert not (model / "card.json").exists()
