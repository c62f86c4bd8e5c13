"""The state machine of an assignment at the agent. Pure.

`handle(now, *facts)` takes what has happened and returns instructions. The caller carries them out and passes
each outcome back as a fact. The hub sends its complete list of assignments at each change, so a lost message
has no effect. `now` is in seconds of a monotonic clock.

A training from start to end:
    Assigned -> Deciding -> (FetchBundle, RequestCertificate) Preparing -> Ready -> (StartClient) Running
    -> the client exits with 0: Ended -> the assignment is withdrawn: Gone
The owner withdraws permission during the training:
    Running -> Decided(Refused) -> (StopClient) Stopping -> the client has ended -> Deciding -> Refused
A client crashes:
    Running -> Restarting -> after the backoff Preparing -> (StartClient) Running -> ... -> Failed
A training is suspended and resumed:
    Running -> Resting (StopClient) Stopping -> the client has ended -> Deciding -> Preparing -> Ready
    -> the aggregator has an address (StartClient) Running, with the saved state of the previous client
A client of an earlier agent is still running:
    ClientFound Running -> as above; the app and the certificate are fetched if the client must be restarted

Under a rule with `release`, a client is *concealed* once it has run: the app chooses its exit codes, last
words and the moments of its ends. Reports then depend only on the hub, the policy, the gate and the queue.
A wait for quota stays concealed if the client's own end has caused it.
"""

from __future__ import annotations

import dataclasses
import enum
from collections.abc import Mapping

from edge_agent.agent import facts
from edge_agent.agent.clients import workloads
from edge_agent.policy import decision as policy
from federation.api import reasons
from federation.system import backoff
from federation.wire import assignments

Assignment = assignments.Assignment

FIRST_BACKOFF_SECONDS = 1.0
LONGEST_BACKOFF_SECONDS = 60.0
"""The backoff doubles from the first to the longest value. A broken app costs little, and a repaired one
starts soon.
"""

FORGIVEN_DISRUPTIONS = 10
"""This many disruptions in a row do not count as restarts. A disruption means that the cluster ended the
client, or another client replaced it. More of them have a lasting cause: the client needs more memory than it
requests, or two edges use the same credentials.
"""

STABLE_SECONDS = 600.0
"""After a client has run for this time, its restarts are counted from zero."""


class State(enum.Enum):
    """The state of one assignment at this agent."""

    DECIDING = "Deciding"
    REFUSED = "Refused"
    WAITING = "Waiting"
    PREPARING = "Preparing"
    READY = "Ready"
    RUNNING = "Running"
    RESTARTING = "Restarting"
    FAILED = "Failed"
    ENDED = "Ended"
    STOPPING = "Stopping"
    GONE = "Gone"


class Trigger(enum.Enum):
    """What moves an assignment to another state."""

    ALLOWED = "policy allows it"
    REFUSED = "policy refuses it"
    DEFERRED = "policy lets it wait"
    CHANGED = "the hub changed it"
    REQUEUED = "policy names another queue while it waits"
    WITHDRAWN = "no longer wanted"
    PREPARED = "app and credentials are here"
    NOT_PREPARED = "cannot be prepared"
    ADDRESSED = "the aggregator has an address"
    READDRESSED = "the aggregator moved"
    ON_HOLD = "the training is suspended"
    CLIENT_ENDED = "client exits with 0"
    CLIENT_FAILED = "client exits otherwise"
    RESTARTS_EXCEEDED = "client exits once too often"
    CLIENT_GONE = "client is gone"
    BACKOFF_OVER = "backoff is over"


_BEFORE_THE_START = {
    Trigger.REFUSED: State.REFUSED,
    Trigger.DEFERRED: State.WAITING,
    Trigger.CHANGED: State.DECIDING,
    Trigger.WITHDRAWN: State.GONE,
}
"""While no client runs, nothing has to be stopped first."""

