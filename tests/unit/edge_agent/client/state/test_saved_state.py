"""Tests for state and replies on disk: each is complete or absent after a kill at any time and after damage
to files.
"""

from __future__ import annotations

import contextlib
import errno
import io
import itertools
import json
import os
import resource
import shutil
import threading
import tracemalloc
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import structlog
from flwr.app import ConfigRecord, RecordDict

from edge_agent.client.state import encrypted_files, numbered_files, saved_state
from federation.wire.messages import state_marks
from federation.wire.streams import outbox
from tests.fakes import system_calls, waiting
from tests.fakes.saved_states import EMPTY, KEY, Opened, bits, counted, reply, stream

UNENCODABLE = RecordDict({"count": ConfigRecord({"calls": 2**70})})


def names(directory: Path) -> list[str]:
    return sorted(path.name.partition("-")[0] for path in directory.iterdir())


def in_background(*_: object) -> bool:
    return threading.current_thread() is not threading.main_thread()


def found_after(directory: Path) -> list[str]:
    """The messages whose replies the next process finds, in their order."""
    after = Opened(directory)
    after.close()
    return list(after.replies)


@pytest.fixture
def directory(tmp_path: Path) -> Path:
    return tmp_path / "kept"


def test_a_successor_finds_state_and_reply_bit_for_bit(directory: Path) -> None:
    """The state is the one after the last answer, and the reply is the one that was made."""
    first = Opened(directory)
    assert bits(first.state) == bits(EMPTY)
    assert first.replies == {}
    large = os.urandom(3 * encrypted_files.CHUNK_BYTES + 17)
    first.keep.save_answer("t-1-5", counted(1), sent := reply("t-1-5", large))
    first.close()
    second = Opened(directory)
    assert bits(second.state) == bits(counted(1))
    assert second.replies == {"t-1-5": stream(sent)}
    assert second.keep.was_answered("t-1-5")
    assert not second.keep.was_answered("t-2-5")
    second.close()


def test_a_commit_of_another_version_is_read(directory: Path) -> None:
    """What a later one has added is passed over, and what an earlier one did not know may lack."""
    first = Opened(directory)
    first.keep.save_answer("t-1-5", counted(1), reply("t-1-5"))
    first.close()
    files = numbered_files.Files(directory, KEY, lambda _: None)
    (name,) = [name for name in files.names() if name.startswith("commit-")]
    commit = json.loads(files.read(name))
    for document in (commit | {"later": {"x": [1]}}, {"state": commit["state"]}):
        files.write(name, [json.dumps(document).encode()], durable=False)
        again = Opened(directory)
        assert bits(again.state) == bits(counted(1))
        assert again.keep.was_answered("t-1-5") == ("later" in document)
        again.close()


def test_a_confirmed_reply_goes_and_the_state_stays(directory: Path) -> None:
    """Its bytes are removed from disk; a successor does not offer it."""
    first = Opened(directory)
    first.keep.save_answer("t-1-5", counted(1), reply("t-1-5"))
    first.keep.on_confirmed(outbox.reply_id("t-1-5"))
    first.keep.on_confirmed("of-nobody.reply")
    first.close()
    assert names(directory) == ["commit", "state"]
    second = Opened(directory)
    assert bits(second.state) == bits(counted(1))
    assert second.replies == {}
    second.close()


def test_replies_that_nobody_confirmed_keep_their_order(directory: Path) -> None:
    """Three answers, the second confirmed: the others are there in their order, over several deaths."""
    first = Opened(directory)
    for number in (9, 10, 11):
        first.keep.save_answer(f"t-{number}-5", EMPTY, reply(f"t-{number}-5"))
    first.keep.on_confirmed(outbox.reply_id("t-10-5"))
    first.close()
    second = Opened(directory)
    assert list(second.replies) == ["t-9-5", "t-11-5"]
    second.keep.save_answer("t-12-5", counted(2), reply("t-12-5"))
    second.close()
    third = Opened(directory)
    assert list(third.replies) == ["t-9-5", "t-11-5", "t-12-5"]
    third.keep.on_confirmed(outbox.reply_id("t-9-5"))
    third.close()
    assert names(directory) == ["commit", "reply", "reply", "state"]


