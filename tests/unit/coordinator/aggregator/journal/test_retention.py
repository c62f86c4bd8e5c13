"""Tests for snapshots: a snapshot replaces its rounds, and later calls of the app get the same answers as
with them.
"""

from __future__ import annotations

from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from coordinator.aggregator.journal import database, entries, late_replies, replay, retention, schema
from coordinator.aggregator.rounds import events
from tests.fakes.journals import FACTS, again, with_array
from tests.unit.coordinator.aggregator.journal.conftest import BASEL, ZURICH, closed, nodes, pushed, received
from tests.unit.coordinator.aggregator.journal.journal_snapshots import snapshot


@pytest.mark.parametrize(
    ("grown", "rounds", "size", "want"),
    [
        (99, 1, 10, False),  # little has come since
        (100, 1, 10, True),
        (100, 1, 26, False),  # it would be large for what it saves
        (104, 1, 26, True),
        (0, 9, 1000, False),
        (0, 10, 1000, True),  # replaying this many rounds takes long
    ],
)
def test_when_a_snapshot_pays(grown: int, rounds: int, size: int, want: bool) -> None:
    """By the bytes of replies since the last one, beside its own, or by the rounds."""
    assert retention.Rule(100, 4, 10).is_due(grown, rounds, size) is want


def test_the_cost_of_snapshots_does_not_grow_with_the_rounds() -> None:
    """Each has the metrics of all rounds: together they have a few times as many as there are rounds."""
    written_bytes = last = 0
    for played in range(1, 100_001):
        if retention.Rule().is_due(0, played - last, 0, played):
            written_bytes, last = written_bytes + played, played
    assert written_bytes < 15 * 100_000
    assert 100_000 - last <= 10_000


def a_round(number: int, *, missing: bool = False) -> list[entries.Any]:
    """A round as the app's calls and the replies have it; basel's reply may be missing."""
    batch = pushed(f"b{number}", f"said in {number}", number=number)
    if not missing:
        return [nodes(), batch, *(received(m.message_id, m.node) for m in batch.messages), closed(batch)]
    settled = entries.Closed(batch_id=batch.batch_id, outcomes=closed(batch).outcomes[:1])
    return [nodes(), batch, received(batch.messages[0].message_id), settled]


def answers(past: replay.Replay, numbers: range) -> list[object]:
    """The answers that an app gets in these rounds, with each reply."""
    replayed: list[object] = []
    for number in numbers:
        calls = [replay.Call(node.node, f"said in {number}") for node in (ZURICH, BASEL)]
        replayed.append(past.nodes(main=True))
        batch = past.push(calls, main=True)
        assert batch is not None
        replayed.append(batch)
        replayed += [past.received(outcome.reply) for outcome in batch.outcomes or ()]
    return replayed


