"""A damaged journal is refused and stays as it is. The training resumes when it is restored."""

from __future__ import annotations

import contextlib
import json
import os
import random
import shutil
from collections.abc import Callable
from pathlib import Path

import hypothesis
import pytest
from hypothesis import strategies as st

from coordinator.aggregator.journal import database, entries, errors, reader, schema
from coordinator.aggregator.resume import call_history
from federation.wire import hanse_pb2 as pb
from tests.fakes.journals import FACTS, again
from tests.unit.coordinator.aggregator.journal.conftest import closed, nodes, pushed, received
from tests.unit.coordinator.aggregator.journal.damaged_journals import change, damages, insertion, played
from tests.unit.coordinator.aggregator.journal.journal_snapshots import snapshot

Recovered = list[tuple[str, bytes]]
ROUNDS = 10


def recovered_from(journal: database.Journal) -> Recovered:
    return [(entries.write(entry), journal.read_attachment(number)) for entry, number in journal.recovered]


@pytest.fixture(scope="module")
def written(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, Recovered]:
    """A journal with attachments of several pages, and room that entries replaced by a snapshot left free."""
    directory = tmp_path_factory.mktemp("written") / "journal"
    journal = database.Journal(directory, FACTS)
    journal.ensure_fact("run", lambda: "run-7")
    rng = random.Random(7)
    for number in range(ROUNDS):
        batch = pushed(f"b{number}", "said", number=number)
        journal.append(batch)
        journal.append(received(f"b{number}-7"), rng.randbytes(rng.choice([100, 3000, 9000])))
        journal.append(closed(batch))
        until = journal.read_position()
        if number == ROUNDS // 2:
            journal.compact(snapshot(number, 6, until, 2 * number), b"state", {})
    journal.close()
    opened = database.Journal(directory, FACTS)
    recorded = recovered_from(opened)
    opened.close()
    assert len(recorded) == 6 + 1 + 3 * (ROUNDS - ROUNDS // 2 - 1)
    return directory, recorded


@hypothesis.settings(max_examples=100)
@hypothesis.given(data=st.data(), mask=st.integers(1, 255), at_start=st.booleans())
def test_a_damaged_byte_is_refused_or_changes_no_entry(
    written: tuple[Path, Recovered],
    tmp_path_factory: pytest.TempPathFactory,
    data: st.DataObject,
    mask: int,
    at_start: bool,
) -> None:
    intact, before = written
    directory = tmp_path_factory.mktemp("damaged") / "journal"
    shutil.copytree(intact, directory)
    content = bytearray((directory / schema.INDEX).read_bytes())
    page = data.draw(st.integers(0, len(content) // 4096 - 1))
    # Most of SQLite's own data is at the beginning of each page.
    content[page * 4096 + data.draw(st.integers(0, 110 if at_start else 4095))] ^= mask
    (directory / schema.INDEX).write_bytes(content)

    try:
        with contextlib.closing(database.Journal(directory, FACTS)) as journal:
            assert recovered_from(journal) == before
    except errors.JournalObsoleteError:
        pytest.fail("the aggregator would delete it")
    except errors.JournalUnusableError:
        assert (directory / schema.INDEX).read_bytes() == content
    shutil.rmtree(directory)


def assert_refused(directory: Path, cause: str) -> None:
    """The aggregator and `verify` name the same cause, and no file changes."""
    # SQLite builds its -shm file again at each start.
    files = [path for path in directory.rglob("*") if path.is_file() and not path.name.endswith("-shm")]
    before = [path.read_bytes() for path in files]
    with pytest.raises(errors.JournalDamagedError, match=cause):
        database.Journal(directory, FACTS)
    assert [path.read_bytes() for path in files] == before
    with contextlib.suppress(reader.JournalUnreadableError):
        assert cause in damages(directory)[0]


def reply_at(**place: int) -> str:
    array = {"digest": "00" * 32, "segment": 1, "offset": 1, "length": 1} | place
    return insertion(json.dumps(received("b2-9").model_dump() | {"arrays": [array]}))


ENDLESS = "with recursive n(i) as (select 1 union all select i + 1 from n) select i name, i value from n"


@pytest.mark.parametrize(
    ("statement", "cause"),
    [
        ("update entries set attachment = x'00' where number = 1", "entry 1 is not what was written"),
        ("update entries set line = cast(x'ff' as text) where number = 8", "entry 8 is not what was written"),
        ("delete from entries where number in (4, 5)", "entries 4 to 5 are missing"),
        ("delete from entries where number = 8", "entry 8 is missing"),
        (f"update entries set number = {2**63 - 1} where number = 8", "entries 8 to"),
        ("update facts set value = 'uid-4' where name = 'uid'", "uid or app of its training"),
        ("insert into facts values ('rounds', '1?')", "number of rounds"),
        ("insert into facts values ('cut', 'entry 9 is wrong')", "entry 9 is wrong"),
        (f"drop table facts; create view facts as {ENDLESS}", "other tables"),
        ("create trigger t after insert on entries begin delete from facts; end", "other tables"),
        ("drop table entries; create table entries (number, line, attachment, checksum)", "other tables"),
        (reply_at(offset=-1), "of no kind that this version knows"),
        (reply_at(segment=2**64), "of no kind that this version knows"),
        (reply_at(length=2**63 - 1), "the reply to b2-9 is damaged"),
    ],
)
def test_a_changed_index_is_refused(tmp_path: Path, statement: str, cause: str) -> None:
    played(tmp_path)
    change(tmp_path, statement)
    assert_refused(tmp_path, cause)


def flip_a_bit(file: Path) -> None:
    content = bytearray(file.read_bytes())
    content[len(content) // 2] ^= 1
    file.write_bytes(content)


SEGMENT = "arrays/segment-00000001"


@pytest.mark.parametrize(
    ("name", "harm", "cause"),
    [
        (SEGMENT, flip_a_bit, "the reply to b1-7 is damaged, segment-00000001 holds other bytes"),
        (SEGMENT, lambda file: os.truncate(file, 99_990), "ends 10 bytes too early"),
        (SEGMENT, Path.unlink, "segment-00000001 is missing"),
        (SEGMENT, lambda file: file.unlink() or os.mkfifo(file), "segment-00000001 is missing"),
        (schema.INDEX, lambda file: file.write_text("no database" * 1000), "not a database"),
        (schema.INDEX, lambda file: os.truncate(file, 0), "journal.sqlite is missing"),
        (schema.INDEX, Path.unlink, "journal.sqlite is missing"),
    ],
)
def test_a_damaged_file_can_be_restored(
    tmp_path: Path, name: str, harm: Callable[[Path], object], cause: str
) -> None:
    directory = tmp_path / "journal 100%?"
    appended = played(directory)
    (directory / schema.COMMITTED).unlink()  # as in a journal of an older release
    shutil.copy(directory / name, tmp_path / "backup")
    harm(directory / name)
    assert_refused(directory, cause)
    (tmp_path / "backup").replace(directory / name)
    assert again(directory) == appended


@pytest.mark.parametrize("harm", [flip_a_bit, Path.unlink])
def test_a_damaged_log_is_not_taken_for_a_crash(tmp_path: Path, harm: Callable[[Path], object]) -> None:
    with contextlib.closing(database.Journal(tmp_path / "running", FACTS)) as journal:
        for _ in range(20):
            journal.append(nodes())
            journal.commit()
        crashed = shutil.copytree(tmp_path / "running", tmp_path / "crashed")
    harm(crashed / f"{schema.INDEX}-wal")
    assert_refused(crashed, "to 20 are missing")


def test_damage_during_the_replay_is_reported(tmp_path: Path) -> None:
    causes: list[str] = []
    with contextlib.closing(database.Journal(tmp_path, FACTS)) as journal:
        history = call_history.History(journal, on_damage=causes.append)
        with pytest.raises(errors.JournalDamagedError):
            history.load_reply(entries.Outcome(message_id="b1-7", reply="b1-7"), pb.MessageHeader())
    assert causes == ["the reply to b1-7 is missing"]


def test_a_discarded_snapshot_leaves_no_damage(tmp_path: Path) -> None:
    """With RestartRound, the late reply before it stays behind a gap."""
    with contextlib.closing(database.Journal(tmp_path, FACTS)) as journal:
        for entry in (pushed("b1", "a"), received("b1-7"), nodes()):
            journal.append(entry)
        journal.compact(snapshot(1, 0, journal.read_position(), 3), b"state", {"b1-7": ("train", "")})
    with contextlib.closing(database.Journal(tmp_path, FACTS)) as journal:
        call_history.History(journal, restarts_round=True).begin_start(12345, lambda *_: None)
    assert again(tmp_path) == [received("b1-7")]
