"""The Grid and the driver below it, with sessions that are lists."""

from __future__ import annotations

import concurrent.futures
import dataclasses
import threading
from pathlib import Path

import pytest
from flwr.app import ConfigRecord, Message, RecordDict

from coordinator.aggregator.driver import app_handle, mailbox
from coordinator.aggregator.journal import entries
from coordinator.aggregator.resume import call_history
from coordinator.aggregator.rounds import events
from coordinator.aggregator.serverapp import grid
from federation.api import error_codes
from federation.api.statuses import reasons
from federation.flower import host, messages
from federation.wire.encoding import codec
from tests.fakes import exchange as fakes
from tests.fakes import waiting

A, B = sorted(("geneva", "zurich"), key=fakes.node)
HOUR = 3600.0
NODES = [fakes.node(A), fakes.node(B)]


driving = fakes.driving


def ask(cluster: str, kind: str = "train", ttl: float | None = None, **config: int) -> Message:
    return Message(RecordDict({"c": ConfigRecord(dict(config))}), fakes.node(cluster), kind, ttl=ttl)


def sources(replies: list[Message]) -> list[int]:
    return [reply.metadata.src_node_id for reply in replies]


def test_replies_come_in_node_order_then_as_sent(driving: fakes.Driving) -> None:
    """Whatever the order of the messages, and with two for one node."""
    driving.join(A, B)
    sent = [ask(B), ask(A), ask(B)]
    replies = driving.grid.send_and_receive(sent)
    assert sources(replies) == [NODES[0], NODES[1], NODES[1]]
    order = [sent[1], sent[0], sent[2]]
    assert [r.metadata.reply_to_message_id for r in replies] == [m.metadata.message_id for m in order]


@pytest.mark.parametrize("number, releases", [(grid.FEW_REPLIES, 0), (grid.FEW_REPLIES + 1, 1)])
def test_memory_is_given_back_before_many_replies_are_averaged(
    driving: fakes.Driving, number: int, releases: int
) -> None:
    """Once, when the replies are there; after few of them there is nothing worth the time."""
    driving.join(A)
    happened: list[int] = []
    app_grid = fakes.a_grid(
        driving.driver, driving.progress, driving.journal, release_memory=lambda: happened.append(1)
    )
    assert len(app_grid.send_and_receive([ask(A, n=index) for index in range(number)])) == number
    assert len(happened) == releases


def test_generators_are_walked_once_and_nothing_is_nothing(driving: fakes.Driving) -> None:
    """Apps hand in generators; an empty one sends nothing."""
    driving.join(A, B)
    replies = driving.grid.send_and_receive(ask(cluster) for cluster in (A, B))
    assert len(replies) == 2
    assert driving.grid.send_and_receive(iter(())) == []
    assert driving.grid.push_messages(iter(())) == []
    ids = driving.grid.push_messages(ask(cluster, "query") for cluster in (A, B))
    assert len(set(ids)) == 2


def test_an_app_that_waits_for_more_nodes_is_reported(driving: fakes.Driving) -> None:
    """To the hub, by the clock of the rounds, until the app sends something."""
    driving.join(A)
    for second in range(3):
        driving.clock = float(second)
        assert driving.grid.get_node_ids() == [fakes.node(A)]
    report = driving.progress.report()
    assert report.reason == reasons.TrainingReason.APP_WAITS_FOR_CLUSTERS
    assert f"more clusters than the 1 that is connected ({A})" in report.message
    driving.grid.send_and_receive([ask(A)])
    assert not driving.progress.report().reason
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        for second in range(10):
            driving.clock += second
            pool.submit(driving.grid.get_node_ids).result()
    assert not driving.progress.report().reason


