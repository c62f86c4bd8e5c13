"""Progress resets the restart count, and the hub learns why a client has restarted."""

import dataclasses

import pytest

from edge_agent.agent import events, lifecycle
from edge_agent.agent.lifecycle import State
from edge_agent.gate import activity
from edge_agent.policy import decision as policy
from federation.api.owner_rules.release import Release
from federation.api.statuses.reasons import ClusterReason
from federation.wire import hanse_pb2 as pb
from tests.unit.edge_agent.agent.lifecycle_events import ADDRESSED, FETCHED, ISSUED, UID, YES, died, wanted

OUT_OF_MEMORY = events.ClientExited(
    UID, None, "the client used too much.", reason=ClusterReason.OUT_OF_MEMORY
)
EVICTED = events.ClientExited(UID, None, "the node was drained", reason=ClusterReason.EVICTED, disrupted=True)
FILTERED = policy.Allowed("rule", release=Release())


class Edge:
    """A client that may restart twice. Each start has a new route, as after a crash."""

    def __init__(self, decision=YES) -> None:
        self.now, self.decision, self.table = 0.0, decision, lifecycle.AssignmentStateMachine()
        self.table.handle(0, wanted(ADDRESSED), events.Decided(UID, decision), FETCHED, ISSUED)
        self.connect()

    def handle(self, *happened) -> None:
        seen = events.GateSees(UID, self._notes[-1])
        self.table.handle(self.now, seen, *happened, events.Decided(UID, self.decision))

    def connect(self) -> None:
        self._notes = []
        self.gate = activity.Tracker(self._notes.append, lambda: self.now)
        self.handle(events.ClientStarted(UID))
        self.gate.on_frame(pb.ClientFrame(hello=pb.ClientHello()))
        self.handle()

    def answer(self, message_id: str, message_type: str, *, has_error: bool = False) -> None:
        self.gate.on_message(message_id, message_type)
        self.gate.on_reply(message_id, has_error=has_error)

    def crash(self, during: str = "", exit_event=None) -> float | None:
        """Return the delay of the restart, after which the next client connects; None without one."""
        if during:
            self.gate.on_message(f"unanswered-{self.now}", during)
        self.gate.on_client_gone()
        self.handle(exit_event or died())
        self.exit_message = self.report.message
        if (due_at := self.table.due_at()) is None:
            return None
        delay, self.now = due_at - self.now, due_at
        self.handle()
        self.connect()
        return delay

    @property
    def report(self):
        return self.table.reports()[0]


@pytest.mark.parametrize("exit_event", [OUT_OF_MEMORY, EVICTED])
@pytest.mark.parametrize("decision", [YES, FILTERED])
def test_a_client_that_answers_between_its_exits_never_runs_out_of_restarts(decision, exit_event) -> None:
    edge = Edge(decision)
    for number in range(80):
        edge.answer(f"train-{number}", "train")
        assert edge.crash("train", exit_event) == 1


@pytest.mark.parametrize(
    ("open_type", "answered_type", "has_error", "delays"),
    [
        ("train", "evaluate", False, [1, 2, None]),
        ("train", "train", True, [1, 2, None]),
        ("evaluate", "train", False, [1, 2, None]),
        ("", "evaluate", False, [1, 1, 1]),
    ],
)
def test_only_a_good_reply_to_the_type_that_was_open_is_progress(
    open_type, answered_type, has_error, delays
) -> None:
    edge = Edge()
    for number, delay in enumerate(delays):
        edge.answer(f"message-{number}", answered_type, has_error=has_error)
        assert edge.crash(open_type) == delay
    assert (edge.table.states()[UID] is State.FAILED) == (None in delays)


def test_a_repeated_reply_is_no_progress() -> None:
    edge = Edge()
    for delay in (1, 2, None):
        edge.answer("saved", "train")
        assert edge.crash("train") == delay


def test_a_client_that_hangs_in_a_withdrawn_training_message_is_not_excused_by_evaluations() -> None:
    edge = Edge()
    for number, delay in enumerate((1, 2, None)):
        edge.answer(f"evaluate-{number}", "evaluate")
        edge.gate.on_message(f"train-{number}", "train")
        edge.gate.on_withdrawn(f"train-{number}")
        assert edge.crash("evaluate") == delay


