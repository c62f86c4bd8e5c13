"""An app that runs again gets the answers that it got, and is found out where it does something else."""

from __future__ import annotations

import pytest

from coordinator.aggregator.journal import entries, replay
from tests.unit.coordinator.aggregator.journal.conftest import (
    BASEL,
    ZURICH,
    closed,
    nodes,
    outcomes,
    pushed,
    received,
)


def calls(fingerprint: str, *to: int) -> list[replay.Call]:
    """What the app wants sent."""
    return [replay.Call(node, fingerprint) for node in to or (ZURICH.node, BASEL.node)]


def test_an_empty_journal_answers_nothing() -> None:
    """The training begins."""
    past = replay.Replay(())
    assert past.empty
    assert past.over
    assert past.nodes(main=True) is None
    assert past.push(calls("a"), main=True) is None
    assert past.pull(["x"], main=True) is None


def test_calls_are_answered_in_their_order_and_then_it_is_live() -> None:
    """Nodes, a closed batch, and one that was open when the process died."""
    first, second = pushed("b1", "a"), pushed("b2", "b", number=2)
    past = replay.Replay(
        [nodes(), first, received("b1-7"), closed(first), nodes(ZURICH), second, received("b2-9")]
    )
    assert not past.empty
    assert past.nodes(main=True) == (ZURICH, BASEL)
    assert past.push(calls("a"), main=True) == replay.Batch(first, outcomes(first))
    assert past.nodes(main=True) == (ZURICH,)
    assert not past.over
    assert past.push(calls("b"), main=True) == replay.Batch(second, None)
    assert past.over
    assert past.received("b2-9") == received("b2-9")
    assert past.received("b2-7") is None
    assert (past.round, past.calls, past.messages) == (2, 4, 6)
    assert past.nodes(main=True) is None
    assert past.push(calls("c"), main=True) is None


@pytest.mark.parametrize(
    ("again", "says"),
    [
        (calls("other"), "Train of round 1, sends something else to zurich"),
        ([replay.Call(7, "a"), replay.Call(9, "other")], "sends something else to basel"),
        (calls("a", 7), "sends 1 messages where it sent 2"),
        (calls("a", 7, 8), "sends to another node than basel"),
    ],
)
def test_what_the_app_does_otherwise_is_named(again: list[replay.Call], says: str) -> None:
    """The error contains the first call that differs, its subject and its position in the journal."""
    past = replay.Replay([nodes(), pushed("b1", "a")])
    past.nodes(main=True)
    with pytest.raises(replay.DivergedError, match=says) as raised:
        past.push(again, main=True)
    assert "call 2 of the ServerApp" in str(raised.value)
    assert raised.value.position == 1


def test_another_kind_of_call_is_another_thing() -> None:
    """Asking where it sent, sending where it asked, fetching something else."""
    past = replay.Replay([pushed("b1", "a"), nodes()])
    with pytest.raises(replay.DivergedError, match="asks for the nodes where it sent messages"):
        past.nodes(main=True)
    past.push(calls("a"), main=True)
    with pytest.raises(replay.DivergedError, match="sends messages where it requested the nodes"):
        past.push(calls("a"), main=True)


def test_who_asked_for_hours_is_not_to_ask_as_long_again() -> None:
    """Three times the same nodes, then those that it waited for; who asks a number of times may, too."""
    recorded = [*[nodes(ZURICH)] * 50, *[nodes()] * 2, pushed("b1", "a")]
    waits = replay.Replay(recorded)
    answers = [waits.nodes(main=True) for _ in range(5)]
    assert answers == [*[(ZURICH,)] * 3, *[(ZURICH, BASEL)] * 2]
    assert waits.push(calls("a"), main=True) == replay.Batch(recorded[-1], None)
    assert waits.over
    counts = replay.Replay(recorded)
    assert [counts.nodes(main=True) for _ in range(52)][-1] == (ZURICH, BASEL)
    with pytest.raises(replay.DivergedError, match="asks for the nodes where it sent messages"):
        counts.nodes(main=True)
    still = replay.Replay(recorded[:50])
    assert [still.nodes(main=True) for _ in range(4)] == [*[(ZURICH,)] * 3, None]