@given(before=st.integers(0, 2), ended=st.integers(1, 4), later=st.integers(0, 3), twice=st.booleans())
def test_law_what_is_asked_for_later_is_the_same(before: int, ended: int, later: int, twice: bool) -> None:
    """With a snapshot, the app gets the same rounds before the start and after the snapshot as without
    one. Message numbers continue.
    """
    all_entries = [entry for number in range(before + ended + later) for entry in a_round(number)]
    rows = list(enumerate(all_entries, 1))
    size = len(a_round(0))
    after = before * size
    cuts = [before + (ended + 1) // 2, before + ended] if twice else [before + ended]
    for cut in cuts:
        checkpoint = snapshot(cut, after, cut * size, 3 * cut)
        covered = [row for row in rows if row[0] <= checkpoint.until]
        needless = retention.replaced_numbers(covered, checkpoint, ())
        calls = retention.calls(covered, needless)
        checkpoint = checkpoint.model_copy(update={"calls": calls})
        assert calls == 2 * (cut - before)
        rows = sorted([row for row in rows if row[0] not in needless] + [(max(needless), checkpoint)])
    full, short = replay.Replay(all_entries), replay.Replay(entry for _, entry in rows)
    assert answers(short, range(before)) == answers(full, range(before))
    assert short.snapshot(1, 9) is not None
    answers(full, range(before, before + ended))
    assert answers(short, range(before + ended, before + ended + later)) == answers(
        full, range(before + ended, before + ended + later)
    )
    assert short.over
    assert (short.messages, short.calls, short.known_nodes) == (full.messages, full.calls, full.known_nodes)
    assert short.round == (full.round if later else before + ended)
    assert len(rows) == (before + later) * size + 1


def test_a_late_reply_that_waits_is_left_with_what_it_answers() -> None:
    """It may count in a round to come, also if another snapshot comes before; then it goes."""
    missed = a_round(1, missing=True)
    late_id = missed[1].messages[1].message_id
    rows = [*enumerate([*missed, received(late_id, BASEL.node)], 1)]
    late_messages = {late_id: ("train", "group")}
    checkpoint = snapshot(1, 0, len(rows), 3)
    needless = retention.replaced_numbers(rows, checkpoint, late_messages)
    checkpoint = checkpoint.model_copy(update={"late": retention.late(rows, late_messages)})
    assert checkpoint.late == (
        entries.KeptReply(
            message_id=late_id, node=BASEL.node, round=1, message_type="train", group_id="group"
        ),
    )
    left = sorted([row for row in rows if row[0] not in needless] + [(max(needless), checkpoint)])
    assert [entry.entry for _, entry in left] == ["Snapshot", "Received"]
    (waiting,) = late_replies.waiting(entry for _, entry in left)
    assert (waiting.message_id, waiting.node, waiting.round) == (late_id, BASEL.node, 1)
    assert replay.Replay(entry for _, entry in left).late == checkpoint.late

    second = pushed("b2", "said in 2", number=2)
    stands_in = entries.Outcome(message_id=second.messages[1].message_id, reply=late_id)
    outcomes = (*closed(second).outcomes[:1], stands_in)
    used = [second, received(second.messages[0].message_id)]
    used.append(entries.Closed(batch_id=second.batch_id, outcomes=outcomes))
    rows = [*left, *enumerate(used, 10)]
    assert not any(late.reply for late in late_replies.waiting(entry for _, entry in rows))
    two = snapshot(2, 0, 12, 6)
    assert retention.replaced_numbers(rows, two, {}) == {number for number, _ in rows}
    assert retention.late(rows, {}) == ()


def test_a_late_reply_that_comes_after_the_snapshot_counts() -> None:
    """Its message went with its round; the snapshot names it. Without the reply it means nothing."""
    missed = a_round(1, missing=True)
    late_id = missed[1].messages[1].message_id
    query = pushed("q1", "how is it", BASEL.node).model_copy(update={"kind": events.Kind.EVALUATE})
    unanswered = entries.Closed(batch_id="q1", outcomes=())
    rows = [*enumerate([*missed, query, unanswered], 1)]
    late_messages = {late_id: ("train", "group"), "q1-9": ("evaluate", "group")}  # neither has come
    checkpoint = snapshot(1, 0, len(rows), 5).model_copy(update={"late": retention.late(rows, late_messages)})
    assert [late.message_id for late in checkpoint.late] == [late_id], "evaluations are never late"
    assert retention.replaced_numbers(rows, checkpoint, late_messages) == {number for number, _ in rows}
    assert late_replies.waiting([checkpoint]) == ()
    reply, second = received(late_id, BASEL.node), pushed("b2", "said in 2", number=2)
    for after in ([reply], [second, reply], [second, received("b2-7"), reply]):
        (waiting,) = late_replies.waiting([checkpoint, *after])
        assert (waiting.message_id, waiting.round, waiting.reply) == (late_id, 1, reply)
    stands_in = entries.Outcome(message_id="b2-9", reply=late_id)
    used = entries.Closed(batch_id="b2", outcomes=(*closed(second).outcomes[:1], stands_in))
    assert not any(
        late.reply for late in late_replies.waiting([checkpoint, second, received("b2-7"), reply, used])
    )


def test_messages_under_way_are_sent_again_after_a_snapshot(tmp_path: Path) -> None:
    """The app pushed these messages without waiting. Replies that it has not fetched stay, with their
    messages.
    """
    journal = database.Journal(tmp_path, FACTS)
    first = pushed("b1", "a", waits=False)
    fetched, waits = first.messages
    for entry in (first, received(fetched.message_id), received(waits.message_id, BASEL.node)):
        journal.append(entry)
    took = entries.Outcome(message_id=fetched.message_id, reply=fetched.message_id)
    journal.append(entries.Pulled(outcomes=(took,), main=True))
    checkpoint = snapshot(1, 0, journal.read_position(), 3).model_copy(update={"under_way": (waits,)})
    journal.compact(checkpoint, b"", {})
    assert journal.ensure_fact("format", lambda: "none") == "3"
    journal.compact(snapshot(2, 0, 0, 3, start=2), b"", {})
    assert journal.ensure_fact("format", lambda: "none") == "3", "the first one is still there"
    later = entries.Outcome(message_id=waits.message_id, reply=waits.message_id)
    journal.append(entries.Pulled(outcomes=(later,), main=True))
    journal.close()
    recovered = again(tmp_path)
    assert [entry.entry for entry in recovered] == ["Received", "Snapshot", "Pulled"]
    past = replay.Replay(recovered)
    assert past.snapshot(1, 9) == recovered[1]
    batch = past.push([replay.Call(BASEL.node, "a")], main=True)
    assert batch is not None
    assert (batch.pushed.messages, batch.outcomes, batch.new) == ((waits,), None, False)
    assert past.pull([waits.message_id], main=True) == (later,)
    assert past.over


def test_a_snapshot_outlives_an_app_that_does_not_send_again(tmp_path: Path) -> None:
    """The next process must also be able to continue from there."""
    journal = database.Journal(tmp_path, FACTS)
    first = pushed("b1", "a", BASEL.node, waits=False)
    journal.append(first)
    checkpoint = snapshot(1, 0, journal.read_position(), 2).model_copy(update={"under_way": first.messages})
    journal.compact(checkpoint, b"", {})
    journal.close()
    later = database.Journal(tmp_path, FACTS)
    for does in (
        lambda past: past.nodes(main=True),
        lambda past: past.push([replay.Call(BASEL.node, "b")], main=True),
    ):
        past = replay.Replay(entry for entry, _ in later.recovered)
        assert past.snapshot(1, 9) is not None
        with pytest.raises(replay.DivergedError) as raised:
            does(past)
        later.cut(raised.value.position)
    later.close()
    assert [entry.entry for entry in again(tmp_path)] == ["Snapshot"]


def test_what_an_earlier_start_had_under_way_stays(tmp_path: Path) -> None:
    """The earlier process ended with a reply that the app had not fetched. The next process replays it,
    because the client has already answered.
    """
    journal = database.Journal(tmp_path, FACTS)
    first = pushed("b1", "a", BASEL.node, waits=False)
    journal.append(first)
    journal.append(reply := received("b1-9", BASEL.node))
    checkpoint = snapshot(1, 0, journal.read_position(), 2).model_copy(update={"under_way": first.messages})
    journal.compact(checkpoint, b"", {})
    begins = journal.read_position()
    journal.append(pushed("b2", "b", waits=False))
    journal.compact(snapshot(1, begins, journal.read_position(), 5, start=2), b"", {})
    journal.close()
    past = replay.Replay(again(tmp_path))
    assert past.push([replay.Call(BASEL.node, "a")], main=True) is not None
    assert past.received("b1-9") == reply


def test_a_start_of_another_length_is_found() -> None:
    """It would end at another round than the one that the snapshot is of."""
    past = replay.Replay([snapshot(3, 0, 5, 9)])
    with pytest.raises(replay.DivergedError, match="is to have 4 rounds where it had 9 before"):
        past.snapshot(1, 4)
    assert past.snapshot(2, 4) is None


# -- in the file --------------------------------------------------------------------------------------


def test_a_snapshot_takes_the_place_of_its_rounds(tmp_path: Path) -> None:
    """Entries before and after the snapshot are in order, and unused segments are deleted."""
    journal = database.Journal(tmp_path, FACTS)
    first, second = pushed("b1", "a", ZURICH.node), pushed("b2", "b", ZURICH.node, number=2)
    journal.append(first)
    journal.append(with_array(journal, "b1-7", b"x" * 100_000))
    journal.append(closed(first))
    until = journal.read_position()
    assert until == 3
    arriving = journal.segments.allocate(50_000)  # a reply is being received
    arriving.write(0, b"y" * 50_000)
    (region,) = journal.segments.allocate_apart([80_000])
    region.write(0, b"z" * 80_000)
    journal.append(second)
    of = with_array(journal, "of", b"z" * 80_000).arrays[0]
    stored = of.model_copy(update={"segment": region.number, "offset": region.offset})
    checkpoint = snapshot(1, 0, until, 2).model_copy(update={"arrays": (stored,), "state_bytes": 5})
    journal.compact(checkpoint, b"state", {})
    sizes = {path.name: path.stat().st_size for path in (tmp_path / schema.ARRAYS).iterdir()}
    assert len(sizes) == 2, "that of the reply on its way, and the snapshot's"
    journal.close()
    later = database.Journal(tmp_path, FACTS)
    assert [(entry.entry, later.read_attachment(number)) for entry, number in later.recovered] == [
        ("Snapshot", b"state"),
        ("Pushed", b""),
    ]
    assert later.recovered[0][0] == checkpoint.model_copy(update={"calls": 1})
    assert later.get_number(0) == 3, "the number of the last entry that it stands for"
    assert len(list((tmp_path / schema.ARRAYS).iterdir())) == 1, "that reply is no longer needed"
    later.close()


def test_the_version_before_reads_a_journal_until_its_first_snapshot(tmp_path: Path) -> None:
    """The previous version does not know snapshots, and would cut the journal at the first one. So the
    snapshot changes the format's number.
    """
    journal = database.Journal(tmp_path, FACTS)
    assert journal.ensure_fact("format", lambda: "none") == "1"
    journal.append(pushed("b1", "a"))
    journal.compact(snapshot(1, 0, journal.read_position(), 2), b"", {})
    assert journal.ensure_fact("format", lambda: "none") == "2"
    journal.append(pushed("b2", "b"))
    of_another_loop = snapshot(2, 0, journal.read_position(), 4).model_copy(update={"under_way": ()})
    journal.compact(of_another_loop, b"", {})
    assert journal.ensure_fact("format", lambda: "none") == "3", "although no client was working"
    journal.close()
    assert [entry.entry for entry in again(tmp_path)] == ["Snapshot"]