def test_the_cause_of_an_exit_stays_in_the_report_until_the_next_client_connects() -> None:
    edge = Edge()
    edge.gate.on_client_gone()
    edge.handle(EVICTED)
    edge.now = 1
    no_node = events.ClientWaiting(UID, ClusterReason.UNSCHEDULABLE, "No node is free.")
    shown = []
    for happened in ((), (no_node,), (events.ClientStarted(UID),)):
        edge.handle(*happened)
        shown.append((edge.report.reason, edge.report.message))
    assert shown == [
        ("Evicted", "the client is being started; before that, the node was drained"),
        ("Unschedulable", "No node is free. Before that, the node was drained"),
        ("Evicted", "the client is running; before that, the node was drained"),
    ]
    edge.connect()
    assert (edge.report.reason, edge.report.message) == ("", "the client is running")


def test_a_suspended_training_does_not_show_an_earlier_exit() -> None:
    edge = Edge()
    edge.handle(EVICTED)
    edge.now = 1
    edge.handle(wanted(dataclasses.replace(ADDRESSED, on_hold=True, aggregator_address="")))
    assert (edge.report.reason, edge.report.message) == ("", "prepared; waits until the training resumes")


def test_repeated_kills_for_memory_point_to_growing_memory_despite_progress() -> None:
    edge, hints = Edge(), []
    for number, exit_event in enumerate((OUT_OF_MEMORY, EVICTED, OUT_OF_MEMORY)):
        edge.answer(f"train-{number}", "train")
        edge.crash("train", exit_event)
        hints.append("memory may be growing" in edge.exit_message)
    assert hints == [False, False, True]


def test_a_removed_release_does_not_disclose_the_exits_under_it() -> None:
    edge = Edge(FILTERED)
    edge.gate.on_client_gone()
    edge.handle(OUT_OF_MEMORY)
    edge.now, edge.decision = 1, YES
    edge.handle()
    assert (edge.report.reason, edge.report.message) == ("", "the client is being started")
    edge.connect()
    edge.crash("train", OUT_OF_MEMORY)
    assert "growing" not in edge.exit_message


def test_a_note_that_is_read_many_times_does_not_displace_the_memory_of_other_replies() -> None:
    edge = Edge()
    for delay in (1, 2, None):
        edge.answer("evaluated", "evaluate")
        for _ in range(100):
            edge.handle()
        edge.answer("saved", "train")
        assert edge.crash("train") == delay


def test_an_evaluation_does_not_excuse_a_crash_at_which_the_note_was_missing() -> None:
    edge = Edge()
    for number, state in enumerate((State.RESTARTING, State.RESTARTING, State.FAILED)):
        edge.answer(f"evaluate-{number}", "evaluate")
        edge.handle(events.GateSees(UID, None), died())
        assert edge.table.states() == {UID: state}
        edge.now += 10
        edge.handle()
        edge.connect()


def test_a_training_reply_is_progress_after_a_crash_at_which_the_note_was_missing() -> None:
    edge = Edge()
    edge.handle(events.GateSees(UID, None), died())
    edge.now += 10
    edge.handle()
    edge.connect()
    edge.answer("trained", "train")
    assert edge.crash("train") == 1


@pytest.mark.parametrize("decision", [YES, FILTERED], ids=["open", "filtered"])
def test_a_rehearsal_restarts_at_once_and_is_neither_counted_nor_shown(decision) -> None:
    rehearsed = events.ClientExited(UID, 80, "the client ended with exit code 80", is_rehearsal=True)
    edge = Edge(decision)
    before = edge.report
    for _ in range(2):
        edge.gate.on_client_gone()
        edge.handle(rehearsed)
        edge.handle()
        assert "exit" not in edge.report.message and not edge.report.reason
        edge.connect()
    assert edge.report == before
    assert [edge.crash(exit_event=rehearsed), edge.crash(), edge.crash()] == [1, 2, None]


def test_a_lost_state_is_reported_at_once_without_a_restart() -> None:
    edge = Edge()
    lost = events.ClientExited(UID, 78, "The disk was full.", reason=ClusterReason.STATE_LOST)
    assert edge.crash(exit_event=lost) is None
    assert (edge.report.state, edge.report.reason, edge.report.message) == (
        "FAILED",
        "StateLost",
        lost.detail,
    )
