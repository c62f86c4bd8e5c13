"""What a journal says after a crash is what was written."""

from __future__ import annotations

import errno
import os
import queue
import sqlite3
import threading
import tracemalloc
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from coordinator.aggregator.journal import database, entries, errors, schema, segments
from federation.system import failpoints
from tests.fakes.journals import FACTS, again, stored, with_array
from tests.unit.coordinator.aggregator.journal.conftest import closed, nodes, pushed, received


def test_what_was_written_is_found_in_order(tmp_path: Path) -> None:
    """Entries, and what is attached to them."""
    batch = pushed("b1", "a")
    appended = [nodes(), batch, received("b1-7"), closed(batch)]
    opened = database.Journal(tmp_path, FACTS)
    for entry in appended:
        opened.append(entry, b"attached" if isinstance(entry, entries.Received) else b"")
    opened.commit()
    opened.close()
    later = database.Journal(tmp_path, FACTS)
    assert [entry for entry, _ in later.recovered] == appended
    assert [later.read_attachment(number) for _, number in later.recovered] == [b"", b"", b"attached", b""]
    later.append(nodes())
    later.close()
    assert again(tmp_path) == [*appended, nodes()]


def test_what_replies_have_attached_stays_on_the_disk(tmp_path: Path) -> None:
    """A journal with many attachments needs no more memory to continue than a journal with few."""
    attached = b"small arrays" * 50_000
    opened = database.Journal(tmp_path, FACTS)
    for number in range(20):
        opened.append(received(f"m{number}"), attached)
        opened.commit()
    opened.close()
    tracemalloc.start()
    later = database.Journal(tmp_path, FACTS)
    assert {later.read_attachment(number) for _, number in later.recovered} == {attached}
    _, peak = tracemalloc.get_traced_memory()
    tracemalloc.stop()
    later.close()
    assert opened.grown_bytes == 20 * len(attached)
    assert peak < 5 * len(attached)


def test_what_is_committed_outlives_the_process(tmp_path: Path) -> None:
    """Another process sees it at once, without the first being closed."""
    opened = database.Journal(tmp_path, FACTS)
    opened.append(nodes())
    opened.commit()
    assert again(tmp_path) == [nodes()]
    opened.close()


def test_those_who_wait_are_called_when_it_is_durable(tmp_path: Path) -> None:
    """At once if nothing is left to write, else after it was; each is called once."""
    opened = database.Journal(tmp_path, FACTS)
    called: list[int] = []
    opened.call_when_durable(lambda: called.append(1))
    assert called == [1]
    opened.append(nodes())
    flushed = threading.Event()
    opened.call_when_durable(flushed.set)
    assert flushed.wait()
    assert again(tmp_path) == [nodes()]
    opened.close()
    opened.call_when_durable(lambda: called.append(2))
    assert called == [1]


def test_a_journal_of_something_else_is_refused(tmp_path: Path) -> None:
    """The message says what the journal belongs to."""
    database.Journal(tmp_path, FACTS).close()
    with pytest.raises(errors.JournalUnusableError, match="uid is uid-3, and this aggregator's is uid-4"):
        database.Journal(tmp_path, FACTS | {"uid": "uid-4"})


@pytest.mark.parametrize(
    ("is_written", "over", "facts", "want"),
    [
        (True, False, {"app": "sha256:2"}, errors.JournalOfAnotherAppError),
        (False, False, {"app": "sha256:2"}, errors.JournalObsoleteError),
        (True, True, {"app": "sha256:2"}, errors.JournalObsoleteError),
        (True, False, {"app": "sha256:2", "uid": "uid-4"}, errors.JournalObsoleteError),
    ],
    ids=["trained", "nothing yet", "over", "of another training"],
)
def test_a_journal_of_another_app_is_given_up_only_if_nothing_is_lost(
    is_written: bool, over: bool, facts: dict[str, str], want: type[Exception], tmp_path: Path
) -> None:
    """What a training in progress remembers stays for the app that wrote it."""
    of_an_app = FACTS | {"app": "sha256:1"}
    opened = database.Journal(tmp_path, of_an_app)
    if is_written:
        opened.append(nodes())
        opened.commit()
    if over:
        opened.drop_arrays()
    opened.close()
    with pytest.raises(errors.JournalUnusableError, match=r"journal's (app|uid) is") as raised:
        database.Journal(tmp_path, of_an_app | facts)
    assert type(raised.value) is want
    later = database.Journal(tmp_path, of_an_app)
    assert [entry for entry, _ in later.recovered] == ([nodes()] if is_written else [])
    later.close()