def test_pulled_replies_come_once(driving: fakes.Driving) -> None:
    """By node id, each in one pull; unknown ids are nothing."""
    driving.join(A, B)
    ids = driving.grid.push_messages([ask(B), ask(A)])
    driving.on_loop(lambda: None)  # the replies come in the turn after the push
    replies = driving.grid.pull_messages(iter([*ids, "unknown"]))
    assert sources(replies) == NODES
    assert driving.grid.pull_messages(ids) == []


def test_a_snapshot_stands_for_what_is_sent_again_alone(driving: fakes.Driving) -> None:
    """None is taken while an app waits for anything else that it has asked since the strategy began."""
    driving.join(A, B)
    past = call_history.History(driving.journal)
    past.attach(app_handle.AppHandle(driving.driver))
    app = grid.HanseGrid(
        app_handle.AppHandle(driving.driver), driving.progress, past, run=host.make_run(fakes.RUN_ID)
    )
    before = app.push_messages([ask(A)])
    past.begin_start(3, lambda *_: None)
    assert past.can_snapshot([])
    ids = app.push_messages([ask(A), ask(B)])
    beside = app.push_messages([ask(A, "query")])
    assert not past.can_snapshot(ids)
    driving.on_loop(lambda: None)
    assert len(app.pull_messages(beside)) == 1
    assert past.can_snapshot(ids)
    assert not past.can_snapshot(ids[:1])
    assert not past.can_snapshot([*ids, *beside])
    assert past.can_snapshot([*before, *ids])
    assert not past.can_snapshot(None)


def test_where_an_earlier_process_went_on_is_known(tmp_path: Path) -> None:
    """Decisions before the last recorded call are final. Decisions after it may never have been made."""
    entry = entries.NodesGiven(nodes=(entries.Node(node=NODES[0], cluster=A),), main=True)
    with fakes.a_journal(tmp_path) as journal:
        journal.append(entry)
        journal.append(entry)
    with fakes.a_journal(tmp_path) as journal:
        past = call_history.History(journal)
        went_on = [past.is_replaying]
        for _ in range(2):
            assert past.list_nodes() == [entries.Node(node=NODES[0], cluster=A)]
            went_on.append(past.is_replaying)
    assert went_on == [True, True, False]


def test_nodes_have_the_names_of_their_clusters(driving: fakes.Driving) -> None:
    """An app can write a table of its sites."""
    driving.join(A, B)
    nodes = list(driving.grid.get_nodes())
    assert [node.node_id for node in nodes] == driving.grid.get_node_ids()
    assert {node.name for node in nodes} == {A, B}


def test_a_listed_cluster_is_a_member_before_it_gets_a_message(driving: fakes.Driving) -> None:
    driving.join(A)
    driving.grid.get_node_ids()
    driving.join(A, B)
    clusters = driving.progress.report().clusters
    assert (clusters[A].is_member, clusters[B].is_member) == (True, False)


def test_a_node_that_is_not_there_is_an_error_reply(driving: fakes.Driving) -> None:
    """Its message is answered at once, with Flower's code for a gone node."""
    driving.join(A)
    replies = driving.grid.send_and_receive([ask(A), Message(RecordDict(), 77, "train")])
    assert sorted(reply.has_error() for reply in replies) == [False, True]
    (error,) = (reply.error for reply in replies if reply.has_error())
    assert error.code == error_codes.NODE_UNAVAILABLE


def test_the_timeout_means_fewer_replies(driving: fakes.Driving) -> None:
    """Of two messages one is answered; after the time of the caller the other is missing."""
    driving.join(A, B)
    driving.sessions[B].holds_back = True
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        pending = pool.submit(driving.grid.send_and_receive, [ask(A), ask(B)], timeout=30.0)
        assert driving.sessions[B].arrived.wait()
        driving.on_loop(lambda: None)
        driving.clock = 30.0
        driving.on_loop(lambda: driving.driver.handle(events.TimePassed(30.0)))
        assert sources(pending.result()) == [NODES[0]]