TRANSITIONS: Mapping[State, Mapping[Trigger, State]] = {
    State.DECIDING: {
        Trigger.ALLOWED: State.PREPARING,
        Trigger.REFUSED: State.REFUSED,
        Trigger.DEFERRED: State.WAITING,
        Trigger.WITHDRAWN: State.GONE,
    },
    State.REFUSED: {
        Trigger.ALLOWED: State.PREPARING,
        Trigger.DEFERRED: State.WAITING,
        Trigger.CHANGED: State.DECIDING,
        Trigger.WITHDRAWN: State.GONE,
    },
    State.WAITING: {
        Trigger.ALLOWED: State.PREPARING,
        Trigger.REFUSED: State.REFUSED,
        Trigger.CHANGED: State.DECIDING,
        Trigger.WITHDRAWN: State.GONE,
    },
    State.PREPARING: {Trigger.PREPARED: State.READY, Trigger.NOT_PREPARED: State.FAILED, **_BEFORE_THE_START},
    State.READY: {Trigger.ADDRESSED: State.RUNNING, **_BEFORE_THE_START},
    State.RUNNING: {
        Trigger.CLIENT_ENDED: State.ENDED,
        Trigger.CLIENT_FAILED: State.RESTARTING,
        Trigger.RESTARTS_EXCEEDED: State.FAILED,
        Trigger.REFUSED: State.STOPPING,
        Trigger.DEFERRED: State.STOPPING,
        Trigger.CHANGED: State.STOPPING,
        Trigger.REQUEUED: State.STOPPING,
        Trigger.READDRESSED: State.STOPPING,
        Trigger.ON_HOLD: State.STOPPING,
        Trigger.WITHDRAWN: State.STOPPING,
    },
    State.RESTARTING: {Trigger.BACKOFF_OVER: State.PREPARING, **_BEFORE_THE_START},
    State.FAILED: {
        Trigger.REFUSED: State.REFUSED,
        Trigger.CHANGED: State.DECIDING,
        Trigger.WITHDRAWN: State.GONE,
    },
    State.ENDED: {
        Trigger.READDRESSED: State.PREPARING,
        Trigger.ON_HOLD: State.PREPARING,
        Trigger.REFUSED: State.REFUSED,
        Trigger.CHANGED: State.DECIDING,
        Trigger.WITHDRAWN: State.GONE,
    },
    State.STOPPING: {Trigger.CLIENT_GONE: State.DECIDING},
    State.GONE: {},
}
"""All transitions. A trigger that is not listed for a state has no effect in it."""


@dataclasses.dataclass(slots=True)
class _Entry:
    assignment: assignments.Assignment
    state: State = State.DECIDING
    is_assigned: bool = True
    decision: policy.Decision | None = None
    fetched_digest: str | None = None
    has_certificate: bool = False
    fetching: str | None = None
    requesting: bool = False
    retries: int = 0
    restarts: int = 0
    disruptions: int = 0
    started_at: float = 0.0
    due_at: float | None = None
    running_address: str = ""
    running_generation: int = 0
    reported: facts.Report | None = None
    reported_hold: facts.Report | None = None
    hold: facts.GateHolds | None = None
    is_filtered: bool = False
    has_run: bool = False
    runs_copies: bool = False
    started_under: policy.Allowed | None = None
    waits_for_quota: bool = False
    waits_for_packages: bool = False
    ended_by_itself: bool = False

    @property
    def is_concealed(self) -> bool:
        return self.is_filtered and self.has_run

    @property
    def shows_quota_wait(self) -> bool:
        return self.waits_for_quota and not (self.is_concealed and self.ended_by_itself)

    @property
    def prepared(self) -> bool:
        has_app = not self.assignment.from_bundle or self.fetched_digest == self.assignment.app_digest
        return has_app and self.has_certificate