def test_what_the_disk_does_not_give_now_is_not_given_up(tmp_path: Path) -> None:
    """No right, no room, a newer format: it stays for another attempt. Only another's journal may go."""
    (tmp_path / "a" / schema.INDEX).mkdir(parents=True)
    database.Journal(tmp_path / "b", FACTS).close()
    with sqlite3.connect(tmp_path / "b" / schema.INDEX) as connection:
        connection.execute("update facts set value = '9' where name = 'format'")
    connection.close()
    (tmp_path / "c").mkdir()
    (tmp_path / "c" / schema.INDEX).write_bytes(b"no database at all" * 1000)
    database.Journal(tmp_path / "d", FACTS | {"uid": "another"}).close()
    obsolete = {}
    for name in "abcd":
        with pytest.raises(errors.JournalUnusableError) as raised:
            database.Journal(tmp_path / name, FACTS)
        obsolete[name] = isinstance(raised.value, errors.JournalObsoleteError)
    assert obsolete == {"a": False, "b": False, "c": False, "d": True}


@pytest.mark.linux
def test_what_only_memory_has_is_not_believed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """After a sync that failed a file reads as it was written, until memory is short; its disk decides."""
    opened = database.Journal(tmp_path, FACTS)
    good, lost = with_array(opened, "m1", b"g" * 100_000), with_array(opened, "m2", b"b" * 100_000)
    for entry in (good, lost):
        opened.append(entry)
    opened.close()
    forgotten: list[str] = []

    def forget(descriptor: int, *_: int) -> None:
        path = Path(f"/proc/self/fd/{descriptor}").readlink()
        forgotten.append(path.name)
        if path.parent.name == schema.ARRAYS:
            path.write_bytes(path.read_bytes()[:100_000] + bytes(100_000))

    monkeypatch.setattr(os, "posix_fadvise", forget)
    with pytest.raises(errors.JournalDamagedError, match="the reply to m2"):
        again(tmp_path)
    assert forgotten == ["segment-00000001", schema.INDEX]


def test_a_training_that_is_over_does_not_begin_anew(tmp_path: Path) -> None:
    """The replies were deleted at the training's end, and the journal's error names this reason."""
    opened = database.Journal(tmp_path, FACTS)
    opened.append(with_array(opened, "m1", b"g" * 100_000))
    opened.drop_arrays()
    opened.close()
    with pytest.raises(errors.JournalEndedError, match="was over"):
        database.Journal(tmp_path, FACTS)


@given(
    steps=st.lists(
        st.tuples(st.sampled_from(("reply", "apart", "dropped", "alone", "again")), st.integers(1, 70_000)),
        max_size=25,
    )
)
def test_nothing_that_a_resume_needs_is_removed(
    steps: list[tuple[str, int]], tmp_path_factory: pytest.TempPathFactory
) -> None:
    """This holds for every order of operations, with replies in shared or separate files and with dropped
    replies.
    """
    directory = tmp_path_factory.mktemp("journal")
    opened, appended = database.Journal(directory, FACTS), []
    for number, (step, length) in enumerate(steps):
        files = opened.segments
        if step == "again":
            opened.close()
            opened = database.Journal(directory, FACTS)
            assert [entry for entry, _ in opened.recovered] == appended
            continue
        if step == "dropped":
            files.drop([files.allocate_alone(length, None).number])
            continue
        data = bytes([number]) * length
        region = {
            "reply": lambda n=length, to=files: to.allocate(n),
            "apart": lambda n=length, to=files: to.allocate_apart([n])[0],
            "alone": lambda n=length, to=files: to.allocate_alone(n, None),
        }[step]()
        region.write(0, data)
        appended.append(stored(region, f"m{number}", data))
        opened.append(appended[-1])
    opened.close()
    assert again(directory) == appended


