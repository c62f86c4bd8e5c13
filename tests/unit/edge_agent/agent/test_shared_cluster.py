"""Generated histories of a client on a shared cluster, with the real lifecycle and the gate's real notes.

The cluster evicts pods, withholds quota and pulls images slowly. The gate's disk fails, and the agent
restarts. The expected values come from the played cluster and from the manual's limits.
"""

import contextlib
import dataclasses
import errno
import pathlib
import tempfile

import hypothesis
import pytest
from hypothesis import strategies as st

from edge_agent.agent import events, instructions, lifecycle
from edge_agent.gate import activity
from edge_agent.policy import decision as policy
from federation.api.owner_rules.release import Release
from federation.api.statuses.reasons import ClusterReason
from federation.wire import hanse_pb2 as pb
from tests.fakes import system_calls
from tests.unit.edge_agent.agent import lifecycle_events
from tests.unit.edge_agent.agent.lifecycle_events import UID, wanted

TICK_SECONDS, LIMIT_SECONDS = 10, 60
ASSIGNMENT = dataclasses.replace(lifecycle_events.ADDRESSED, idle_seconds=30)
PLAIN = policy.Allowed("gpu", idle_seconds=30, idle_limit_seconds=LIMIT_SECONDS, idle_rule="gpu")
FILTERED = dataclasses.replace(PLAIN, release=Release())
HELLO = pb.ClientFrame(hello=pb.ClientHello(readiness=pb.StopReadiness()))
QUEUED = events.ClientWaiting(UID, ClusterReason.WAITING_FOR_QUOTA, "It waits.")
EVICTED = events.ClientExited(UID, None, "it was evicted", reason=ClusterReason.EVICTED, disrupted=True)


@dataclasses.dataclass
class Pod:
    """Times are in ticks since the pod was scheduled."""

    pull_ticks: int
    age: int = -1
    is_queued: bool = False

    @property
    def is_running(self) -> bool:
        return self.age >= self.pull_ticks

    @property
    def is_connected(self) -> bool:
        return self.age > self.pull_ticks


class Cluster:
    def __init__(self, directory: str, decision: policy.Allowed) -> None:
        self.now, self.decision, self.routes = 0.0, decision, pathlib.Path(directory)
        (self.routes / "client").mkdir()
        self.note_file = activity.NoteFile(self.routes, "client")
        self.gate: activity.Tracker | None = None
        self.pod: Pod | None = None
        self.has_quota, self.has_disk, self.pull_ticks = True, True, 0
        self.open_messages: list[str] = []
        self.message_count = self.exits_since_reply = 0
        self.idle_seconds = 0.0
        self.restart_agent()

    def restart_agent(self) -> None:
        self.agent, self.happened = lifecycle.AssignmentStateMachine(), []
        if self.pod is not None:
            self.happened.append(events.ClientFound(ASSIGNMENT, self.decision.release is not None))
            self.pod.is_queued = False
            if self.pod.is_running:
                self.happened.append(events.ClientStarted(UID))
        self.happened.append(wanted(ASSIGNMENT))
        self.idle_seconds = 0

    def send(self) -> None:
        self.message_count += 1
        self.open_messages.append(f"message-{self.message_count}")

    def evict(self, exit_event=EVICTED, most_exits=lifecycle.FORGIVEN_DISRUPTIONS) -> None:
        """More exits without a reply in between would rightly fail the client."""
        if self.pod is not None and self.pod.is_running and self.exits_since_reply < most_exits:
            self.exits_since_reply += 1
            self._end_pod(exit_event)

    def preempt(self) -> None:
        if self.pod is not None and self.pod.is_running:
            self.pod, self.has_quota = Pod(self.pull_ticks), False
            self._disconnect()

    def tick(self) -> None:
        self.now += TICK_SECONDS
        self._run_pod()
        self._run_gate()
        self._run_agent()
        is_idle = self.pod is not None and self.pod.is_connected and not self.open_messages
        self.idle_seconds = self.idle_seconds + TICK_SECONDS if is_idle and self.has_disk else 0
        assert self.idle_seconds <= LIMIT_SECONDS + 2 * TICK_SECONDS, "an idle client stops within its limit"

    def _end_pod(self, exit_event: events.ClientExited) -> None:
        self.pod = None
        self.happened.append(exit_event)
        self._disconnect()

    def _disconnect(self) -> None:
        if self.gate is not None:
            self.gate.on_client_gone()
        self.has_greeted = False

    def _run_pod(self) -> None:
        if (pod := self.pod) is None:
            return
        if pod.age < 0 and not self.has_quota:
            if not pod.is_queued:
                self.happened.append(QUEUED)
            pod.is_queued = True
            return
        pod.age += 1
        if pod.age == pod.pull_ticks:
            self.happened.append(events.ClientStarted(UID, pod.age * TICK_SECONDS))

    def _run_gate(self) -> None:
        if self.gate is None:
            return
        self.gate.set_has_message(bool(self.open_messages))
        if self.pod is not None and self.pod.is_connected:
            if not self.has_greeted:
                self.gate.on_frame(HELLO)
            elif self.open_messages:
                self.gate.on_message(message_id := self.open_messages.pop(0), "train")
                self.gate.on_reply(message_id, has_error=False)
                self.gate.set_has_message(bool(self.open_messages))
                self.idle_seconds = 0
                self.exits_since_reply = 0 if self.has_disk else self.exits_since_reply
            self.has_greeted = True
        self.note_file.repeat()

    def _run_agent(self) -> None:
        seen = events.GateSees(UID, activity.read(self.routes, "client"))
        happened, self.happened = self.happened, []
        to_do = self.agent.handle(self.now, seen, *happened)
        for task in to_do + self.agent.handle(self.now, events.Decided(UID, self.decision), seen):
            if isinstance(task, instructions.FetchBundle):
                self.happened.append(lifecycle_events.FETCHED)
            elif isinstance(task, instructions.RequestCertificate):
                self.happened.append(lifecycle_events.ISSUED)
            elif isinstance(task, instructions.StartClient):
                assert self.pod is None
                self.pod = Pod(self.pull_ticks)
            elif isinstance(task, instructions.StopClient):
                self._end_pod(lifecycle_events.died(143))
        if not self.agent.appears_running(UID):
            self._disconnect()
            self.gate = None
        elif self.gate is None:
            self.gate, self.has_greeted = activity.Tracker(self.note_file.write, lambda: self.now), False

    def play(self, move: str, ticks: int) -> None:
        match move:
            case "no quota" | "quota":
                self.has_quota = move == "quota"
            case "slow pulls" | "fast pulls":
                self.pull_ticks = 12 if move == "slow pulls" else 0
            case "failing disk" | "working disk":
                self.has_disk = move == "working disk"
            case "crash":
                self.evict(lifecycle_events.died(), ASSIGNMENT.maximum_restarts)
            case "send" | "evict" | "preempt" | "restart_agent":
                getattr(self, move)()
        for _ in range(ticks):
            self.tick()


