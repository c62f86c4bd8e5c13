"""A client's state is compared with the journal, through restarts and steps back in time."""

from __future__ import annotations

import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from coordinator.aggregator import client_ledger, state_losses
from coordinator.aggregator.journal import database, entries, message_ids, replay, schema
from coordinator.aggregator.rounds import events
from federation.wire import hanse_pb2 as pb
from federation.wire.messages import state_marks
from federation.wire.streams import outbox
from tests.unit.coordinator.aggregator.journal.journal_snapshots import snapshot

NODE = 0x1F


class Aggregators:
    """One aggregator after another, on one journal."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory / "journal"
        self._open()

    def _open(self) -> None:
        self.journal = database.Journal(self._directory, {})
        recorded_ids = replay.Replay(entry for entry, _ in self.journal.recovered).messages
        self.ids = message_ids.MessageIds(self.journal, recorded_ids)
        self.ledger = client_ledger.ClientLedger(self.journal.facts, self.journal.append_fact, self.ids)

    def restart(self, *, takes_snapshot: bool = False, from_snapshot: bool = False) -> None:
        self.journal.close()
        if takes_snapshot:
            shutil.copytree(self._directory, self._directory.with_name("snapshot"))
        if from_snapshot:
            shutil.rmtree(self._directory)
            self._directory.with_name("snapshot").rename(self._directory)
        self._open()

    def send(self) -> str:
        batch_id, (message_id,) = self.ids.of_batch([NODE])
        sent = (entries.SentMessage(message_id=message_id, node=NODE, fingerprint=""),)
        self.journal.append(
            entries.Pushed(
                batch_id=batch_id, kind=events.Kind.TRAIN, round=1, waits=True, main=True, messages=sent
            )
        )
        return message_id

    def reply(self, answered: str, before: str, after: str) -> list[str]:
        mark = pb.StateMark(part=state_marks.STATE, before=before, after=after)
        return [kind for _, kind in self.ledger.note_marks(NODE, answered, [mark])]

    def train(self, before: str) -> str:
        """Play a round in which the state fits and changes."""
        message_id = self.send()
        assert self.reply(message_id, before, message_id) == []
        return message_id


@pytest.fixture
def hub(tmp_path: Path) -> Iterator[Aggregators]:
    aggregators = Aggregators(tmp_path)
    yield aggregators
    aggregators.journal.close()


def test_restarts_repeated_replies_and_unseen_ones_are_no_loss(hub: Aggregators) -> None:
    first = hub.train("")
    second = hub.train(first)
    hub.restart()
    assert hub.reply(first, "", first) == hub.reply(second, first, second) == []
    third = hub.train(second)
    too_late = hub.send()
    hub.restart()
    hub.train(too_late)
    assert not any(map(hub.ledger.is_ahead, ("", first, third, too_late, "other-99-7")))


def test_a_lost_or_older_state_is_found_once(hub: Aggregators) -> None:
    first = hub.train("")
    second = hub.train(first)
    assert hub.reply(first, "", first) == []
    hub.restart()
    third = hub.send()
    assert hub.reply(third, first, first) == ["Older"]
    assert hub.reply(hub.send(), first, first) == []
    assert hub.reply(hub.send(), "", "") == ["Lost"]
    assert hub.reply(hub.send(), "", "") == []
    assert second != third


@pytest.mark.parametrize("has_state", [False, True])
def test_a_lost_first_start_is_reported_only_if_no_other_loss_is(hub: Aggregators, has_state: bool) -> None:
    def answer_on_new_volume() -> list[tuple[str, str]]:
        answered = hub.send()
        marks = [
            pb.StateMark(part=state_marks.STATE, after=answered if has_state else ""),
            pb.StateMark(part=state_marks.FIRST_START, after=answered),
        ]
        return hub.ledger.note_marks(NODE, answered, marks)

    assert answer_on_new_volume() == []
    hub.restart()
    assert answer_on_new_volume() == [(state_marks.STATE if has_state else state_marks.FIRST_START, "Lost")]


def test_a_misfit_that_is_no_loss_does_not_hide_a_lost_first_start() -> None:
    kind = state_losses.Kind
    misfits = [(state_marks.GENERATORS, kind.OLDER), (state_marks.FIRST_START, kind.LOST)]
    assert state_losses.select_reportable(misfits) == misfits


def test_a_first_start_that_the_journal_has_forgotten_is_no_loss(hub: Aggregators) -> None:
    hub.train("")
    hub.restart(takes_snapshot=True)
    forgotten = hub.send()
    hub.restart(from_snapshot=True)
    mark = pb.StateMark(part=state_marks.FIRST_START, before=forgotten, after=forgotten)
    assert hub.ledger.note_marks(NODE, hub.send(), [mark]) == []


def test_a_journal_from_a_snapshot_uses_no_id_again(hub: Aggregators) -> None:
    recorded = hub.train("")
    hub.restart(takes_snapshot=True)
    lost = hub.train(recorded)
    hub.restart(from_snapshot=True)

    repeated = hub.send()
    hub.send()
    hub.restart()

    assert repeated != lost
    assert outbox.history_of(repeated) == outbox.history_of(lost)
    assert [hub.ledger.is_ahead(message_id) for message_id in (recorded, lost, repeated)] == [
        False,
        True,
        False,
    ]
    assert hub.reply(lost, recorded, lost) == [], "a reply that nobody asks for says nothing"
    assert hub.reply(hub.send(), lost, lost) == ["Later"]
    assert hub.reply(hub.send(), lost, lost) == []


def test_the_process_of_a_snapshot_may_have_gone_on(hub: Aggregators, tmp_path: Path) -> None:
    recorded = hub.train("")
    hub.journal.commit()
    shutil.copytree(tmp_path / "journal", tmp_path / "snapshot")
    lost = hub.train(recorded)
    hub.restart(from_snapshot=True)
    assert hub.send() != lost
    assert (hub.ledger.is_ahead(recorded), hub.ledger.is_ahead(lost)) == (False, True)


def test_discarded_messages_leave_a_later_state(hub: Aggregators) -> None:
    recorded = hub.train("")
    discarded = hub.train(recorded)
    hub.restart()
    hub.ids.discard_after(outbox.number_of(recorded))
    assert hub.reply(hub.send(), discarded, discarded) == ["Later"]
    assert not hub.ledger.is_ahead(recorded)


def test_a_training_that_begins_again_resets_its_clients(hub: Aggregators) -> None:
    discarded = hub.train("")
    hub.restart()
    hub.ids.discard_after(0)
    first = hub.train("")
    hub.restart()
    assert outbox.history_of(hub.train(first)) == outbox.history_of(first) != outbox.history_of(discarded)


def test_a_second_answer_to_a_message_has_a_later_state(hub: Aggregators) -> None:
    message_id = hub.train("")
    hub.ledger.renew(message_id, NODE)
    attempt = hub.ledger.wire_id(message_id, NODE)
    assert hub.reply(attempt, message_id, attempt) == ["Later"]


def test_only_the_last_attempt_counts_also_after_a_restart(hub: Aggregators) -> None:
    other_id, message_id = hub.send(), hub.send()
    attempts = [message_id]
    for _ in range(2):
        hub.ledger.renew(message_id, NODE)
        attempts.append(hub.ledger.wire_id(message_id, NODE))
    hub.restart()
    assert len(set(attempts)) == 3
    is_current = [hub.ledger.message_of(attempt, NODE) == message_id for attempt in attempts]
    assert is_current == [False, False, True]
    assert hub.ledger.wire_id(other_id, NODE) == hub.ledger.message_of(other_id, NODE) == other_id


def test_a_message_stays_given_up_until_the_training_is_retried(hub: Aggregators) -> None:
    message_id = hub.send()
    hub.ledger.give_up(message_id, NODE, (5, "gone"))
    hub.restart()
    assert hub.ledger.given_up(message_id, NODE) == (5, "gone")
    hub.journal.reopen(1)
    hub.restart()
    assert hub.ledger.given_up(message_id, NODE) is None
    hub.ledger.give_up(hub.send(), NODE, (5, "gone"))
    assert hub.ledger.given_up(message_id, NODE) is None


def test_a_client_cannot_fill_the_journal(hub: Aggregators) -> None:
    message_id = hub.send()
    for number in range(100):
        marks = [
            pb.StateMark(part=part, before=f"{number}" * 999, after="9" * 999)
            for part in (str(number), state_marks.STATE)
        ]
        hub.ledger.note_marks(NODE, message_id, marks)
        hub.ledger.note_loss(NODE, state_losses.Loss(number, state_marks.STATE, state_losses.Kind.LOST, "a"))
    hub.restart()
    assert [loss.round for loss in hub.ledger.losses()] == list(range(client_ledger.REMEMBERED))
    assert sum(map(len, hub.journal.facts.values())) < 3000


def test_damaged_facts_cost_no_round(hub: Aggregators) -> None:
    hub.restart()
    message_id = hub.train("")
    hub.journal.commit()
    for name in (schema.PREFIXES, f"{schema.CLIENT}{NODE:x}"):
        hub.journal.replace_fact(name, "{damaged")
    hub.restart()
    hub.train(message_id)


def test_the_status_names_cluster_part_and_round() -> None:
    kind, state = state_losses.Kind, state_marks.STATE
    losses = [
        state_losses.Loss(7, state, kind.LOST, "bern"),
        state_losses.Loss(7, state, kind.LOST, "basel"),
        state_losses.Loss(3, state_losses.JOURNAL, kind.OLDER, "bern"),
    ]
    assert state_losses.describe([]) == ""
    assert (
        state_losses.describe(losses[2:])
        == "In round 3, the journal lacked work that bern had done, so it is repeated."
    )
    assert state_losses.describe(losses).endswith(
        "repeated. In round 7, basel, bern had lost the ClientApp's context.state. "
        "The model may differ from an unbroken run's."
    )
    many = state_losses.describe(state_losses.Loss(number, state, kind.LATER, "bern") for number in range(6))
    assert (many.count("In round"), "card lists more" in many) == (5, True)


def test_the_ids_of_a_lost_course_stay_unknown_through_restarts(hub: Aggregators) -> None:
    """A snapshot of rounds replaces their entries, so only a fact has the prefixes."""
    hub.train("")
    hub.restart()
    recorded = hub.send()
    hub.restart()
    hub.journal.compact(snapshot(1, 0, hub.journal.read_position(), hub.ids.last_number), b"", {})
    hub.restart()
    beyond = recorded.replace("-4-", "-6-")
    hub.send()
    hub.restart()
    assert (hub.ids.is_recorded(recorded), hub.ids.is_recorded(beyond)) == (True, False)
    assert not hub.ids.is_recorded("")


def test_a_journal_of_an_older_release_knows_its_prefix(hub: Aggregators) -> None:
    message_id = hub.send()
    hub.journal.compact(snapshot(1, 0, hub.journal.read_position(), hub.ids.last_number), b"", {})
    hub.restart()
    assert hub.ids.is_recorded(message_id)


@pytest.mark.parametrize("kept_entries", [0, 1])
def test_a_cut_is_no_damage(hub: Aggregators, kept_entries: int) -> None:
    """The numbers of entries that a snapshot had replaced stay missing."""
    hub.send()
    hub.send()
    hub.journal.compact(snapshot(1, 1, hub.journal.read_position(), 4), b"", {})
    hub.restart()
    course = hub.ids.course
    hub.ids.discard_after(2 * kept_entries)
    hub.journal.cut(kept_entries)
    assert hub.ids.course not in (course, outbox.history_of(hub.ids.course)), "it shows that entries are gone"
    hub.restart()
    assert len(hub.journal.recovered) == kept_entries


def test_a_journal_without_messages_begins_another_history(hub: Aggregators) -> None:
    """It may be a snapshot from before the first round."""
    hub.restart(takes_snapshot=True)
    lost = hub.send()
    hub.restart(from_snapshot=True)
    assert not hub.ids.is_of_history(lost)
    assert outbox.history_of(hub.send()) == hub.journal.ensure_fact(schema.PREFIX, str)


def test_each_record_outlasts_a_restart(hub: Aggregators) -> None:
    first, second = hub.send(), hub.send()
    assert hub.ledger.wire_id(first, NODE) == hub.ledger.message_of(first, NODE) == first
    loss = state_losses.Loss(2, state_marks.STATE, state_losses.Kind.LOST, "bern")
    hub.journal.append_fact(f"{schema.CLIENT}1", "{damaged")
    for message_id in (first, second):
        hub.ledger.give_up(message_id, NODE, (5, "gone"))
        hub.ledger.note_loss(NODE, loss)
    hub.restart()
    assert (hub.ledger.losses(), hub.ledger.given_up(first, NODE)) == ([loss], (5, "gone"))
    hub.train("")
    hub.restart()
    assert hub.reply(hub.send(), "", "") == ["Lost"]


def test_a_state_that_is_lost_twice_is_found_twice(hub: Aggregators) -> None:
    hub.train("")
    for _ in range(2):
        message_id = hub.send()
        assert hub.reply(message_id, "", message_id) == ["Lost"]


def test_a_reported_state_is_not_reported_by_the_next_process(hub: Aggregators) -> None:
    discarded = hub.train("")
    hub.restart()
    hub.ids.discard_after(1)
    assert hub.reply(discarded, discarded, discarded) == [], "it answers no message of the journal"
    assert hub.reply(hub.send(), discarded, discarded) == ["Later"]
    hub.restart()
    assert hub.reply(hub.send(), discarded, discarded) == []


def test_a_state_is_followed_again_after_one_of_a_lost_course(hub: Aggregators) -> None:
    hub.train("")
    beyond = hub.send().replace("-4-", ".lost-400-")
    assert hub.reply(hub.send(), beyond, beyond) == ["Later"]
    changed = hub.send()
    assert hub.reply(changed, beyond, changed) == []
    assert hub.reply(hub.send(), "", "") == ["Lost"]


def test_a_loss_alone_is_saved(hub: Aggregators) -> None:
    loss = state_losses.Loss(2, state_losses.JOURNAL, state_losses.Kind.OLDER, "bern")
    hub.ledger.note_loss(NODE, loss)
    assert hub.ledger.given_up("ab12-2-1", NODE + 1) is None
    hub.restart()
    assert hub.ledger.losses() == [loss]


def test_a_client_without_state_needs_no_record(hub: Aggregators) -> None:
    hub.reply(hub.send(), "", "")
    hub.restart()
    assert not [name for name in hub.journal.facts if name.startswith(schema.CLIENT)]


def test_a_retry_before_the_first_message_leaves_no_damage(hub: Aggregators) -> None:
    """It removes the list of nodes, whose number stays missing."""
    hub.journal.append(entries.NodesGiven(nodes=(), main=True))
    hub.journal.append(entries.Resumed(at_unix=0))
    hub.restart()
    hub.journal.reopen(1)
    hub.restart()
    hub.restart()
    assert hub.journal.recovered == [(entries.Resumed(at_unix=0), 2)]


def test_a_retried_message_has_the_number_of_the_failed_one_and_its_state_counts(hub: Aggregators) -> None:
    failed = hub.train("")
    hub.journal.append(
        entries.Received(message_id=failed, node=NODE, verdict=entries.FailedReply(code=2, reason="no"))
    )
    hub.restart()
    hub.journal.reopen(1)
    hub.restart()
    retried = hub.journal.recovered[0][0].messages[0].message_id
    assert retried != failed
    hub.reply(retried, failed, retried)
    assert hub.reply(hub.send(), retried, retried) == []


def test_only_messages_that_a_retry_has_discarded_are_no_sign_of_lost_work(hub: Aggregators) -> None:
    hub.send()
    hub.restart()
    _, (discarded, lost) = hub.ids.of_batch([NODE, NODE + 1])
    hub.journal.replace_fact(schema.DISCARDED_IDS, discarded)
    hub.restart()
    assert list(map(hub.ledger.is_ahead, (discarded, f"{discarded}.0a1b", lost))) == [False, False, True]


def test_the_state_after_the_last_attempt_at_a_message_counts(hub: Aggregators) -> None:
    first = hub.train("")
    second = hub.train(first)
    assert hub.reply(f"{second}.0a1b", first, first) == []
    assert hub.reply(hub.send(), first, first) == []


def test_reset_variables_are_reported_once_and_survive_a_restart(hub: Aggregators) -> None:
    assert hub.ledger.note_reset_variables(NODE, "zurich", ["best_loss"])
    hub.restart()
    assert hub.ledger.list_reset_variables() == {"zurich": ["best_loss"]}
    assert not hub.ledger.note_reset_variables(NODE, "zurich", ["best_loss"])
    assert hub.ledger.note_reset_variables(NODE, "zurich", ["patience"])


def test_an_evaluation_with_state_is_reported_once_and_survives_a_restart(hub: Aggregators) -> None:
    assert hub.ledger.note_evaluation_with_state(NODE, "zurich")
    hub.restart()
    assert hub.ledger.list_evaluated_with_state() == ["zurich"]
    assert not hub.ledger.note_evaluation_with_state(NODE, "zurich")
