"""Under a `release`, the hub sees the same reports and the same route whatever the app does.

There are two exceptions. A wait for quota is disclosed unless it follows an exit or an idle stop. And a
restarted agent does not know that a stopped client has run; `test_shared_cluster` covers that.
"""

import dataclasses

import hypothesis
from hypothesis import strategies as st

from edge_agent.agent import events, instructions, lifecycle
from edge_agent.gate.observations import Activity, Obstacle
from edge_agent.policy import decision as policy
from federation.api.owner_rules.release import Release
from federation.api.statuses.reasons import ClusterReason
from federation.wire.messages.assignment_states import AssignmentState
from tests.unit.edge_agent.agent import lifecycle_events as plain
from tests.unit.edge_agent.agent.lifecycle_events import FETCHED, ISSUED, LATER, NO, UID, decided, wanted

ADDRESSED = dataclasses.replace(plain.ADDRESSED, idle_seconds=30)
MOVED = dataclasses.replace(plain.MOVED, idle_seconds=30)
SUSPENDED = dataclasses.replace(plain.PLAIN, idle_seconds=30, on_hold=True)
FILTERED = policy.Allowed("rule", release=Release(), idle_seconds=30, allows_output=True)
REQUIRED = dataclasses.replace(FILTERED, idle_rule="shared-gpu")
STARTED = events.ClientStarted(UID)
QUEUED = events.ClientWaiting(UID, ClusterReason.WAITING_FOR_QUOTA, "Kueue says something about the pod")
DISCLOSED_WAIT = instructions.Report(
    UID,
    AssignmentState.WAITING,
    "WaitingForQuota",
    "it waits for quota, and restarts when the edge's Kueue admits it",
)
STEP_SECONDS = 1000

EXITS = st.builds(
    events.ClientExited,
    st.just(UID),
    st.sampled_from([0, 1, None]),
    st.text(max_size=3),
    st.just(("a row",)),
    st.sampled_from([ClusterReason.CLIENT_EXITED, ClusterReason.OUT_OF_MEMORY]),
)
NOTES = st.sampled_from(
    [
        Activity(has_message=False),
        Activity(has_message=False),
        Activity(has_message=True),
        Activity(has_message=False, obstacle=Obstacle.UNSAVED_VARIABLES),
    ]
)
OTHER_WAITS = st.builds(
    events.ClientWaiting,
    st.just(UID),
    st.sampled_from([ClusterReason.UNSCHEDULABLE, ClusterReason.IMAGE_NOT_PULLED]),
    st.text(max_size=3),
)
OF_THE_APP = EXITS | NOTES | OTHER_WAITS | st.just(STARTED)
OF_OTHERS = st.tuples(
    st.sampled_from([ADDRESSED] * 4 + [MOVED, SUSPENDED]).map(wanted),
    st.sampled_from([FILTERED] * 4 + [REQUIRED, NO, LATER]).map(decided),
    st.sampled_from(["", "", ClusterReason.NETWORK_NOT_READY]).map(lambda why: events.GateHolds(UID, why)),
)


class Watched:
    """A concealed client, and what the hub sees of it."""

    def __init__(self) -> None:
        self.table, self.now = lifecycle.AssignmentStateMachine(), 0
        self.table.handle(0, wanted(ADDRESSED), decided(FILTERED), FETCHED, ISSUED)
        self.table.handle(0, STARTED)
        self.sent: list[instructions.Report] = []

    def handle(self, *happened) -> list[instructions.Instruction]:
        """A note describes a client that has greeted at the beginning of this step."""
        self.now += STEP_SECONDS
        to_do = self.table.handle(self.now, *map(self._to_event, happened))
        self.sent += [report for report in to_do if isinstance(report, instructions.Report)]
        return to_do

    def _to_event(self, fact):
        if not isinstance(fact, Activity):
            return fact
        return events.GateSees(UID, dataclasses.replace(fact, greeted_at=self.now - STEP_SECONDS))

    @property
    def view(self):
        return self.table.reports(), self.table.appears_running(UID)


@hypothesis.given(st.lists(st.tuples(OF_OTHERS, st.lists(OF_THE_APP, max_size=3)), max_size=8))
def test_under_a_release_no_report_and_no_route_depends_on_the_app(steps: list) -> None:
    silent, signalling = Watched(), Watched()
    for of_others, of_the_app in steps:
        silent.handle(*of_others)
        signalling.handle(*of_the_app, *of_others)
        assert (signalling.sent, signalling.view) == (silent.sent, silent.view)


@hypothesis.given(st.lists(st.tuples(OF_OTHERS, OF_THE_APP | st.just(QUEUED)), max_size=10))
def test_a_wait_for_quota_is_the_only_difference(steps: list) -> None:
    silent, signalling = Watched(), Watched()
    for of_others, of_the_app in steps:
        silent.handle(*of_others)
        signalling.handle(of_the_app, *of_others)
        reports, is_open = signalling.view
        assert reports in (silent.view[0], (DISCLOSED_WAIT,))
        assert is_open == (silent.view[1] and reports != (DISCLOSED_WAIT,))


@hypothesis.given(st.lists(EXITS | st.just("idle") | st.just("preempted"), min_size=1, max_size=6))
def test_a_wait_for_quota_is_disclosed_only_if_the_queue_has_caused_it(endings: list) -> None:
    edge, unchanged = Watched(), Watched().view
    for generation, ending in enumerate(endings, 2):
        if ending == "idle":
            assert instructions.StopClient(UID) in edge.handle(Activity(has_message=False))
            edge.handle(plain.died(143), Activity(has_message=True))
        elif ending != "preempted":
            edge.handle(ending)
            edge.handle(wanted(dataclasses.replace(ADDRESSED, generation=generation)), decided(FILTERED))
        assert edge.table.states() == {UID: lifecycle.State.RUNNING}
        edge.handle(QUEUED)
        assert edge.view == (((DISCLOSED_WAIT,), False) if ending == "preempted" else unchanged)
        edge.handle(STARTED)
        assert edge.view == unchanged
