"""Moves each assignment through its states. It produces tasks and outcomes, and never a report."""

from __future__ import annotations

import collections
import dataclasses
from collections.abc import Callable, Iterable

from edge_agent.agent import events, instructions
from edge_agent.agent.clients import client_workloads, setups
from edge_agent.agent.lifecycle import entries, outcomes, restarts, states
from edge_agent.agent.lifecycle.entries import Assignment, Entry
from edge_agent.agent.lifecycle.outcomes import Step
from edge_agent.agent.lifecycle.states import State, Trigger
from edge_agent.gate.observations import Obstacle
from edge_agent.policy import decision as policy
from federation.api.statuses import reasons
from federation.wire.messages import assignments
from federation.wire.messages.assignment_fields import OnChange

_TOWARDS_A_RESTART = (State.RESTARTING, State.PREPARING, State.READY, State.RUNNING)


class Machine:
    """The assignments of one agent.

    Args:
        on_task: Receives what the agent must do, in order.
        on_outcome: Receives each outcome, with the entry as it is at that moment.
        on_settled: Receives each entry at the end of `handle`, when it waits for something or is gone.
    """

    def __init__(
        self,
        on_task: Callable[[instructions.Task], None],
        on_outcome: Callable[[Entry, outcomes.Outcome], None],
        on_settled: Callable[[Entry], None],
    ) -> None:
        self.entries: dict[str, Entry] = {}
        """By uid."""
        self.active: dict[str, Entry] = {}
        """The entries that are not *dormant*; see `rest`. Only these are looked at in each call."""
        self.client_names = collections.Counter[str]()
        """The names of all entries' workloads."""
        self._on_task, self._on_outcome, self._on_settled = on_task, on_outcome, on_settled

    def handle(self, now: float, happened: Iterable[events.Event]) -> None:
        for event in happened:
            self._apply_event(now, event)
        for uid, entry in sorted(self.active.items()):
            self._settle(now, entry)
            self._on_settled(entry)
            if entry.state is State.GONE:
                del self.entries[uid], self.active[uid]
                if entry.successor is not None:
                    self._add(Entry(entry.successor))
                self._forget_name(entry)

    def rest(self) -> None:
        """Make the failed assignments dormant that only keep their saved state, until they are woken."""
        for uid, entry in list(self.active.items()):
            if entry.only_keeps_state:
                del self.active[uid]
                entry.supplies.has_certificate = False
                self._on_task(instructions.DropCertificate(uid, entry.assignment))

    def wake(self, uid: str) -> None:
        """Look at an assignment again, if it is dormant. Its decision may be days old, so it is dropped."""
        if uid in self.entries and uid not in self.active:
            self.active[uid] = self.entries[uid]
            self.entries[uid].decision = None

    def _add(self, entry: Entry) -> Entry:
        """Add an entry, unless its uid has one. Return the uid's entry."""
        uid = entry.assignment.uid
        if uid not in self.entries:
            self.entries[uid] = self.active[uid] = entry
            self.client_names[_make_name(entry)] += 1
        return self.entries[uid]

    def _forget_name(self, entry: Entry) -> None:
        name = _make_name(entry)
        self.client_names[name] -= 1
        if not self.client_names[name]:
            del self.client_names[name]

    def _apply_event(self, now: float, event: events.Event) -> None:
        if isinstance(event, events.SessionOpened):
            self._forget_addresses()
            return
        if isinstance(event, events.FoundDuplicate):
            # Stop the clients, which would take the sessions of the other agent's clients. Keep their state,
            # because the other agent may be the copy.
            for held_entry in self.entries.values():
                held_entry.assignment = dataclasses.replace(
                    held_entry.assignment, on_hold=True, aggregator_address=""
                )
            return
        if isinstance(event, events.AssignmentsReceived):
            self._on_assignments(event)
            return
        if isinstance(event, events.ClientFound):
            self._take_over(now, event)
            return
        if isinstance(event, events.StateExpired):
            self._expire(event.assignment)
            return
        entry = self.entries.get(event.uid)
        if entry is None:
            return  # the assignment ended before this outcome arrived
        self.wake(event.uid)
        if (
            isinstance(event, events.CertificateIssued | events.CertificateNotIssued)
            and event.identity != entry.assignment.identity
        ):
            return  # an earlier assignment with this uid has asked for it
        supplies = entry.supplies
        if isinstance(event, events.Decided):
            entry.decision = event.decision
        elif isinstance(event, events.BundleFetched):
            supplies.fetched_digest, supplies.fetching_digest = event.digest, None
        elif isinstance(event, events.CertificateIssued):
            supplies.has_certificate, supplies.is_requesting = True, False
        elif isinstance(event, events.BundleNotFetched):
            supplies.fetching_digest = None
            if event.digest == entry.assignment.app_digest:
                self._on_preparation_failed(now, entry, event)
        elif isinstance(event, events.CertificateNotIssued):
            supplies.is_requesting = False
            self._on_preparation_failed(now, entry, event)
        elif isinstance(event, events.ClientExited):
            self._on_client_exited(now, entry, event)
        elif isinstance(event, events.GateHolds):
            entry.hold = event
            self._on_outcome(entry, event)
        elif isinstance(event, events.GateSees):
            self._on_activity(now, entry, event)
        elif isinstance(entry.stage, states.Running):
            self._on_client_progress(now, entry, entry.stage, event)

    def _forget_addresses(self) -> None:
        """Forget the aggregator addresses of ended clients, so that they start again if the hub still sends
        an address. The training was then suspended and resumed while the hub was unreachable, and has a new
        aggregator.
        """
        for entry in self.entries.values():
            if isinstance(entry.stage, states.Ended):
                entry.stage.address = ""
                entry.assignment = dataclasses.replace(entry.assignment, aggregator_address="")

    def _expire(self, assignment: Assignment) -> None:
        """Discard a failed training's files, and let its assignment begin anew."""
        entry = self.entries.get(assignment.uid)
        if entry is None:
            self._on_task(instructions.Discard(assignment.uid, assignment))
        elif entry.is_assigned and entry.assignment.failed:  # otherwise it has just been continued
            self.wake(assignment.uid)
            entry.is_assigned, entry.successor = False, entry.assignment

    def _take_over(self, now: float, event: events.ClientFound) -> None:
        # The assignment counts as wanted until the hub's list arrives, because clients keep running while the
        # hub is unreachable.
        client = states.Running(event.assignment, None, now, states.Phase.STARTED)
        history = entries.History(has_run=True, setup=event.setup)
        adopted = Entry(event.assignment, client, is_filtered=event.is_filtered, history=history)
        adopted.idle.on_running(now)
        self._add(adopted)

    def _on_assignments(self, event: events.AssignmentsReceived) -> None:
        assigned = {assignment.uid: assignment for assignment in event.assignments}
        for uid, entry in self.entries.items():
            entry.is_assigned, entry.successor = uid in assigned, None
            if assigned.get(uid) != entry.assignment:
                self.wake(uid)
        for uid, assignment in assigned.items():
            entry = self.entries.get(uid) or self._add(Entry(assignment))
            if uid not in self.active:
                continue
            effect = assignments.classify_change(entry.assignment, assignment)
            if effect is OnChange.NEW_ASSIGNMENT:
                entry.is_assigned, entry.successor = False, assignment
                continue
            before, entry.assignment = entry.assignment, assignment
            if before.on_hold:  # every client enters its queue again, however it has ended
                entry.history.ended_by_itself = False
            # An agent that was away from a training's failure until its retry sees only a new generation.
            is_retried = entry.state is State.FAILED and before.generation != assignment.generation
            if effect is OnChange.KEEP_CLIENT and not is_retried:
                continue
            entry.decision = None  # the decision was about the earlier assignment
            if entry.state is State.RUNNING and effect is OnChange.DECIDE_AGAIN:
                continue  # the client keeps running unless the policy refuses the new values
            entry.restart_count.restarts, entry.history.memory_kills, entry.history.idle_refusal = 0, 0, None
            self._move(entry, Trigger.CHANGED)

    def _settle(self, now: float, entry: Entry) -> None:
        """Follow all transitions that are possible now, until the assignment waits for something."""
        while True:
            before = entry.state
            self._step(now, entry)
            if entry.state is before:
                return

    def _step(self, now: float, entry: Entry) -> None:
        state = entry.state
        if state in (State.STOPPING, State.GONE):
            return
        if not entry.is_assigned:
            self._move(entry, Trigger.WITHDRAWN)
            return
        # A stopping client never gets here. So it stays concealed even if the owner has removed `release`.
        if isinstance(entry.decision, policy.Allowed):
            was_concealed, entry.is_filtered = entry.is_concealed, entry.decision.release is not None
            if was_concealed and not entry.is_filtered and state in (State.FAILED, State.ENDED):
                self._move(entry, Trigger.CHANGED)  # start it again: the hub was told that it runs
                return
        trigger = _choose_trigger(entry.decision)
        if trigger is not None and trigger in states.TRANSITIONS[state]:
            self._move(entry, trigger)
            return
        assignment, address = entry.assignment, entry.assignment.aggregator_address
        if entry.decision is not None and (assignment.on_hold or not entry.idle_seconds):
            self._end_idle_stop(entry)
        match entry.stage:
            case states.Plain(State.REFUSED | State.WAITING):
                self._note_objection(entry)
            case states.Preparing() as preparing:
                self._prepare(now, entry, preparing)
            case states.Plain(State.READY) if entry.idle.is_stopped and not entry.idle.needs_client:
                pass
            case states.Plain(State.READY) if address and isinstance(entry.decision, policy.Allowed):
                self._start(now, entry, entry.decision)
            case states.Running() as client if outdated := _find_reason_to_replace(client, entry):
                self._move(entry, outdated)
            case states.Running(phase=states.Phase.STARTED) if entry.idle_seconds:
                self._stop_if_idle(entry)
            case states.Plain(State.FAILED) if (
                entry.history.idle_refusal and entry.decision and not entry.idle_rule
            ):
                self._move(entry, Trigger.RECONFIGURED)
            case states.Plain(State.FAILED) if entry.is_reconfigured:  # the owner may have removed the cause
                entry.restart_count.restarts, entry.history.setup = 0, {}
                self._move(entry, Trigger.RECONFIGURED)
            case states.Restarting(due_at) if now >= due_at:
                self._move(entry, Trigger.BACKOFF_OVER)
            case states.Ended() if assignment.on_hold:  # it may have ended because the training was suspended
                self._move(entry, Trigger.ON_HOLD)
            case states.Ended() as ended if not address:
                ended.address = ""  # a later aggregator may have the same address
            case states.Ended() as ended if (ended.address, ended.generation) != (
                address,
                assignment.generation,
            ):
                # with another generation, it was suspended and resumed while the hub was unreachable
                self._move(entry, Trigger.READDRESSED)

    def _stop_if_idle(self, entry: Entry) -> None:
        hindrance = entry.idle.hindrance
        # An edge has never refused a training because of a script's files, which may be only logs.
        if hindrance is not None and hindrance.obstacle is not Obstacle.OVERWRITTEN_FILE and entry.idle_rule:
            entry.history.idle_refusal = outcomes.IdleRuleBroken(entry.idle_rule, hindrance)
            self._move(entry, Trigger.UNSTOPPABLE)
        elif entry.idle.idle_seconds >= entry.idle_delay_seconds:
            # The app decides when it is idle, so a concealed client's next wait for quota stays hidden.
            entry.idle.is_stopped = entry.history.ended_by_itself = True
            entry.restart_count.reset()
            self._move(entry, Trigger.IDLE)

    def _end_idle_stop(self, entry: Entry) -> None:
        """Let the next start not wait for a message, which a closed route would never announce."""
        was_stopped, entry.idle.is_stopped = entry.idle.is_stopped, False
        if was_stopped and entry.state is State.READY and entry.assignment.on_hold:
            self._on_outcome(entry, Step.AWAITS_RESUME)

    def _move(self, entry: Entry, trigger: Trigger, stage: states.Stage | None = None) -> None:
        """Change an assignment's state as `TRANSITIONS` says.

        stage: the data of the next state, if it needs any.
        """
        target = states.TRANSITIONS[entry.state].get(trigger)
        if target is None or target is entry.state:
            return
        if target is State.PREPARING:
            stage = states.Preparing()
        elif target is not State.RUNNING and target is not State.RESTARTING and target is not State.ENDED:
            stage = states.Plain(target)
        assert stage is not None
        if target in (State.FAILED, State.RESTARTING, State.ENDED):
            entry.idle.is_stopped = False
        if target not in _TOWARDS_A_RESTART or entry.assignment.on_hold:
            entry.history.last_exit = None
        if entry.in_force != entry.assignment and isinstance(entry.decision, policy.Allowed):
            entry.decision = None  # the policy must decide about the new resources
        uid, entry.stage = entry.assignment.uid, stage
        if target is State.STOPPING:
            self._on_task(instructions.StopClient(uid))
            self._note_objection(entry)
        elif target is State.READY and not entry.assignment.aggregator_address:
            self._on_outcome(
                entry, Step.AWAITS_RESUME if entry.assignment.on_hold else Step.AWAITS_AGGREGATOR
            )
        elif target is State.PREPARING and not entry.is_prepared:
            self._on_outcome(entry, Step.FETCHING)
        elif target is State.GONE:
            self._on_outcome(entry, Step.WITHDRAWN)
            self._on_task(instructions.Discard(uid, entry.assignment))

    def _note_objection(self, entry: Entry) -> None:
        if isinstance(entry.decision, policy.Refused | policy.Waiting):
            self._on_outcome(entry, entry.decision)

    def _prepare(self, now: float, entry: Entry, preparing: states.Preparing) -> None:
        if entry.history.idle_refusal and entry.idle_rule:
            self._move(entry, Trigger.NOT_PREPARED)
            self._on_outcome(entry, entry.history.idle_refusal)
            return
        entry.history.idle_refusal = None
        if entry.is_prepared:
            self._move(entry, Trigger.PREPARED)
            return
        if preparing.due_at is not None and now < preparing.due_at:
            return
        preparing.due_at = None
        if entry.assignment.failed:  # the hub may no longer have its app
            return
        assignment, supplies = entry.assignment, entry.supplies
        is_asked_for = assignment.app_digest in (supplies.fetched_digest, supplies.fetching_digest)
        if assignment.from_bundle and not is_asked_for:
            supplies.fetching_digest = assignment.app_digest
            self._on_task(instructions.FetchBundle(assignment.uid, assignment.app_digest))
        if not supplies.has_certificate and not supplies.is_requesting:
            supplies.is_requesting = True
            self._on_task(instructions.RequestCertificate(assignment.uid, assignment))

    def _on_preparation_failed(
        self, now: float, entry: Entry, event: events.BundleNotFetched | events.CertificateNotIssued
    ) -> None:
        if not isinstance(entry.stage, states.Preparing):
            return
        if event.may_retry:
            delay = restarts.compute_backoff(entry.stage.retries)
            entry.stage = states.Preparing(entry.stage.retries + 1, now + delay)
            self._on_outcome(entry, outcomes.PreparationFailed(event, delay))
            return
        self._move(entry, Trigger.NOT_PREPARED)
        self._on_outcome(entry, outcomes.PreparationFailed(event, None))

    def _start(self, now: float, entry: Entry, allowed: policy.Allowed) -> None:
        phase = states.Phase.STARTING if entry.assignment.packages is None else states.Phase.FETCHING_PACKAGES
        self._move(entry, Trigger.ADDRESSED, states.Running(entry.assignment, allowed, now, phase))
        entry.idle.start.on_requested(now)
        entry.history.runs_copies = allowed.privacy is not None
        entry.history.setup = setups.describe_client(entry.assignment, allowed)
        self._on_task(instructions.StartClient(entry.assignment.uid, entry.assignment, allowed))
        self._on_outcome(entry, Step.CLIENT_REQUESTED)

    def _on_client_progress(
        self,
        now: float,
        entry: Entry,
        client: states.Running,
        event: events.ClientStarted
        | events.ClientWaiting
        | events.ClientWaitEnded
        | events.ClientPreparing
        | events.PackagesReady,
    ) -> None:
        if isinstance(event, events.ClientPreparing):
            self._on_outcome(entry, event)
            return
        if isinstance(event, events.PackagesReady):
            client.phase = states.Phase.STARTING
            entry.idle.start.on_packages_ready(now)
            self._on_outcome(entry, Step.PACKAGES_READY)
            return
        if isinstance(event, events.ClientWaitEnded):
            client.wait = None
            self._on_outcome(entry, Step.CLIENT_REQUESTED)
            return
        if isinstance(event, events.ClientWaiting):
            client.wait = event
            entry.idle.start.on_wait()
            if event.reason == reasons.ClusterReason.WAITING_FOR_QUOTA:
                client.phase = states.Phase.WAITING_FOR_QUOTA
            elif client.phase is not states.Phase.FETCHING_PACKAGES:
                client.phase = states.Phase.STARTING
            self._on_outcome(entry, event)
            return
        client.started_at, client.phase, client.wait = now, states.Phase.STARTED, None
        entry.idle.on_running(now, event.scheduled_seconds_ago)
        entry.history.has_run, entry.history.ended_by_itself = True, False
        self._on_outcome(entry, Step.CLIENT_RUNNING)

    def _on_activity(self, now: float, entry: Entry, event: events.GateSees) -> None:
        entry.idle.on_activity(now, event.activity)
        entry.restart_count.on_activity(event.activity)
        if entry.history.last_exit and entry.phase is states.Phase.STARTED and entry.idle.is_connected:
            entry.history.last_exit = None
            self._on_outcome(entry, Step.CLIENT_CONNECTED)

    def _on_client_exited(self, now: float, entry: Entry, event: events.ClientExited) -> None:
        client, history = entry.stage, entry.history
        history.has_run = history.has_run or event.has_run
        entry.idle.on_exit(now)
        if entry.state is State.STOPPING:
            self._move(entry, Trigger.CLIENT_GONE)
            return
        if not isinstance(client, states.Running):
            return
        history.ended_by_itself = True
        if event.exit_code == 0:
            ended = states.Ended(client.started_with.aggregator_address, entry.assignment.generation)
            self._move(entry, Trigger.CLIENT_ENDED, ended)
            self._on_outcome(entry, Step.CLIENT_DISMISSED)
            return
        if event.is_rehearsal and entry.restart_count.grant_rehearsal():
            self._move(entry, Trigger.CLIENT_FAILED, states.Restarting(now))
            return
        self._on_crash(now, entry, client, event)

    def _on_crash(self, now: float, entry: Entry, client: states.Running, event: events.ClientExited) -> None:
        history, has_new_resources = entry.history, entry.in_force != entry.assignment
        if now - client.started_at >= restarts.STABLE_SECONDS or has_new_resources:
            entry.restart_count.reset()
        restart = None
        if event.reason != reasons.ClusterReason.STATE_LOST:  # no restart brings it back
            maximum_restarts = entry.assignment.maximum_restarts
            restart = entry.restart_count.grant(maximum_restarts, is_disruption=event.disrupted)
        lacks_memory = event.reason == reasons.ClusterReason.OUT_OF_MEMORY
        may_leak_memory = lacks_memory and history.memory_kills > 0
        crash = outcomes.ClientCrashed(event, restart, entry.sends_output, may_leak_memory)
        if has_new_resources:
            history.memory_kills = 0
        elif lacks_memory and not entry.is_concealed:
            history.memory_kills += 1
        history.last_exit = None if entry.is_concealed else crash
        if restart is None:
            self._move(entry, Trigger.RESTARTS_EXCEEDED)
        else:
            self._move(entry, Trigger.CLIENT_FAILED, states.Restarting(now + restart.delay_seconds))
        self._on_outcome(entry, crash)