def test_only_what_changed_is_written(directory: Path) -> None:
    """A state that stays is written once, and nothing waits for a disk until it changes."""
    synced: list[int] = []
    opened = Opened(directory, sync=synced.append)
    state = counted(1)
    opened.keep.save_answer("t-1-5", state, reply("t-1-5"))
    state_files = [path for path in directory.iterdir() if path.name.startswith("state")]
    before, modified_at = len(synced), state_files[0].stat().st_mtime_ns
    for number in range(2, 6):
        opened.keep.save_answer(f"t-{number}-5", state, reply(f"t-{number}-5"))
        opened.keep.on_confirmed(outbox.reply_id(f"t-{number}-5"))
    assert state_files[0].stat().st_mtime_ns == modified_at
    state["metrics"]["calls"] = 2  # in place, as apps do
    opened.keep.save_answer("t-7-5", state, reply("t-7-5"))
    assert len(synced) - before >= 4  # state, reply, commit, names
    opened.close()
    assert not state_files[0].exists()


def test_a_quick_answer_is_written_when_a_state_goes_beyond_it(directory: Path) -> None:
    """Before that it is made again instead; one that is confirmed by then is not written at all."""
    opened = Opened(directory)
    for number in (1, 2, 3):
        opened.keep.save_answer(f"t-{number}-5", EMPTY, reply(f"t-{number}-5"), took_seconds=0.01)
    opened.keep.on_confirmed(outbox.reply_id("t-2-5"))
    assert names(directory) == ["commit"]
    opened.keep.save_answer("t-4-5", EMPTY, reply("t-4-5"))  # long, so it is kept; those before still are not
    assert names(directory) == ["commit", "commit", "reply"]
    assert [file.name for file in directory.iterdir() if "reply" in file.name] == ["reply-5"]
    killed = directory.with_name("killed")
    opened.keep.save_answer(
        "t-5-5", counted(1), reply("t-5-5"), lambda: shutil.copytree(directory, killed), took_seconds=0.01
    )
    for place in (killed, directory):
        after = Opened(place)
        assert list(after.replies) == ["t-1-5", "t-3-5", "t-4-5", "t-5-5"]
        assert bits(after.state) == bits(counted(1))
        after.close()
    opened.close()


def test_a_quick_answer_is_written_also_if_a_later_one_is_durable(directory: Path) -> None:
    """The durable files do not contain all replies until then."""
    opened = Opened(directory)
    opened.keep.save_answer("t-1-5", EMPTY, reply("t-1-5"), took_seconds=0.01)
    opened.keep.save_answer("t-2-5", EMPTY, reply("t-2-5"))
    waiting.until(lambda: names(directory) == ["commit", "reply"])  # the commit before is gone: it is durable
    opened.keep.save_answer("t-3-5", counted(1), reply("t-3-5"))
    opened.close()
    assert found_after(directory) == ["t-1-5", "t-2-5", "t-3-5"]


