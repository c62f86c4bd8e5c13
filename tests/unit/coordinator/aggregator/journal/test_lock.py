"""One process at a time writes a journal."""

from __future__ import annotations

import contextlib
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from coordinator.aggregator.journal import database, errors, lock
from tests.fakes.journals import FACTS
from tests.unit.coordinator.aggregator.journal.conftest import nodes, pushed

WRITER = """
import os, sys
from pathlib import Path
from coordinator.aggregator.journal import database
opened = database.Journal(Path(sys.argv[1]), {"training": "cardiology/hospitals", "uid": "uid-3"})
if sys.argv[2] == "fork" and os.fork() == 0:
    sys.stdin.read()
    os._exit(0)
print("held", flush=True)
sys.stdin.read()
"""


@pytest.fixture(params=["alone", "fork"])
def writer(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[subprocess.Popen[str]]:
    """Another process that writes the journal, alone or with a child that outlives it."""
    words = [sys.executable, "-W", "ignore", "-c", WRITER, str(tmp_path / "journal"), request.param]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        assert process.stdout.readline() == "held\n"
        yield process
        process.kill()


def test_a_second_writer_is_refused_and_removes_nothing(
    writer: subprocess.Popen[str], tmp_path: Path
) -> None:
    """The second process gets an error, also if it would create another journal. When the first process has
    ended the second may write, even if the first one has forked.
    """
    before = sorted(tmp_path.rglob("*"))
    for facts in (FACTS, FACTS | {"uid": "another"}):
        with pytest.raises(
            lock.LockHeldError, match="another aggregator of this training writes its journal"
        ):
            database.Journal(tmp_path / "journal", facts)
    with pytest.raises(lock.LockHeldError):
        lock.empty(tmp_path / "journal")
    assert sorted(tmp_path.rglob("*")) == before
    writer.kill()
    writer.wait()
    database.Journal(tmp_path / "journal", FACTS).close()


def test_a_journal_of_no_use_is_emptied_for_the_next(tmp_path: Path) -> None:
    """With all that it has, but for the lock, on which others may wait."""
    opened = database.Journal(tmp_path, FACTS)
    for entry in (nodes(), pushed("b1", "a")):
        opened.append(entry)
    opened.segments.allocate(10)
    opened.close()
    lock.empty(tmp_path)
    assert [path.name for path in tmp_path.iterdir()] == [lock.LOCK]
    begun = database.Journal(tmp_path, FACTS | {"uid": "another"})
    assert begun.recovered == []
    begun.close()


def test_a_journal_that_could_not_be_opened_is_free_again(tmp_path: Path) -> None:
    """The same process or another one can then remove it."""
    database.Journal(tmp_path, FACTS).close()
    with pytest.raises(errors.JournalObsoleteError):
        database.Journal(tmp_path, FACTS | {"uid": "another"})
    take = (
        "import sys; from pathlib import Path; from coordinator.aggregator.journal import lock; "
        "lock.hold(Path(sys.argv[1]))"
    )
    assert subprocess.run([sys.executable, "-c", take, str(tmp_path)], check=False).returncode == 0


@pytest.mark.parametrize(
    "write",
    [
        lambda journal: (journal.append(pushed("b2", "model")), journal.commit()),
        lambda journal: journal.replace_fact("rounds", "9"),
        lambda journal: journal.cut(0),
    ],
    ids=["entry", "fact", "cut"],
)
def test_a_writer_that_has_lost_its_lock_writes_no_more(tmp_path: Path, write) -> None:
    """A POSIX lock does not exclude its own process, just as an expired lease of NFS excludes nobody."""
    failures = []
    with contextlib.closing(database.Journal(tmp_path, FACTS)) as cut_off:
        cut_off.set_failure_handler(failures.append)
        cut_off.append(pushed("b1", "model"))
        cut_off.commit()
        with contextlib.closing(database.Journal(tmp_path, FACTS)) as successor:
            with pytest.raises(errors.JournalUnusableError, match="has taken the journal over"):
                write(cut_off)
            successor.append(pushed("b3", "model"))
            successor.commit()
    assert len(failures) == 1
    with contextlib.closing(database.Journal(tmp_path, FACTS)) as last:
        assert [entry for entry, _ in last.recovered] == [pushed("b1", "model"), pushed("b3", "model")]
        assert "rounds" not in last.facts