def test_a_missed_message_is_still_known_to_its_check(driving: fakes.Driving) -> None:
    """A late reply can be compared once with the message that was sent. Replies of other nodes cannot."""
    driving.join(A)
    driving.sessions[A].holds_back = True
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        pending = pool.submit(driving.grid.send_and_receive, [ask(A)], timeout=30.0)
        assert driving.sessions[A].arrived.wait()
        (message_id,) = driving.sessions[A].sent
        assert driving.driver.find_request(message_id, NODES[1]) is None
        driving.on_loop(lambda: driving.driver.handle(events.TimePassed(30.0)))
        assert pending.result() == []
    assert driving.driver.find_request(message_id, NODES[0]) is not None
    assert list(app_handle.AppHandle(driving.driver).list_late_messages()) == [
        message_id
    ]  # a snapshot of its round names it: it may come
    driving.on_loop(lambda: driving.reply(A, message_id))
    assert app_handle.AppHandle(driving.driver).list_late_messages() == {}
    assert driving.driver.find_request(message_id, NODES[0]) is None
    assert driving.sessions[A].safe.wait()  # it is confirmed when the journal has it
    assert driving.sessions[A].confirmed == [message_id]


def test_time_to_live_ends_a_message(driving: fakes.Driving) -> None:
    """Its reply is Flower's error 3."""
    driving.join(A)
    driving.sessions[A].holds_back = True
    message = ask(A, ttl=5.0)
    message.metadata.created_at = 0.0
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        pending = pool.submit(driving.grid.send_and_receive, [message])
        assert driving.sessions[A].arrived.wait()
        driving.on_loop(lambda: driving.driver.handle(events.TimePassed(5.0)))
        (reply,) = pending.result()
    assert reply.error.code == error_codes.MESSAGE_EXPIRED


def test_a_round_may_last_longer_than_flowers_twelve_hours() -> None:
    """If the app sets no timeout for a message, only the manifest's deadline ends the round."""
    rules = dataclasses.replace(fakes.RULES, deadline_seconds=20 * HOUR)
    with fakes.Driving(rules) as driving, concurrent.futures.ThreadPoolExecutor(1) as pool:
        driving.join(A)
        driving.sessions[A].holds_back = True
        message = ask(A)
        message.metadata.created_at = 0.0
        pending = pool.submit(driving.grid.send_and_receive, [message])
        assert driving.sessions[A].arrived.wait()
        driving.clock = 19 * HOUR
        driving.on_loop(lambda: driving.driver.handle(events.TimePassed(driving.clock)))
        (message_id,) = driving.sessions[A].sent
        driving.on_loop(lambda: driving.reply(A, message_id))
        (reply,) = pending.result()
    assert not reply.has_error()


def test_twenty_threads_share_one_grid(driving: fakes.Driving) -> None:
    """Each gets the replies to its own messages; no id is given twice."""
    driving.join(A, B)

    def one(number: int) -> bool:
        sent = [ask(A, "query", n=number), ask(B, "query", n=number)]
        replies = driving.grid.send_and_receive(sent)
        assert driving.grid.get_node_ids() == NODES
        return [r.metadata.reply_to_message_id for r in replies] == [m.metadata.message_id for m in sent]

    with concurrent.futures.ThreadPoolExecutor(20) as pool:
        assert all(pool.map(one, range(100)))
    assert len(set(driving.sessions[A].sent)) == 100


@pytest.mark.parametrize("number, judged", [(1, False), (2, True)])
def test_only_batches_of_several_are_judged(driving: fakes.Driving, number: int, judged: bool) -> None:
    """A strategy whose clients all fail has lost its quorum; one message is an app that judges for itself."""
    driving.join(A, B)
    for session in driving.sessions.values():
        session.holds_back = True
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        pending = pool.submit(driving.grid.send_and_receive, [ask(A), ask(B)][:number])
        for cluster in (A, B)[:number]:
            assert driving.sessions[cluster].arrived.wait()
        refused = events.Refused("NotFinite", "array w is nan at element 0", "w")
        for cluster in (A, B)[:number]:
            message_id = driving.sessions[cluster].sent[0]
            driving.on_loop(lambda c=cluster, m=message_id: driving.reply(c, m, refused))
        if judged:
            with pytest.raises(mailbox.TrainingOverError) as caught:
                pending.result()
            assert caught.value.reason == "QuorumLost"
        else:
            assert pending.result()[0].error.code == error_codes.REPLY_REFUSED