def test_no_number_of_bytes_makes_replies_go(tmp_path: Path) -> None:
    """Beyond 8 GiB the oldest went once, and with them the way back; now the volume is the bound."""
    files = segments.Segments(tmp_path)
    for _ in range(5):
        (region,) = files.allocate_apart([3 * 1024**3])
        region.write(len(region) - 1, b"x")  # the file has its length, and takes a block of the disk
    assert files.numbers() == [1, 2, 3, 4, 5]
    assert sum(path.stat().st_size for path in tmp_path.iterdir()) == 15 * 1024**3


def test_after_a_cut_the_rest_is_forgotten(tmp_path: Path) -> None:
    """As if it had never been."""
    opened = database.Journal(tmp_path, FACTS)
    for index in range(4):
        opened.append(pushed(f"b{index}", "a"))
    opened.close()
    later = database.Journal(tmp_path, FACTS)
    later.cut(1)
    later.append(nodes())
    later.close()
    assert again(tmp_path) == [pushed("b0", "a"), nodes()]


def test_values_are_made_once(tmp_path: Path) -> None:
    """An example is the prefix of message ids. The value stays until it is replaced."""
    opened = database.Journal(tmp_path, FACTS)
    assert opened.ensure_fact("prefix", lambda: "one") == "one"
    opened.close()
    later = database.Journal(tmp_path, FACTS)
    assert later.ensure_fact("prefix", lambda: "two") == "one"
    assert later.replace_fact("prefix", "three") == "three"
    later.close()
    last = database.Journal(tmp_path, FACTS)
    assert last.ensure_fact("prefix", lambda: "four") == "three"
    last.close()


@pytest.fixture
def broken_disk(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Callable[[], None]]:
    """Let every sync of a journal fail from the call on."""
    plan = tmp_path_factory.mktemp("failpoints")

    def breaks() -> None:
        (plan / "aggregator.entries-sync").write_text("1 EIO 1000")
        failpoints.plan({failpoints.VARIABLE: str(plan)})

    yield breaks
    failpoints.plan({})


def test_a_journal_that_cannot_be_written_says_so_from_then_on(
    tmp_path: Path, broken_disk: Callable[[], None]
) -> None:
    """No action may depend on an entry that is not on the disk, so the journal reports no entry
    as written.
    """
    opened = database.Journal(tmp_path, FACTS)
    broken_disk()
    opened.append(nodes(), b"x" * 1_000_000)
    callbacks: list[int] = []
    opened.call_when_durable(lambda: callbacks.append(1))
    for _ in range(2):
        with pytest.raises(errors.JournalUnusableError, match="cannot be written"):
            opened.commit()
    opened.close()
    assert callbacks == []


def test_a_journal_that_breaks_says_so_at_once(tmp_path: Path, broken_disk: Callable[[], None]) -> None:
    """The journal reports the error even without a commit. Otherwise callers would wait for ever for an entry
    that is never written.
    """
    opened, messages = database.Journal(tmp_path, FACTS), queue.Queue[str]()
    opened.set_failure_handler(messages.put)
    broken_disk()
    opened.append(nodes())
    opened.call_when_durable(lambda: messages.put("durable"))
    assert "cannot be written" in messages.get(timeout=20)
    opened.close()
    assert messages.empty()


def test_arrays_that_the_disk_does_not_give_are_told_of(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The journal reports a read error before an app fails because of it. After the training's end it reports
    none.
    """

    def broken(*_: object) -> bytes:
        raise OSError(errno.EIO, os.strerror(errno.EIO))

    opened, messages = database.Journal(tmp_path, FACTS), queue.Queue[str]()
    opened.set_failure_handler(messages.put)
    region = opened.segments.allocate(100)
    monkeypatch.setattr(os, "pread", broken)
    with pytest.raises(OSError, match="Input/output error"):
        region.read(0, 100)
    assert messages.get_nowait() == "the journal cannot be read: [Errno 5] Input/output error"
    opened.stop_retrying()
    with pytest.raises(OSError, match="Input/output error"):
        region.read(0, 100)
    assert messages.empty()
    opened.close()