def test_what_was_fetched_is_fetched_again_in_the_same_portions() -> None:
    """An app that polls may make one call more than before."""
    batch = pushed("b1", "a", waits=False)
    first, two = outcomes(batch)
    ids = [first.message_id, two.message_id]
    past = replay.Replay(
        [
            batch,
            entries.Pulled(outcomes=(two,), main=True),
            nodes(),
            entries.Pulled(outcomes=(first,), main=True),
        ]
    )
    past.push(calls("a"), main=True)
    assert past.pull(ids, main=True) == (two,)
    assert past.pull(ids, main=True) == (), "it requested the nodes first; before that there was nothing"
    past.nodes(main=True)
    with pytest.raises(replay.DivergedError, match="fetches the replies to other messages"):
        past.pull([two.message_id], main=True)
    assert past.pull(ids, main=True) == (first,)
    assert past.unfetched(batch) == []


def test_what_was_not_fetched_is_known() -> None:
    """These results are requested again after the replay."""
    batch = pushed("b1", "a", waits=False)
    past = replay.Replay([batch, entries.Pulled(outcomes=outcomes(batch)[:1], main=True)])
    assert [message.message_id for message in past.unfetched(batch)] == ["b1-9"]


def test_other_threads_are_answered_by_what_they_say() -> None:
    """Flower's older API has a thread for each client; they run in any order."""
    first, two = pushed("b1", "a", 7, main=False), pushed("b2", "a", 9, main=False)
    past = replay.Replay([first, two, closed(first), closed(two)])
    assert past.push(calls("a", 9), main=False) == replay.Batch(two, outcomes(two))
    assert past.push(calls("new", 9), main=False) is None
    assert past.push(calls("a", 7), main=False) == replay.Batch(first, outcomes(first))
    assert past.over


def test_other_threads_see_the_nodes_of_that_time() -> None:
    """A thread that looks every few seconds does not learn too early of a node that came later."""
    batch = pushed("b1", "a")
    past = replay.Replay([nodes(ZURICH, main=False), batch, closed(batch), nodes(main=False)])
    assert past.nodes(main=False) == (ZURICH,)
    past.push(calls("a"), main=True)
    assert past.over
    assert past.nodes(main=False) is None
    assert past.known_nodes == (ZURICH, BASEL)


def test_a_start_with_another_number_of_rounds() -> None:
    """It is another start than the snapshot's, but where rounds may be raised and have been."""
    checkpoint = entries.Snapshot(
        start=1, round=2, rounds=3, after=0, until=9, calls=4, messages=6, nodes=(ZURICH, BASEL),
        state_bytes=0, arrays=(),
    )  # fmt: skip
    for rounds, may_grow in ((3, False), (3, True), (5, True)):
        assert replay.Replay([checkpoint]).snapshot(1, rounds, may_grow=may_grow) == checkpoint
    for rounds, may_grow in ((5, False), (2, False), (2, True)):
        with pytest.raises(replay.DivergedError, match=f"is to have {rounds} rounds where it had 3 before"):
            replay.Replay([checkpoint]).snapshot(1, rounds, may_grow=may_grow)


def test_no_id_is_used_again_after_a_thread_died_before_it_recorded_its_batch() -> None:
    """The lost batch had the numbers 3 and 4."""
    recorded = [pushed("ab12-batch-5", "a", 7, main=False), pushed("ab12-batch-1", "b", 7, main=False)]
    assert replay.Replay(recorded).messages >= 6


def phase(number: int, *members: entries.Node, asks: int = 3) -> list[entries.Any]:
    """A round of Flower's older API: it asks for the nodes, and one thread sends to each."""
    batches = [
        pushed(f"r{number}n{member.node}", f"model {number}", member.node, main=False, number=number)
        for member in members
    ]
    return [*[nodes(*members)] * asks, *batches, *map(closed, batches)]


def send(past: replay.Replay, number: int, member: entries.Node) -> replay.Batch | None:
    return past.push(calls(f"model {number}", member.node), main=False, in_phases=True)


@pytest.mark.parametrize("asks_again", [1, 3, 5])
def test_each_round_of_the_older_api_has_the_members_that_it_had(asks_again: int) -> None:
    members = {**dict.fromkeys(range(1, 9), (ZURICH, BASEL)), 9: (ZURICH,), 10: (ZURICH, BASEL)}
    past = replay.Replay(entry for number in members for entry in phase(number, *members[number]))
    for number, of_round in members.items():
        assert not past.over
        assert {past.nodes(main=True, in_phases=True) for _ in range(asks_again)} == {of_round}
        for member in reversed(of_round):
            batch = send(past, number, member)
            assert batch is not None
            assert (batch.pushed.round, len(batch.outcomes or ())) == (number, 1)
    assert past.over
    past.finish()