def test_the_end_reaches_every_waiting_thread_through_except_exception(driving: fakes.Driving) -> None:
    """An app that catches Exception and carries on does not hold up the end."""
    driving.join(A)
    driving.sessions[A].holds_back = True
    caught: list[str] = []

    def stubborn() -> None:
        try:
            while True:
                try:
                    driving.grid.send_and_receive([ask(A, "query")])
                except Exception:
                    caught.append("swallowed")
        except mailbox.TrainingOverError as over:
            caught.append(over.reason)

    threads = [threading.Thread(target=stubborn) for _ in range(5)]
    for thread in threads:
        thread.start()
    while driving.on_loop(lambda: len(driving.sessions[A].sent)) < 5:
        pass
    driving.on_loop(lambda: driving.driver.handle(events.StopAsked("Cancelled", "deleted")))
    for thread in threads:
        thread.join()
    assert caught == ["Cancelled"] * 5
    with pytest.raises(mailbox.TrainingOverError):
        driving.grid.pull_messages([])


def test_the_first_question_for_nodes_is_answered_while_another_thread_waits(driving: fakes.Driving) -> None:
    """The list of nodes does not change while a batch is open, but there must be a first list."""
    driving.join(A, B)
    driving.sessions[A].holds_back = True
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        pending = pool.submit(driving.grid.send_and_receive, [ask(A)])
        assert driving.sessions[A].arrived.wait()
        assert driving.grid.get_node_ids() == NODES
        driving.on_loop(lambda: driving.reply(A, driving.sessions[A].sent[0]))
        assert len(pending.result()) == 1


def test_a_removed_node_is_told_and_its_work_ends(driving: fakes.Driving) -> None:
    """CutLink says goodbye with the roster's reason."""
    driving.join(A, B)
    session = driving.sessions[B]
    removed = events.RosterEntry(
        NODES[1], B, expected=False, reason="PolicyDenied", message="no rule allows it"
    )
    remaining = events.RosterEntry(NODES[0], A)
    driving.on_loop(lambda: driving.driver.handle(events.RosterChanged((remaining, removed), 0.0)))
    assert session.terminations == [("PolicyDenied", "no rule allows it")]
    assert driving.grid.get_node_ids() == [NODES[0]]


def test_the_end_of_a_replaced_session_means_nothing(driving: fakes.Driving) -> None:
    """Only the current session's end is a lost link."""
    driving.join(A)
    older = driving.sessions[A]
    driving.join(A)
    driving.on_loop(lambda: driving.driver.on_disconnected(NODES[0], older))
    assert driving.grid.get_node_ids() == [NODES[0]]
    (reply,) = driving.grid.send_and_receive([ask(A)])
    assert reply.has_content()


def test_the_app_ends_the_training_for_a_reason_of_its_side(driving: fakes.Driving) -> None:
    """end() raises, and every later call does."""
    driving.join(A)
    with pytest.raises(mailbox.TrainingOverError):
        app_handle.AppHandle(driving.driver).end("QuorumLost", "1 of 4 reported")
    assert driving.driver.mailbox.early_end is not None
    assert (driving.driver.mailbox.early_end.reason, driving.driver.mailbox.early_end.message) == (
        "QuorumLost",
        "1 of 4 reported",
    )
    with pytest.raises(mailbox.TrainingOverError):
        driving.grid.get_node_ids()