class Table:
    """The agent's assignments and their states.

    Law: repeating AssignmentsReceived or Decided returns no further instructions.
    """

    def __init__(self) -> None:
        self._entries: dict[str, _Entry] = {}
        self._instructions: list[facts.Instruction] = []

    def handle(self, now: float, *happened: facts.Fact) -> list[facts.Instruction]:
        """Process facts in order, and return the instructions in order."""
        self._instructions = []
        for fact in happened:
            self._take(now, fact)
        for uid in sorted(self._entries):
            self._settle(now, entry := self._entries[uid])
            if entry.is_concealed and (report := _concealing_report(entry)) is not None:
                self._send(entry, report)
        self._entries = {uid: entry for uid, entry in self._entries.items() if entry.state is not State.GONE}
        return self._instructions

    def states(self) -> dict[str, State]:
        """Return the state of each assignment, by uid."""
        return {uid: entry.state for uid, entry in self._entries.items()}

    def is_filtered(self, uid: str) -> bool:
        """Whether the client's log must stay at the edge."""
        return uid not in self._entries or self._entries[uid].is_filtered

    def runs_copies(self, uid: str) -> bool:
        """Whether the client's last start was on a private data set."""
        return uid in self._entries and self._entries[uid].runs_copies

    def appears_running(self, uid: str) -> bool:
        """Whether the client's route is open. That of a concealed client does not close when it ends."""
        entry = self._entries[uid]
        if entry.shows_quota_wait:  # otherwise the gate would answer with an error after its deadline
            return False
        if entry.is_concealed:
            is_filtered = isinstance(entry.decision, policy.Allowed) and entry.decision.release is not None
            return is_filtered and not entry.assignment.on_hold
        return entry.state is State.RUNNING and not entry.waits_for_packages

    def assignments(self) -> tuple[assignments.Assignment, ...]:
        """Return the assignments for which a policy decision is needed, ordered by uid."""
        return tuple(entry.assignment for _, entry in sorted(self._entries.items()) if entry.is_assigned)

    def has_client(self, name: str) -> bool:
        """Whether a workload of this name belongs to an assignment, including one that is ending."""
        return any(
            workloads.name_of(entry.assignment.uid, entry.assignment.name) == name
            for entry in self._entries.values()
        )

    def using_data(self) -> tuple[Assignment, ...]:
        """Return the assignments whose clients may have the data set open, ordered by uid."""
        return tuple(
            entry.assignment
            for _, entry in sorted(self._entries.items())
            if entry.state in (State.RUNNING, State.STOPPING)
        )

    def reports(self) -> tuple[facts.Report, ...]:
        """Return the last report of each assignment, for a new session with the hub."""
        return tuple(
            entry.reported for _, entry in sorted(self._entries.items()) if entry.reported is not None
        )

    def due_at(self) -> float | None:
        """Return when to call `handle` next if nothing happens; None if no timer is running."""
        due = [entry.due_at for entry in self._entries.values() if entry.due_at is not None]
        return min(due, default=None)

    def _take(self, now: float, fact: facts.Fact) -> None:
        if isinstance(fact, facts.SessionOpened):
            self._forget_addresses()
            return
        if isinstance(fact, facts.FoundDuplicate):
            # The clients would displace the other agent's. Their state stays: this may be the original.
            for held in self._entries.values():
                held.assignment = dataclasses.replace(held.assignment, on_hold=True, aggregator_address="")
            return
        if isinstance(fact, facts.AssignmentsReceived):
            self._take_assignments(fact)
            return
        if isinstance(fact, facts.ClientFound):
            self._take_over(now, fact.assignment, fact.is_filtered)
            return
        entry = self._entries.get(fact.uid)
        if entry is None:
            return  # the assignment ended before this outcome arrived
        if isinstance(fact, facts.Decided):
            entry.decision = fact.decision
        elif isinstance(fact, facts.BundleFetched):
            entry.fetched_digest, entry.fetching = fact.digest, None
        elif isinstance(fact, facts.CertificateIssued):
            entry.has_certificate, entry.requesting = True, False
        elif isinstance(fact, facts.BundleNotFetched):
            entry.fetching = None
            if fact.digest == entry.assignment.app_digest:
                self._not_prepared(now, entry, fact)
        elif isinstance(fact, facts.CertificateNotIssued):
            entry.requesting = False
            self._not_prepared(now, entry, fact)
        elif isinstance(fact, facts.ClientExited):
            self._client_exited(now, entry, fact)
        elif isinstance(fact, facts.GateHolds):
            self._gate_holds(entry, fact)
        elif entry.state is State.RUNNING:
            self._client_begins(now, entry, fact)

    def _forget_addresses(self) -> None:
        """Forget the aggregator addresses of ended clients, so that they start again if the hub still sends
        an address. The training was then suspended and resumed while the hub was unreachable, and has a new
        aggregator.
        """
        for entry in self._entries.values():
            if entry.state is State.ENDED:
                entry.running_address = ""
                entry.assignment = dataclasses.replace(entry.assignment, aggregator_address="")

    def _take_over(self, now: float, assignment: Assignment, is_filtered: bool) -> None:
        # The assignment counts as wanted until the hub's list arrives, because clients keep running while the
        # hub is unreachable.
        adopted = _Entry(assignment, State.RUNNING, is_filtered=is_filtered, has_run=True)
        adopted.started_at, adopted.running_address = now, assignment.aggregator_address
        adopted.running_generation = assignment.generation
        self._entries.setdefault(assignment.uid, adopted)

    def _take_assignments(self, fact: facts.AssignmentsReceived) -> None:
        assigned = {assignment.uid: assignment for assignment in fact.assignments}
        for uid, entry in self._entries.items():
            entry.is_assigned = uid in assigned
        for uid, assignment in assigned.items():
            entry = self._entries.setdefault(uid, _Entry(assignment))
            before, entry.assignment = entry.assignment, assignment
            if before.on_hold:  # every client enters its queue again, however it has ended
                entry.ended_by_itself = False
            if entry.state is State.RUNNING:
                entry.running_generation = assignment.generation
            if before.rounds != assignment.rounds and entry.state is State.RUNNING:
                # the client keeps running unless policy refuses the new number of rounds
                entry.decision = None
                before = dataclasses.replace(before, rounds=assignment.rounds)
            if _task(before) != _task(assignment):
                entry.decision = None  # the decision was about the earlier assignment
                entry.restarts = entry.retries = 0
                if (before.namespace, before.name, before.dataset) != (
                    assignment.namespace, assignment.name, assignment.dataset,
                ):  # fmt: skip
                    entry.has_certificate = False
                self._move(entry, Trigger.CHANGED)

    def _settle(self, now: float, entry: _Entry) -> None:
        """Follow all transitions that are possible now, until the assignment waits for something."""
        while True:
            before = entry.state
            self._step(now, entry)
            if entry.state is before:
                return

    def _step(self, now: float, entry: _Entry) -> None:
        state = entry.state
        if state in (State.STOPPING, State.GONE):
            return
        if not entry.is_assigned:
            self._move(entry, Trigger.WITHDRAWN)
            return
        # This is not reached while a client stops, so a laxer rule for its successor does not reveal it.
        if isinstance(entry.decision, policy.Allowed):
            was_concealed, entry.is_filtered = entry.is_concealed, entry.decision.release is not None
            if was_concealed and not entry.is_filtered and state in (State.FAILED, State.ENDED):
                self._move(entry, Trigger.CHANGED)  # the hub believes that it runs
                return
            entry.started_under = entry.started_under or entry.decision  # of a client that was taken over
            if entry.waits_for_quota and entry.started_under.queue != entry.decision.queue:
                self._move(entry, Trigger.REQUEUED)
                return
        trigger = _trigger_of(entry.decision)
        if trigger is not None and trigger in TRANSITIONS[state]:
            self._move(entry, trigger)
            return
        if state in (State.REFUSED, State.WAITING):
            self._report_decision(entry)
        elif state is State.PREPARING:
            self._prepare(now, entry)
        elif state in (State.RUNNING, State.ENDED) and entry.assignment.on_hold:
            # this also applies to a client that has already ended because the training was suspended
            self._move(entry, Trigger.ON_HOLD)
        elif state is State.READY and entry.assignment.aggregator_address:
            self._move(entry, Trigger.ADDRESSED)
            self._start(now, entry)
        elif state is State.RESTARTING and entry.due_at is not None and now >= entry.due_at:
            self._move(entry, Trigger.BACKOFF_OVER)
        elif state is State.ENDED and not entry.assignment.aggregator_address:
            entry.running_address = ""  # a later aggregator may have the same address
        elif state is State.ENDED and entry.assignment.generation != entry.running_generation:
            # the training was suspended and resumed while the hub was unreachable
            self._move(entry, Trigger.READDRESSED)
        elif (
            state in (State.RUNNING, State.ENDED)
            and entry.assignment.aggregator_address
            and entry.assignment.aggregator_address != entry.running_address
        ):
            self._move(entry, Trigger.READDRESSED)

    def _move(self, entry: _Entry, trigger: Trigger) -> None:
        target = TRANSITIONS[entry.state].get(trigger)
        if target is None or target is entry.state:
            return
        uid, came_from, entry.state, entry.due_at = entry.assignment.uid, entry.state, target, None
        entry.waits_for_quota = False
        if target is State.STOPPING:
            self._instructions.append(facts.StopClient(uid))
            self._report_decision(entry)
        elif target is State.READY and came_from is State.PREPARING:
            entry.retries = 0
            if not entry.assignment.aggregator_address:
                on_hold = entry.assignment.on_hold
                waits = "waits until the training resumes" if on_hold else "waits for the aggregator"
                self._report(entry, facts.Reported.PREPARING, "", f"prepared; {waits}")
        elif target is State.PREPARING and not entry.prepared:
            self._report(entry, facts.Reported.PREPARING, "", "fetching the app and the client's certificate")
        elif target is State.GONE:
            self._send(entry, _withdrawn_report(uid))
            self._instructions.append(facts.Discard(uid, entry.assignment))

    def _report_decision(self, entry: _Entry) -> None:
        if (report := _decision_report(entry)) is not None:
            self._report(entry, report.state, report.reason, report.message)

    def _prepare(self, now: float, entry: _Entry) -> None:
        if entry.prepared:
            self._move(entry, Trigger.PREPARED)
            return
        if entry.due_at is not None and now < entry.due_at:
            return
        entry.due_at = None
        assignment = entry.assignment
        if assignment.from_bundle and assignment.app_digest not in (entry.fetched_digest, entry.fetching):
            entry.fetching = assignment.app_digest
            self._instructions.append(facts.FetchBundle(assignment.uid, assignment.app_digest))
        if not entry.has_certificate and not entry.requesting:
            entry.requesting = True
            self._instructions.append(facts.RequestCertificate(assignment.uid, assignment))

    def _not_prepared(
        self, now: float, entry: _Entry, fact: facts.BundleNotFetched | facts.CertificateNotIssued
    ) -> None:
        if entry.state is not State.PREPARING:
            return
        if fact.may_retry:
            delay = _backoff(entry.retries)
            entry.retries += 1
            entry.due_at = now + delay
            self._report(
                entry, facts.Reported.PREPARING, fact.reason, f"{fact.message}; trying again in {delay:g} s"
            )
            return
        self._move(entry, Trigger.NOT_PREPARED)
        self._report(entry, facts.Reported.FAILED, fact.reason, fact.message)

    def _start(self, now: float, entry: _Entry) -> None:
        assert isinstance(entry.decision, policy.Allowed)  # READY is only reached with an Allowed decision
        entry.started_at, entry.started_under = now, entry.decision
        entry.running_address = entry.assignment.aggregator_address
        entry.running_generation = entry.assignment.generation
        entry.runs_copies = entry.decision.privacy is not None
        entry.waits_for_packages = entry.assignment.packages is not None
        self._instructions.append(facts.StartClient(entry.assignment.uid, entry.assignment, entry.decision))
        self._report(entry, facts.Reported.PREPARING, "", "the client is being started")

    def _client_begins(
        self,
        now: float,
        entry: _Entry,
        fact: facts.ClientStarted | facts.ClientWaiting | facts.ClientPreparing | facts.PackagesReady,
    ) -> None:
        if isinstance(fact, facts.ClientPreparing):
            self._report(entry, facts.Reported.PREPARING, fact.reason, fact.message)
            return
        if isinstance(fact, facts.PackagesReady):
            entry.waits_for_packages = False
            self._report(entry, facts.Reported.PREPARING, "", "the client is being started")
            return
        if isinstance(fact, facts.ClientWaiting):
            entry.waits_for_quota = fact.reason == reasons.ClusterReason.WAITING_FOR_QUOTA
            self._report(entry, facts.Reported.WAITING, fact.reason, fact.message)
            return
        entry.started_at, entry.has_run = now, True
        entry.waits_for_quota = entry.ended_by_itself = False
        self._report(entry, facts.Reported.RUNNING, "", "the client is running")

    def _gate_holds(self, entry: _Entry, fact: facts.GateHolds) -> None:
        """Report the gate's hold in place of "running". Any other report says more, and stays."""
        entry.hold = fact
        if entry.state is not State.RUNNING or entry.reported is None:
            return
        shows_hold = entry.reported is entry.reported_hold
        if fact.reason and (shows_hold or entry.reported.state is facts.Reported.RUNNING):
            self._report(entry, facts.Reported.WAITING, fact.reason, fact.message)
            entry.reported_hold = entry.reported
        elif shows_hold:
            self._report(entry, facts.Reported.RUNNING, "", "the client is running")

    def _client_exited(self, now: float, entry: _Entry, fact: facts.ClientExited) -> None:
        entry.has_run = entry.has_run or fact.has_run
        if entry.state is State.STOPPING:
            self._move(entry, Trigger.CLIENT_GONE)
            return
        if entry.state is not State.RUNNING:
            return
        entry.ended_by_itself = True
        if fact.exit_code == 0:
            self._move(entry, Trigger.CLIENT_ENDED)
            self._report(
                entry,
                facts.Reported.STOPPED,
                reasons.ClusterReason.TRAINING_ENDED,
                "the client ended as its aggregator asked",
            )
            return
        if now - entry.started_at >= STABLE_SECONDS:
            entry.restarts = entry.disruptions = 0
        most = entry.assignment.maximum_restarts
        forgiven = fact.disrupted and entry.disruptions < FORGIVEN_DISRUPTIONS
        if entry.restarts >= most and not forgiven:
            self._move(entry, Trigger.RESTARTS_EXCEEDED)
            self._report(
                entry, facts.Reported.FAILED, fact.reason, _failure_message(fact.detail, most), fact.log_tail
            )
            return
        delay = _backoff(entry.disruptions if forgiven else entry.restarts)
        if forgiven:
            entry.disruptions += 1
            restart_note = "started again"
        else:
            entry.restarts += 1
            restart_note = f"restart {entry.restarts} of {most}"
        self._move(entry, Trigger.CLIENT_FAILED)
        entry.due_at = now + delay
        message = _followed_by(fact.detail, f"{restart_note} in {delay:g} s")
        self._report(entry, facts.Reported.PREPARING, fact.reason, message, fact.log_tail)

    def _report(
        self, entry: _Entry, state: facts.Reported, reason: str, message: str, log_tail: tuple[str, ...] = ()
    ) -> None:
        if not entry.is_concealed:
            self._send(entry, facts.Report(entry.assignment.uid, state, str(reason), message, log_tail))

    def _send(self, entry: _Entry, report: facts.Report) -> None:
        if report != entry.reported:
            entry.reported = report
            self._instructions.append(report)