def _make_name(entry: Entry) -> str:
    return client_workloads.make_name(entry.assignment.uid, entry.assignment.name)


def _choose_trigger(decision: policy.Decision | None) -> Trigger | None:
    if decision is None:
        return None
    if isinstance(decision, policy.Allowed):
        return Trigger.ALLOWED
    return Trigger.REFUSED if isinstance(decision, policy.Refused) else Trigger.DEFERRED


def _find_reason_to_replace(client: states.Running, entry: Entry) -> Trigger | None:
    """Return why another client must replace this one."""
    assignment = entry.assignment
    if isinstance(entry.decision, policy.Allowed):
        if client.started_under is None:
            client.started_under = entry.decision
            entry.history.setup = {
                **setups.describe_client(entry.in_force, entry.decision),
                **entry.history.setup,
            }
        if entry.is_reconfigured:
            return Trigger.RECONFIGURED
        if (
            client.phase is states.Phase.WAITING_FOR_QUOTA
            and client.started_under.queue != entry.decision.queue
        ):
            return Trigger.REQUEUED
    if assignment.on_hold:
        return Trigger.ON_HOLD
    if assignment.aggregator_address not in ("", client.started_with.aggregator_address):
        return Trigger.READDRESSED
    # New resources usually wait for the next start. They apply at once to a client that has not started,
    # because it may lack a node or quota. They also do under a `release`: if the policy refused them only at
    # the next start, the hub would learn when the app has exited.
    is_replaced = client.phase is not states.Phase.STARTED or entry.is_filtered
    return Trigger.CHANGED if is_replaced and entry.in_force != assignment else None