def test_the_start_waits_for_clusters_or_for_the_end(driving: fakes.Driving) -> None:
    """app_may_start raises why there will be none."""
    driving.on_loop(lambda: driving.driver.handle(events.StopAsked("Cancelled", "deleted")))
    with pytest.raises(mailbox.TrainingOverError):
        driving.driver.mailbox.app_may_start.result()


@pytest.mark.parametrize(
    "message_type, kind",
    [
        ("train", "Train"),
        ("train.mine", "Train"),
        ("evaluate", "Evaluate"),
        ("query.x", "Query"),
        ("reconnect", "Query"),
    ],
)
def test_kinds(message_type: str, kind: str) -> None:
    """A round counts a message by its category."""
    assert events.kind_of(message_type) == kind


def test_rounds_are_named_by_config() -> None:
    """Only a positive integer is a round's number."""
    with fakes.server_process():
        for value, want in [(3, 3), (0, None), (-1, None)]:
            assert messages.round_of(ask(A, **{"server-round": value})) == want


def test_who_ends_the_training_on_the_event_loop_does_not_wait_for_it(driving: fakes.Driving) -> None:
    """A reply of before a restart whose bytes are gone is found there."""
    with pytest.raises(mailbox.TrainingOverError, match="reply-7 is missing"):
        driving.on_loop(
            lambda: app_handle.AppHandle(driving.driver).end("JournalDamaged", "reply-7 is missing")
        )
    driving.on_loop(lambda: None)  # earlier calls on the loop have finished
    assert driving.driver.mailbox.early_end is not None
    assert driving.driver.mailbox.early_end.reason == "JournalDamaged"


def test_each_attempt_is_confirmed_by_its_wire_id() -> None:
    """A client keeps a reply, and sends it again, until it hears that id."""
    with fakes.Driving(dataclasses.replace(fakes.RULES, quorum=2, maximum_retries=1)) as driving:
        driving.join(A, B)
        driving.grid.send_and_receive([ask(A), ask(B)])
        session = driving.sessions[A]
        session.holds_back = True
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            pending = pool.submit(driving.grid.send_and_receive, [ask(A), ask(B)])
            waiting.until(lambda: len(session.sent) == 2)
            driving.on_loop(lambda: setattr(session, "holds_back", False))
            driving.on_loop(lambda: driving.reply(A, session.sent[1], events.Errored(2, "OSError")))
            assert sources(pending.result()) == NODES
        waiting.until(lambda: len(session.confirmed) == 3)
    assert len(set(session.sent)) == 3
    assert sorted(session.confirmed) == sorted(session.sent)


def test_a_further_attempt_is_sent_only_after_its_wire_id_is_durable() -> None:
    """After a crash, the next aggregator would otherwise not recognize the client's reply to it."""
    was_durable: list[bool] = []

    class Watching(fakes.Session):
        def send(self, message_id: str, message: codec.OutgoingMessage) -> None:
            called: list[bool] = []
            driving.journal.call_when_durable(lambda: called.append(True))
            was_durable.append(bool(called))
            super().send(message_id, message)

    with fakes.Driving(dataclasses.replace(fakes.RULES, quorum=2, maximum_retries=1)) as driving:
        driving.join(A, B)
        session = Watching(driving, A)
        driving.on_loop(lambda: driving.driver.on_connected(fakes.node(A), session))
        driving.grid.send_and_receive([ask(A), ask(B)])
        session.holds_back = True
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            pending = pool.submit(driving.grid.send_and_receive, [ask(A), ask(B)])
            waiting.until(lambda: len(session.sent) == len(driving.sessions[B].confirmed) == 2)
            driving.on_loop(lambda: setattr(session, "holds_back", False))
            driving.on_loop(lambda: driving.reply(A, session.sent[1], events.Errored(2, "OSError")))
            pending.result()
    assert len(set(session.sent)) == 3 and was_durable[2]