def _concealing_report(entry: _Entry) -> facts.Report | None:
    """Return the report about a concealed client, whatever its state; None until the policy has decided."""
    uid = entry.assignment.uid
    if not entry.is_assigned:
        return _withdrawn_report(uid)
    if not isinstance(entry.decision, policy.Allowed):
        return _decision_report(entry)
    if entry.assignment.on_hold:
        return facts.Report(uid, facts.Reported.PREPARING, "", "prepared; waits until the training resumes")
    if entry.shows_quota_wait:
        message = "it waits for quota, and starts again when the edge's Kueue admits it"
        return facts.Report(
            uid, facts.Reported.WAITING, str(reasons.ClusterReason.WAITING_FOR_QUOTA), message
        )
    if entry.hold is not None and entry.hold.reason:
        return facts.Report(uid, facts.Reported.WAITING, str(entry.hold.reason), entry.hold.message)
    return facts.Report(uid, facts.Reported.RUNNING, "", "the gate answers for the client")


def _decision_report(entry: _Entry) -> facts.Report | None:
    decision = entry.decision
    if decision is None or isinstance(decision, policy.Allowed):
        return None
    state = facts.Reported.REFUSED if isinstance(decision, policy.Refused) else facts.Reported.WAITING
    return facts.Report(entry.assignment.uid, state, str(decision.reason), decision.message)