@contextlib.contextmanager
def create_cluster(decision: policy.Allowed):
    with tempfile.TemporaryDirectory() as directory, pytest.MonkeyPatch.context() as patch:
        cluster = Cluster(directory, decision)
        system_calls.fail(patch, "replace", errno.ENOSPC, lambda *_: not cluster.has_disk)
        yield cluster


OF_THE_CLUSTER = ["no quota", "quota", "slow pulls", "fast pulls", "failing disk", "working disk", "evict"]
TICKS = st.sampled_from([1, 2, 5, 12])
MOVES = st.sampled_from([*OF_THE_CLUSTER, "send", "send", "crash", "preempt", "restart_agent"])


@hypothesis.settings(max_examples=hypothesis.settings.default.max_examples // 2)
@hypothesis.given(st.sampled_from([PLAIN, FILTERED]), st.lists(st.tuples(MOVES, TICKS), max_size=20))
def test_every_message_is_answered_and_the_idle_client_stops(decision, moves) -> None:
    with create_cluster(decision) as cluster:
        for move, ticks in moves:
            cluster.play(move, ticks)
        cluster.play("working disk", 0)
        cluster.play("quota", 35 + len(cluster.open_messages))
        assert not cluster.open_messages
        assert cluster.pod is None and cluster.agent.appears_running(UID)


@hypothesis.settings(max_examples=hypothesis.settings.default.max_examples // 2)
@hypothesis.given(
    st.lists(st.tuples(st.sampled_from([*OF_THE_CLUSTER, "send", "crash"]) | MOVES, TICKS), max_size=20)
)
def test_under_a_release_the_hub_s_view_changes_only_after_a_preemption_or_a_restart_of_the_agent(
    moves,
) -> None:
    with create_cluster(FILTERED) as cluster:
        cluster.play("", 3)
        (running,) = cluster.agent.reports()
        may_differ = False
        for move, ticks in moves:
            cluster.play(move, 0)
            is_running = cluster.pod is not None and cluster.pod.is_running
            may_differ |= move == "restart_agent" and not is_running
            may_differ |= move == "preempt" and cluster.pod is not None and not cluster.has_quota
            for _ in range(ticks):
                cluster.tick()
                may_differ &= cluster.pod is None or not cluster.pod.is_running
                view = cluster.agent.reports(), cluster.agent.appears_running(UID)
                assert may_differ or view == ((running,), True)