def test_a_member_that_left_between_two_questions_leaves_there_again() -> None:
    past = replay.Replay([*[nodes()] * 5, *phase(1, ZURICH, asks=1)])
    answers = [past.nodes(main=True, in_phases=True) for _ in range(6)]
    assert answers == [*[(ZURICH, BASEL)] * 5, (ZURICH,)]


def test_a_strategy_that_waited_for_a_node_gets_it_from_the_other_thread() -> None:
    past = replay.Replay([nodes(ZURICH), nodes(main=False), *phase(1, ZURICH, BASEL, asks=1)])
    assert past.nodes(main=False) == (ZURICH,)
    assert past.nodes(main=True, in_phases=True) == (ZURICH,)
    assert past.nodes(main=False) == (ZURICH, BASEL)


@pytest.mark.parametrize(
    ("sent", "says"),
    [
        ([(7, ZURICH)], "Train of round 1, sends something else to zurich than before"),
        ([(1, ZURICH), (2, ZURICH)], "sends to zurich, to which it sent nothing there before"),
    ],
)
def test_the_older_api_is_found_out(sent: list[tuple[int, entries.Node]], says: str) -> None:
    past = replay.Replay([nodes(), *phase(1, ZURICH, BASEL, asks=0), *phase(2, ZURICH, BASEL, asks=0)])
    past.nodes(main=True, in_phases=True)
    for number, member in sent[:-1]:
        send(past, number, member)
    with pytest.raises(replay.DivergedError, match=says) as raised:
        send(past, *sent[-1])
    assert raised.value.position == len(sent)
    with pytest.raises(replay.DivergedError, match="returns where it sent Train of round 1 before"):
        past.finish()


def test_only_the_last_phase_may_lack_a_message() -> None:
    assert send(replay.Replay(phase(1, ZURICH, asks=0)), 1, BASEL) is None
    with pytest.raises(replay.DivergedError, match="sends to basel"):
        send(replay.Replay([*phase(1, ZURICH, asks=0), nodes()]), 1, BASEL)


WAITED, UNWAITED, OF_A_THREAD = (
    pushed("b1", "a"),
    pushed("b2", "a", waits=False),
    pushed("b3", "a", main=False),
)
SNAPSHOT = entries.Snapshot(
    start=1,
    round=2,
    rounds=3,
    after=0,
    until=9,
    calls=4,
    messages=6,
    nodes=(ZURICH,),
    state_bytes=0,
    arrays=(),
)


def pulled(*, main: bool = True) -> entries.Pulled:
    return entries.Pulled(outcomes=outcomes(UNWAITED), main=main)


@pytest.mark.parametrize(
    ("entry", "threads", "unwaited", "over"),
    [
        (nodes(), False, False, False),
        (WAITED, False, False, False),
        (UNWAITED, False, True, False),
        (OF_A_THREAD, True, False, False),
        (pulled(), False, True, False),
        (pulled(main=False), True, True, False),
        (SNAPSHOT, False, False, True),
        (SNAPSHOT.model_copy(update={"under_way": UNWAITED.messages}), False, True, False),
    ],
)
def test_one_entry_is_resumed_from_and_says_whether_snapshots_are_safe(
    entry: entries.Any, threads: bool, unwaited: bool, over: bool
) -> None:
    past = replay.Replay([entry])
    assert (past.empty, past.threads, past.unwaited, past.over) == (False, threads, unwaited, over)


def test_before_the_first_call_there_is_no_round_and_no_node() -> None:
    past = replay.Replay([OF_A_THREAD.model_copy(update={"round": None})])
    assert (past.round, past.position, past.known_nodes, past.nodes(main=False)) == (0, -1, (), ())
    with pytest.raises(replay.DivergedError, match=r"^the ServerApp returns where it sent Train before$"):
        past.finish()
    assert replay.Replay([WAITED, OF_A_THREAD.model_copy(update={"round": None})]).round == 1