def _withdrawn_report(uid: str) -> facts.Report:
    reason = str(reasons.ClusterReason.TRAINING_ENDED)
    return facts.Report(uid, facts.Reported.STOPPED, reason, "the hub no longer requests this training")


def _trigger_of(decision: policy.Decision | None) -> Trigger | None:
    if decision is None:
        return None
    if isinstance(decision, policy.Allowed):
        return Trigger.ALLOWED
    return Trigger.REFUSED if isinstance(decision, policy.Refused) else Trigger.DEFERRED


def _task(assignment: assignments.Assignment) -> assignments.Assignment:
    """Return the assignment without its address, generation, suspension and signatures: a change of these
    needs no new client.
    """
    return dataclasses.replace(
        assignment,
        aggregator_address="",
        aggregator_server_name="",
        on_hold=False,
        generation=0,
        signatures=(),
    )


def _failure_message(detail: str, restarts: int) -> str:
    """Return the message about a client that is not restarted. A detail that ends with a full stop already
    names the next step.
    """
    again = f" after {restarts} restart{'s' if restarts > 1 else ''}" if restarts else ""
    if detail.endswith("."):
        return f"{detail} It failed{again}." if again else detail
    return f"{detail}{again}; see the end of its log and correct the app"


def _followed_by(detail: str, next_step: str) -> str:
    """Add the next step to the detail, which may be a complete sentence."""
    return f"{detail} {next_step.capitalize()}" if detail.endswith(".") else f"{detail}; {next_step}"


def _backoff(failures: int) -> float:
    return backoff.seconds(failures, FIRST_BACKOFF_SECONDS, LONGEST_BACKOFF_SECONDS)