def test_a_quick_answer_is_not_tidied_away_as_it_is_written(
    directory: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its number is lower than that of a commit; the thread that removes files looks in that moment."""
    opened = Opened(directory)
    opened.keep.save_answer("t-1-5", EMPTY, reply("t-1-5"), took_seconds=0.01)
    looks, has_written = threading.Event(), threading.Event()

    def delay_first_look(*_: object) -> None:
        if in_background() and not looks.is_set():
            looks.set()
            assert has_written.wait()

    for call in ("listdir", "scandir"):  # which one pathlib uses depends on the Python
        system_calls.before(monkeypatch, call, delay_first_look)
    opened.keep.save_answer("t-2-5", EMPTY, reply("t-2-5"))
    assert looks.wait()
    opened.keep.save_answer("t-3-5", counted(1), reply("t-3-5"))
    has_written.set()
    opened.close()
    assert found_after(directory) == ["t-1-5", "t-2-5", "t-3-5"]


def test_replies_that_found_no_room_are_written_with_a_later_state(
    directory: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Their messages may be sent again, and the saved state already includes them."""
    full = [True]
    system_calls.fail(
        monkeypatch, "open", errno.ENOSPC, lambda path, *_: full[0] and Path(path).name.startswith("reply")
    )
    opened = Opened(directory)
    opened.keep.save_answer("t-1-5", EMPTY, reply("t-1-5"), took_seconds=0.01)
    opened.keep.save_answer("t-2-5", EMPTY, reply("t-2-5"))

    def make_room() -> bool:
        full[0] = False
        return True

    opened.keep.save_answer("t-3-5", counted(2), reply("t-3-5"), wait_for_room=make_room)
    opened.close()
    after = Opened(directory)
    assert list(after.replies) == ["t-1-5", "t-2-5", "t-3-5"]
    assert bits(after.state) == bits(counted(2))
    after.close()


def test_a_full_disk_has_room_again_when_replies_are_confirmed(
    directory: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """They were written with a state that found none, and must not keep it waiting for ever."""
    data = os.urandom(50_000)
    room = int(2.5 * len(data))

    class FileOnSmallDisk(io.FileIO):
        def write(self, content: Any) -> int:
            free = room
            for file in directory.iterdir():
                with contextlib.suppress(FileNotFoundError):  # removed meanwhile
                    free -= file.stat().st_size
            if free <= 0:
                raise OSError(errno.ENOSPC, "No space left on device")
            return super().write(content[:free])

    monkeypatch.setattr(os, "fdopen", lambda descriptor, mode, **_: FileOnSmallDisk(descriptor, mode))
    opened = Opened(directory)
    for number in (1, 2):
        opened.keep.save_answer(f"t-{number}-5", EMPTY, reply(f"t-{number}-5", data), took_seconds=0.01)

    def confirm_replies() -> bool:
        for number in (1, 2):
            opened.keep.on_confirmed(outbox.reply_id(f"t-{number}-5"))
        return True

    opened.keep.save_answer("t-3-5", counted(2), reply("t-3-5", data), wait_for_room=confirm_replies)
    opened.close()
    after = Opened(directory)
    assert bits(after.state) == bits(counted(2))
    after.close()


def test_a_state_that_cannot_be_encoded_leaves_no_earlier_one(
    directory: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Also if the last answer before it becomes durable in that moment: the reply leaves, and counts."""
    killed = directory.with_name("killed")

    def finish_in_background(source: Path, target: Path) -> None:
        if Path(target).name == "lost":
            opened.keep.close()

    def send() -> None:
        shutil.copytree(directory, killed)

    system_calls.before(monkeypatch, "replace", finish_in_background)
    system_calls.fail(monkeypatch, "unlink", errno.EBUSY, in_background)  # so the earlier state stays
    opened = Opened(directory)
    opened.keep.save_answer("t-1-5", counted(1), reply("t-1-5"))
    opened.keep.save_answer("t-2-5", counted(1), reply("t-2-5"))
    opened.keep.save_answer("t-3-5", UNENCODABLE, reply("t-3-5"), send)
    opened.close()
    with pytest.raises(saved_state.StateLostError, match="could not be kept"):
        saved_state.SavedState(killed, KEY).open()


def test_a_reply_that_is_written_again_is_not_tidied_away(
    directory: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """What a full disk left of it is to go; the thread that removes files is slow to do so."""
    opened = Opened(directory)
    opened.keep.save_answer("t-1-5", EMPTY, reply("t-1-5"), took_seconds=0.01)
    (directory / "reply-2").write_bytes(b"torn")
    removes, has_written = threading.Event(), threading.Event()

    def delay_removal(path: Path) -> None:
        if path == directory / "reply-2":
            removes.set()
            has_written.wait(1)  # the writer may rather wait for this thread

    system_calls.before(monkeypatch, "unlink", delay_removal)
    opened.keep.save_answer("t-2-5", EMPTY, reply("t-2-5"))
    assert removes.wait()
    opened.keep.save_answer("t-3-5", counted(1), reply("t-3-5"))
    has_written.set()
    opened.close()
    assert found_after(directory) == ["t-1-5", "t-2-5", "t-3-5"]


def test_a_reply_leaves_before_it_is_kept_only_where_the_state_stays(directory: Path) -> None:
    """Also where it cannot be kept it leaves, once; one that is confirmed meanwhile is not offered again."""
    opened = Opened(directory)
    listings: list[list[str]] = []

    def send() -> None:
        listings.append(names(directory))

    opened.keep.save_answer("t-1-5", counted(1), reply("t-1-5"), send)
    assert listings == [["commit", "commit", "reply", "state"]]
    opened.keep.on_confirmed(outbox.reply_id("t-1-5"))

    def confirm_at_once() -> None:
        opened.keep.on_confirmed(outbox.reply_id("t-2-5"))

    opened.keep.save_answer("t-2-5", counted(1), reply("t-2-5"), confirm_at_once)
    opened.close()
    assert names(directory) == ["commit", "commit", "state"]
    after = Opened(directory)
    assert after.replies == {}
    after.keep.save_answer("t-3-5", RecordDict({"c": ConfigRecord({"n": 2**70})}), reply("t-3-5"), send)
    assert len(listings) == 2
    after.close()


def test_a_reply_that_waits_is_made_durable(directory: Path) -> None:
    """Without anybody waiting for it; then the commit before it goes."""
    done = threading.Event()
    count = 0

    def sync(descriptor: int) -> None:
        nonlocal count
        os.fsync(descriptor)
        count += 1
        if count == 2 + 3:  # at the start: commit and names; then reply, commit and names
            done.set()

    opened = Opened(directory, sync=sync)
    opened.keep.save_answer("t-1-5", EMPTY, reply("t-1-5"))
    assert done.wait()
    opened.close()
    assert names(directory) == ["commit", "reply"]


def spoiled(path: Path) -> Iterator[None]:
    """Let a file be cut at every 7th byte, then have a changed one; in the end it is whole again."""
    intact = path.read_bytes()
    changed = bytearray(intact)
    changed[len(intact) // 2] ^= 0x40
    for data in (*(intact[:length] for length in range(0, len(intact), 7)), changed):
        path.write_bytes(data)
        yield
    path.write_bytes(intact)


def test_damage_to_what_had_counted_is_said(directory: Path, tmp_path: Path) -> None:
    """The client reports the damage at each start and changes no file. It does not return to an earlier
    commit, because the aggregator may have the reply and would continue from the later state.
    """
    killed = tmp_path / "killed"
    first = Opened(directory)
    first.keep.save_answer("t-1-5", counted(1), reply("t-1-5"), lambda: shutil.copytree(directory, killed))
    first.close()
    assert names(killed) == ["commit", "commit", "reply", "state"]
    for place, damaged in itertools.product((directory, killed), ("commit-2", "state-2", "reply-2")):
        for _ in spoiled(place / damaged):
            with pytest.raises(saved_state.StateLostError, match=f"{damaged} .*; check that disk"):
                saved_state.SavedState(place, KEY).open()
    for place in (directory, killed):
        intact = Opened(place)
        assert bits(intact.state) == bits(counted(1))
        assert intact.keep.was_answered("t-1-5")
        intact.close()


@pytest.mark.parametrize("removed", ["commit-2", "state-2"])
def test_a_removed_file_that_had_counted_is_missed(directory: Path, removed: str) -> None:
    """What is left proves that there was a state."""
    first = Opened(directory)
    first.keep.save_answer("t-1-5", counted(1), reply("t-1-5"))
    first.close()
    for name in ("commit-1", removed):
        (directory / name).unlink(missing_ok=True)
    with pytest.raises(saved_state.StateLostError, match="check that disk"):
        saved_state.SavedState(directory, KEY).open()


def test_a_state_that_was_emptied_has_changed(directory: Path) -> None:
    """It is found empty, and a reply that it counts is missed as any other."""
    first = Opened(directory)
    first.keep.save_answer("t-1-5", counted(1), reply("t-1-5"))
    first.keep.on_confirmed(outbox.reply_id("t-1-5"))
    first.keep.save_answer("t-2-5", EMPTY, reply("t-2-5"))
    first.close()
    second = Opened(directory)
    assert bits(second.state) == bits(EMPTY)
    assert list(second.replies) == ["t-2-5"]
    second.close()
    (directory / "reply-3").write_bytes(b"")
    with pytest.raises(saved_state.StateLostError):
        saved_state.SavedState(directory, KEY).open()


def lose_power(_: int) -> None:
    """Make nothing durable that is left to the thread beside the conversation."""
    if threading.current_thread() is not threading.main_thread():
        raise OSError(errno.EIO, "the power is gone")


@pytest.mark.parametrize("state", [EMPTY, counted(1)], ids=["without a state", "with a state"])
def test_what_power_may_tear_costs_work_only(directory: Path, tmp_path: Path, state: RecordDict) -> None:
    """Commit and reply of an answer that left the state as it was: it is made again from the same one."""
    first = Opened(directory, sync=lose_power)
    first.keep.save_answer("t-1-5", state, reply("t-1-5"))
    first.keep.on_confirmed(outbox.reply_id("t-1-5"))
    first.keep.save_answer("t-2-5", state, reply("t-2-5"))
    first.close()
    place = tmp_path / "torn"
    for torn in ("commit-3", "reply-3"):
        for _ in spoiled(directory / torn):
            shutil.copytree(directory, place)
            with structlog.testing.capture_logs() as logged:
                reopened = Opened(place)
            assert [line["event"] for line in logged] == ["kept work not readable"]
            assert bits(reopened.state) == bits(state)
            assert not reopened.keep.was_answered("t-2-5")
            reopened.keep.save_answer("t-2-5", counted(2), reply("t-2-5"))
            reopened.close()
            after = Opened(place)
            assert bits(after.state) == bits(counted(2))
            after.close()
            shutil.rmtree(place)


def test_what_was_being_written_counts_as_absent(directory: Path) -> None:
    """A client that is killed while it writes leaves incomplete files without a commit, and the state before
    them.
    """
    first = Opened(directory)
    first.keep.save_answer("t-1-5", counted(1), reply("t-1-5"))
    first.close()
    for torn in ("state-3", "reply-3", "new-3"):
        (directory / torn).write_bytes(b"HANSE")
    second = Opened(directory)
    assert bits(second.state) == bits(counted(1))
    assert list(second.replies) == ["t-1-5"]
    second.close()
    assert "new" not in names(directory)


def test_another_trainings_key_opens_nothing(directory: Path) -> None:
    """Replies that were kept under another key count as absent, and go; a state is said to be lost."""
    first = Opened(directory)
    first.keep.save_answer("t-1-5", EMPTY, reply("t-1-5"))
    first.close()
    second = Opened(directory, key=bytes(32))
    assert bits(second.state) == bits(EMPTY)
    assert second.replies == {}
    second.keep.save_answer("t-1-5", counted(1), reply("t-1-5"))
    second.close()
    with pytest.raises(saved_state.StateLostError, match="another key's"):
        saved_state.SavedState(directory, KEY).open()
    with pytest.raises(ValueError, match="31 bytes, want 32"):
        saved_state.SavedState(directory, bytes(31))


def test_nothing_of_it_can_be_read_without_the_key(directory: Path) -> None:
    """Neither state nor update, nor the names of messages; and the files are the user's alone."""
    opened = Opened(directory)
    state = RecordDict({"c": ConfigRecord({"patient": "a very private remark"})})
    opened.keep.save_answer("t-1-5", state, reply("t-1-5", b"weights that tell too much" * 9))
    opened.close()
    for path in directory.iterdir():
        data = path.read_bytes()
        assert b"private" not in data and b"weights" not in data and b"t-1-5" not in data
        assert path.stat().st_mode & 0o077 == 0
    assert directory.stat().st_mode & 0o077 == 0


def test_killed_at_any_step_the_answer_is_there_or_not(directory: Path, tmp_path: Path) -> None:
    """After each durable step the disk contains either the state before the reply, or the new state with the
    reply.
    """
    pictures: list[Path] = []
    numbers = itertools.count()

    def sync(descriptor: int) -> None:
        pictures.append(tmp_path / f"picture-{next(numbers)}")
        shutil.copytree(directory, pictures[-1])

    recovered = []
    for number in (1, 2):
        opened = Opened(directory, sync=sync)
        pictures.clear()
        opened.keep.save_answer(f"t-{number}-5", counted(number), reply(f"t-{number}-5"))
        opened.close()
        for picture in pictures:
            after = Opened(picture)
            state = next(n for n in range(3) if bits(after.state) == bits(counted(n) if n else EMPTY))
            assert list(after.replies) == [f"t-{n}-5" for n in range(1, state + 1)]
            recovered.append(state)
            after.close()
            shutil.rmtree(picture)
    assert recovered == [0, 0, 0, 1, 1, 1, 1, 2]  # the last picture of each was taken when its name was there


class Disk:
    """Makes files durable as long as there is room."""

    full = False

    def sync(self, descriptor: int) -> None:
        if self.full:
            raise OSError(errno.ENOSPC, "No space left on device")


@pytest.mark.promise("A client with a full volume keeps its last commit, and withholds its reply")
def test_a_client_that_ends_on_a_full_disk_keeps_its_last_commit(directory: Path) -> None:
    disk, sent = Disk(), []
    first = Opened(directory, sync=disk.sync)
    first.keep.save_answer("t-1-5", counted(1), reply("t-1-5"))
    disk.full = True
    with pytest.raises(saved_state.NoRoomError):
        first.keep.save_answer("t-2-5", counted(2), reply("t-2-5"), lambda: sent.append("t-2-5"))
    first.close()
    second = Opened(directory)
    assert not sent and bits(second.state) == bits(counted(1))
    assert list(second.replies) == ["t-1-5"] and not second.keep.was_answered("t-2-5")
    second.close()


@pytest.mark.parametrize("failing_sync", range(4))
def test_a_kill_during_the_wait_finds_the_last_commit_whichever_sync_has_failed(
    directory: Path, failing_sync: int
) -> None:
    """State, reply, commit and directory are synced in turn."""
    numbers, killed = iter(()), directory.with_name("killed")

    def sync(_: int) -> None:
        if not in_background() and next(numbers, None) == failing_sync:
            raise OSError(errno.ENOSPC, "No space left on device")

    first = Opened(directory, sync=sync)
    first.keep.save_answer("t-1-5", counted(1), reply("t-1-5"))
    first.close()  # nothing is removed during the copy
    numbers = itertools.count()
    first.keep.save_answer(
        "t-2-5", counted(2), reply("t-2-5"), wait_for_room=lambda: bool(shutil.copytree(directory, killed))
    )
    for place, calls in ((killed, 1), (directory, 2)):
        after = Opened(place)
        assert bits(after.state) == bits(counted(calls)) and ("t-2-5" in after.replies) == (calls == 2)
        after.close()


def test_a_failed_commit_is_gone_from_the_disk_before_its_state_is_removed(directory: Path) -> None:
    """Otherwise a power failure could bring the commit back without its files."""
    failures, synced = [], []

    def sync(_: int) -> None:
        if failures and names(directory).count("commit") == 2:
            raise failures.pop()
        synced.append(names(directory))

    opened = Opened(directory, sync=sync)
    opened.keep.save_answer("t-1-5", counted(1), reply("t-1-5"))
    opened.close()  # nothing is removed in the background
    failures.append(OSError(errno.ENOSPC, "No space left on device"))
    with pytest.raises(saved_state.NoRoomError):
        opened.keep.save_answer("t-2-5", counted(2), reply("t-2-5"))
    assert synced[-1] == ["commit", "reply", "reply", "state", "state"]


def test_a_client_frees_its_needless_files_before_it_waits_for_room(directory: Path, monkeypatch) -> None:
    monkeypatch.setattr(saved_state, "SYNC_AFTER_SECONDS", 86_400)  # nothing is removed in the background
    disk = Disk()
    opened = Opened(directory, sync=disk.sync)
    opened.keep.save_answer("t-1-5", counted(1), reply("t-1-5"))
    opened.keep.on_confirmed(outbox.reply_id("t-1-5"))
    disk.full = True
    with pytest.raises(saved_state.NoRoomError):
        opened.keep.save_answer("t-2-5", counted(2), reply("t-2-5"))
    remaining = names(directory)
    opened.close()
    assert remaining == ["commit", "state"]


def test_a_client_keeps_answering_while_its_state_cannot_be_encoded(directory: Path) -> None:
    first, sent = Opened(directory), []
    first.keep.save_answer("t-1-5", counted(1), reply("t-1-5"))
    for message_id in ("t-2-5", "t-3-5"):
        first.keep.save_answer(message_id, UNENCODABLE, reply(message_id), lambda: sent.append(True))
    first.close()
    assert len(sent) == 2
    with pytest.raises(saved_state.StateLostError):
        Opened(directory)


def test_a_later_state_makes_up_for_one_that_could_not_be_encoded(directory: Path) -> None:
    first = Opened(directory)
    first.keep.save_answer("t-1-5", counted(1), reply("t-1-5"))
    first.keep.save_answer("t-2-5", UNENCODABLE, reply("t-2-5"))
    first.keep.save_answer("t-3-5", counted(2), reply("t-3-5"))
    first.close()
    second = Opened(directory)
    assert bits(second.state) == bits(counted(2))
    assert list(second.replies) == ["t-1-5", "t-2-5", "t-3-5"]
    second.close()
    assert "lost" not in names(directory)


def test_a_script_that_has_only_described_its_start_has_kept_nothing(directory: Path) -> None:
    described = {saved_state.SCRIPT_DIGESTS: ConfigRecord({"rows": b"1"})}
    opened, replies = Opened(directory), [reply(f"t-{number}-5") for number in (1, 2, 3)]
    for answer, state in zip(replies, (described, described | dict(counted(1)), described), strict=True):
        opened.keep.save_answer(answer.header.reply_to_message_id, RecordDict(state), answer)
    opened.close()
    assert [answer.header.state_marks[0].after for answer in replies] == ["", "t-2-5", "t-3-5"]


def mark_first_start(directory: Path, message_id: str, rows: bytes = b"1") -> tuple[str, str]:
    """Let a new process of a script answer, and return that mark of its reply."""
    opened, answer = Opened(directory), reply(message_id)
    state = RecordDict({saved_state.SCRIPT_DIGESTS: ConfigRecord({"rows": rows})})
    opened.keep.save_answer(message_id, state, answer)
    opened.close()
    (mark,) = (mark for mark in answer.header.state_marks if mark.part == state_marks.FIRST_START)
    return mark.before, mark.after


def test_a_first_start_survives_restarts_but_not_a_training_that_begins_again(directory: Path) -> None:
    assert mark_first_start(directory, "t-1-5") == ("", "t-1-5")
    assert mark_first_start(directory, "t-2-5", b"2") == ("t-1-5", "t-1-5")
    assert mark_first_start(directory, "u-1-5") == ("", "u-1-5")
    assert mark_first_start(directory, "u-2-5") == ("u-1-5", "u-1-5")


def test_a_commit_of_the_version_before_has_no_first_start_that_could_look_lost(directory: Path) -> None:
    mark_first_start(directory, "t-1-5")
    files = numbered_files.Files(directory, KEY, os.fsync)
    for name in files.names():
        if name.startswith("commit-"):
            commit = json.loads(files.read(name))
            del commit["started_by"]
            files.remove(name)
            files.write(name, [json.dumps(commit).encode()], durable=True)
    assert mark_first_start(directory, "t-2-5") == ("", "")


def test_a_reply_without_room_goes_out_all_the_same(directory: Path) -> None:
    """Its state is the one on disk, so nothing but work can be lost; the kernel says: no room."""
    first = Opened(directory)
    first.keep.save_answer("t-1-5", counted(1), reply("t-1-5"))
    before = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (100_000, before[1]))
    try:
        first.keep.save_answer("t-2-5", counted(1), reply("t-2-5", os.urandom(2_000_000)))
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, before)
    first.close()
    second = Opened(directory)
    assert bits(second.state) == bits(counted(1))
    assert list(second.replies) == ["t-1-5"]
    assert not second.keep.was_answered("t-2-5")
    second.close()


def test_a_state_that_cannot_be_written_down_is_said_to_be_lost(directory: Path) -> None:
    """Flower could not save this state either. The client continues, and the next process does not start from
    an older state.
    """
    first = Opened(directory)
    first.keep.save_answer("t-1-5", counted(1), reply("t-1-5"))
    first.keep.save_answer("t-2-5", RecordDict({"c": ConfigRecord({"n": 2**70})}), reply("t-2-5"))
    first.close()
    with pytest.raises(saved_state.StateLostError):
        saved_state.SavedState(directory, KEY).open()


def test_a_large_reply_is_held_once(directory: Path) -> None:
    """Writing takes the memory of some chunks, reading that of the reply and some chunks."""
    first = Opened(directory)
    large_reply = reply("t-1-5", os.urandom(64 * encrypted_files.CHUNK_BYTES))
    length = large_reply.total_bytes()
    tracemalloc.start()
    try:
        first.keep.save_answer("t-1-5", EMPTY, large_reply)
        _, peak = tracemalloc.get_traced_memory()
        assert peak < 8 * encrypted_files.CHUNK_BYTES
        first.close()
        tracemalloc.reset_peak()
        before, _ = tracemalloc.get_traced_memory()
        keep = saved_state.SavedState(directory, KEY)
        keep.open()
        _, peak = tracemalloc.get_traced_memory()
        assert peak - before < 1.5 * length
        keep.close()
    finally:
        tracemalloc.stop()


def test_a_history_is_told_from_another(directory: Path) -> None:
    """Message ids with another prefix belong to an aggregator that started from the beginning."""
    first = Opened(directory)
    assert first.keep.continues("t-1-5")
    first.keep.save_answer("t-1-5", counted(1), reply("t-1-5"))
    first.close()
    second = Opened(directory)
    assert second.keep.continues("t-2-5")
    assert not second.keep.continues("u-1-5")
    second.close()


@pytest.mark.parametrize("took_seconds", [0.01, 9.0], ids=["quick", "long"])
def test_an_equal_state_of_another_history_is_written(directory: Path, took_seconds: float) -> None:
    """The app starts from the beginning and reaches the same state. The next process continues from it."""
    first = Opened(directory, sync=lose_power)
    first.keep.save_answer("t-1-5", counted(1), reply("t-1-5"))
    first.keep.save_answer("u-1-5", counted(1), reply("u-1-5"), took_seconds=took_seconds)
    first.keep.on_confirmed(outbox.reply_id("u-1-5"))
    first.close()
    second = Opened(directory)
    assert bits(second.state) == bits(counted(1))
    assert second.keep.continues("u-2-5")
    second.close()


def test_a_history_goes_on_where_its_first_answer_is_not_kept(directory: Path) -> None:
    """Otherwise the app would lose the state that it has just reached."""
    first = Opened(directory)
    first.keep.save_answer("t-1-5", counted(1), reply("t-1-5"))
    first.keep.save_answer("u-1-5", UNENCODABLE, reply("u-1-5"))
    assert first.keep.continues("u-2-5")
    first.close()


def test_a_disk_that_fails_at_the_first_sync_keeps_nobody_from_training(directory: Path) -> None:
    """Nothing is kept yet that could be lost; where something is, its state is not what power would leave."""
    failing = [True]

    def sync(_: int) -> None:
        if failing[0]:
            raise OSError(errno.EIO, "Input/output error")

    first = Opened(directory, sync=sync)
    failing[0] = False
    first.keep.save_answer("t-1-5", counted(1), reply("t-1-5"))
    first.close()
    failing[0] = True
    with pytest.raises(OSError, match="Input/output"):
        Opened(directory, sync=sync)
    failing[0] = False
    second = Opened(directory, sync=sync)
    assert bits(second.state) == bits(counted(1))
    second.close()


def test_a_lost_state_is_said_to_be_lost_after_a_loss_of_power_too(directory: Path) -> None:
    """The mark for the lost state has its final name before the reply is sent."""
    listings: list[list[str]] = []
    first = Opened(directory, sync=lambda _: listings.append(names(directory)))
    first.keep.save_answer("t-1-5", counted(1), reply("t-1-5"))
    sent: list[list[str]] = []
    first.keep.save_answer("t-2-5", UNENCODABLE, reply("t-2-5"), lambda: sent.append(listings[-1]))
    first.close()
    assert "lost" in sent[0] and "commit" not in sent[0]


def test_a_quick_reply_with_noise_is_saved_before_it_is_sent(directory: Path, tmp_path: Path) -> None:
    def send() -> None:
        shutil.copytree(directory, tmp_path / "at-sending")

    client = Opened(directory)
    client.keep.save_answer("m-1", EMPTY, reply("m-1"), send, took_seconds=0.0, has_noise=True)
    client.close()
    assert found_after(tmp_path / "at-sending") == ["m-1"]


def test_no_older_commit_counts_while_a_state_is_marked_as_lost(
    directory: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The client is killed before it removes a file."""
    monkeypatch.setattr(saved_state, "SYNC_AFTER_SECONDS", 86_400)
    killed = list[Path]()
    first = Opened(directory)
    first.keep.save_answer("t-1-5", counted(1), reply("t-1-5"))
    first.keep.save_answer("t-2-5", counted(2), reply("t-2-5"))

    def kill(*_: object) -> None:
        if "lost" in names(directory):
            killed.append(shutil.copytree(directory, tmp_path / f"killed-{len(killed)}"))

    with monkeypatch.context() as patch:
        system_calls.before(patch, "unlink", kill)
        first.keep.save_answer("t-3-5", UNENCODABLE, reply("t-3-5"), kill)
    first.close()
    for image in killed:
        with pytest.raises(saved_state.StateLostError, match="could not be kept"):
            saved_state.SavedState(image, KEY).open()
    assert killed


def test_a_state_that_is_being_written_is_not_removed(directory: Path) -> None:
    """The confirmation of an earlier reply makes the client remove files meanwhile."""
    is_writing = threading.Event()

    def sync(_: int) -> None:
        if is_writing.is_set() and not in_background():
            is_writing.clear()
            first.keep.on_confirmed(outbox.reply_id("t-1-5"))
            waiting.until(lambda: "reply" not in names(directory))

    first = Opened(directory, sync=sync)
    first.keep.save_answer("t-1-5", counted(1), reply("t-1-5"))
    is_writing.set()
    first.keep.save_answer("t-2-5", counted(2), reply("t-2-5"))
    first.close()
    second = Opened(directory)
    second.close()
    assert bits(second.state) == bits(counted(2))