def test_snapshots_of_several_starts_add_up() -> None:
    kept = entries.KeptReply(message_id="m", node=7, round=1, message_type="train", group_id="")
    first = SNAPSHOT.model_copy(update={"late": (kept,)})
    past = replay.Replay([first, SNAPSHOT.model_copy(update={"start": 2, "under_way": UNWAITED.messages})])
    past.snapshot(2, 3)
    assert (past.calls, past.late, past.position) == (8, (kept,), 1)
    again = past.push(calls("a"), main=True)
    assert again is not None
    assert (again.pushed.waits, again.pushed.main) == (False, True)


def test_a_replay_after_a_cut_knows_the_nodes_and_the_round() -> None:
    past = replay.Replay([])
    past.remember((BASEL,), 4)
    assert (past.known_nodes, past.clusters, past.round) == ((BASEL,), {9: "basel"}, 4)


@pytest.mark.parametrize("batch", [WAITED, OF_A_THREAD])
def test_a_client_waits_only_for_an_open_message_without_its_reply(batch: entries.Pushed) -> None:
    past = replay.Replay([batch, received(batch.messages[0].message_id)])
    assert [past.will_resend(node) for node in (ZURICH.node, BASEL.node, 8)] == [False, True, False]
    assert not replay.Replay([batch, closed(batch)]).will_resend(BASEL.node)


def test_other_threads_send_and_fetch_in_any_order() -> None:
    later = pushed("b4", "b", main=False, number=2)
    past = replay.Replay([OF_A_THREAD, later, pulled(main=False), nodes(ZURICH), nodes()])
    assert past.nodes(main=True) == (ZURICH,)
    assert past.push(calls("b"), main=False) == replay.Batch(later)
    assert past.pull(["b2-7"], main=False) is None
    assert past.pull(["b2-7", "b2-9"], main=False) == outcomes(UNWAITED)
    assert past.pull(["b2-7", "b2-9"], main=False) is None
    assert past.calls == 3


@pytest.mark.parametrize("call", [WAITED, pulled()])
def test_questions_that_were_left_out_do_not_count_later(call: entries.Any) -> None:
    past = replay.Replay([*[nodes(ZURICH)] * 6, nodes(BASEL, main=False), call, pushed("b9", "z")])
    assert {past.nodes(main=True) for _ in range(4)} == {(ZURICH,)}
    assert past.push(calls("a"), main=True) if call is WAITED else past.pull(["b2-7", "b2-9"], main=True)
    with pytest.raises(replay.DivergedError):
        past.nodes(main=True)


def test_a_long_wait_of_the_older_api_is_shortened_in_each_round() -> None:
    waited = [*[nodes(ZURICH)] * 100, *phase(2, ZURICH, BASEL)]
    past = replay.Replay([*phase(1, ZURICH, asks=10), *waited])
    send(past, 1, ZURICH)
    answers = [past.nodes(main=True, in_phases=True) for _ in range(17)]
    assert answers == [*[(ZURICH,)] * 16, (ZURICH, BASEL)]


def test_the_older_api_must_repeat_a_message_of_its_first_thread() -> None:
    past = replay.Replay([WAITED, *phase(1, ZURICH, asks=0)])
    send(past, 1, ZURICH)
    assert not past.over


def test_a_question_that_was_left_out_has_the_answer_of_its_time() -> None:
    past = replay.Replay([nodes(), nodes(BASEL), *[nodes(ZURICH)] * 5, WAITED])
    assert [past.nodes(main=True) for _ in range(7)] == [(ZURICH, BASEL), (BASEL,), *[(ZURICH,)] * 5]
    with pytest.raises(replay.DivergedError):
        past.nodes(main=True)
    later_list = replay.Replay([*[nodes(ZURICH)] * 4, nodes(BASEL), nodes(main=False), WAITED])
    assert [later_list.nodes(main=True) for _ in range(5)][-1] == (BASEL,)


def test_the_older_api_is_live_when_its_journal_ends() -> None:
    past = replay.Replay(phase(1, ZURICH))
    send(past, 1, ZURICH)
    assert past.nodes(main=True, in_phases=True) is None


def test_an_error_that_was_taken_back_is_not_replayed() -> None:
    error = entries.Received(
        message_id="b1-9", node=BASEL.node, verdict=entries.FailedReply(code=2, reason="")
    )
    dropped = [entries.Dropped(message_id=message_id) for message_id in ("b1-7", "b1-9", "compacted")]
    answers = replay.Replay([pushed("b1", "model"), received("b1-7"), error, *dropped])
    assert (answers.received("b1-7"), answers.received("b1-9")) == (received("b1-7"), None)
