"""What the agent knows about one assignment."""

from __future__ import annotations

import dataclasses

from edge_agent.agent import events
from edge_agent.agent.clients import setups
from edge_agent.agent.lifecycle import idling, outcomes, public_facts, restarts, states
from edge_agent.agent.lifecycle.states import State
from edge_agent.policy import decision as policy
from federation.api.statuses import reasons
from federation.wire.messages import assignments

Assignment = assignments.Checked


@dataclasses.dataclass(slots=True)
class Supplies:
    """What a client needs for its start. A pending fetch or request survives a change of state."""

    fetched_digest: str | None = None
    fetching_digest: str | None = None
    has_certificate: bool = False
    is_requesting: bool = False


@dataclasses.dataclass(slots=True)
class History:
    """What the clients of an assignment have done.

    ended_by_itself: the last one has exited or was stopped as idle, and no other has run since.
    runs_copies: the last one had a private dataset.
    setup: what the last one was started with, as far as it is known.
    idle_refusal: why it was stopped for good under a rule that requires idle clients to stop.
    last_exit: the crash that the next client follows, until that one has connected.
    memory_kills: how many have run out of memory with the current resources. Progress does not reset it.

    The last two omit what happened while the client was concealed, because a `release` can be removed.
    """

    has_run: bool = False
    ended_by_itself: bool = False
    runs_copies: bool = False
    setup: setups.Setup = dataclasses.field(default_factory=dict)
    idle_refusal: outcomes.IdleRuleBroken | None = None
    last_exit: outcomes.ClientCrashed | None = None
    memory_kills: int = 0


@dataclasses.dataclass(slots=True)
class Entry:
    """One assignment. Only the machine changes it."""

    assignment: Assignment
    stage: states.Stage = dataclasses.field(default_factory=lambda: states.Plain(State.DECIDING))
    is_assigned: bool = True
    successor: Assignment | None = None
    """The next assignment with this uid. It begins once this one's client and files are gone."""
    decision: policy.Decision | None = None
    is_filtered: bool = False
    hold: events.GateHolds | None = None
    supplies: Supplies = dataclasses.field(default_factory=Supplies)
    history: History = dataclasses.field(default_factory=History)
    restart_count: restarts.RestartCount = dataclasses.field(default_factory=restarts.RestartCount)
    idle: idling.Idling = dataclasses.field(default_factory=idling.Idling)

    @property
    def state(self) -> State:
        return self.stage.state

    @property
    def phase(self) -> states.Phase | None:
        return self.stage.phase if isinstance(self.stage, states.Running) else None

    @property
    def in_force(self) -> Assignment:
        """The assignment that the policy judges. A client keeps the resources with which it has started."""
        if not isinstance(self.stage, states.Running):
            return self.assignment
        before = self.stage.started_with
        if (before.requests, before.limits) == (self.assignment.requests, self.assignment.limits):
            return self.assignment
        return dataclasses.replace(self.assignment, requests=before.requests, limits=before.limits)

    @property
    def only_keeps_state(self) -> bool:
        """Whether its training has failed, and it has been decided, with no client, request or timer left."""
        if not (self.assignment.failed and self.assignment.on_hold and self.is_assigned):
            return False
        has_client = self.state in (State.RUNNING, State.STOPPING, State.RESTARTING)
        has_timer = isinstance(self.stage, states.Preparing) and self.stage.due_at is not None
        return self.decision is not None and not (has_client or has_timer or self.supplies.is_requesting)

    @property
    def is_concealed(self) -> bool:
        return self.is_filtered and self.history.has_run

    @property
    def sends_output(self) -> bool:
        # A client that has run under a `release` is still filtered while it stops.
        is_allowed = isinstance(self.decision, policy.Allowed) and self.decision.sends_output
        return is_allowed and not self.is_filtered

    @property
    def public_facts(self) -> public_facts.PublicFacts:
        # The app can cause an exit or an idle stop, and with it the next wait.
        is_queued = self.phase is states.Phase.WAITING_FOR_QUOTA and not self.history.ended_by_itself
        return public_facts.PublicFacts(
            uid=self.assignment.uid,
            is_assigned=self.is_assigned,
            is_on_hold=self.assignment.on_hold,
            decision=self.decision,
            gate_hold=self.hold,
            waits_for_quota=is_queued,
        )

    @property
    def idle_seconds(self) -> int:
        return self.decision.idle_seconds if isinstance(self.decision, policy.Allowed) else 0

    @property
    def idle_delay_seconds(self) -> float:
        """The idle time in force, which a slow start makes longer than `idle_seconds`."""
        return self.idle.compute_delay(self.decision) if isinstance(self.decision, policy.Allowed) else 0.0

    @property
    def idle_rule(self) -> str:
        return self.decision.idle_rule if isinstance(self.decision, policy.Allowed) else ""

    @property
    def wait(self) -> events.ClientWaiting | None:
        return self.stage.wait if isinstance(self.stage, states.Running) else None

    @property
    def stands_by(self) -> bool:
        """Whether the gate stands in for a client that is stopped, or that waits for its turn on a GPU.

        A first start that waits for quota does not count, because the edge has no place to keep yet.
        """
        if not self.idle_seconds or not self.is_assigned or self.assignment.on_hold:
            return False
        if self.wait is None:
            return self.idle.is_stopped
        if self.wait.reason == reasons.ClusterReason.WAITING_FOR_QUOTA:
            return self.idle.is_stopped
        return self.wait.reason == reasons.ClusterReason.UNSCHEDULABLE

    @property
    def is_reconfigured(self) -> bool:
        """Whether the owner now gives a client something else than the last one got."""
        if not isinstance(self.decision, policy.Allowed):
            return False
        return bool(
            setups.changed_parts(self.history.setup, setups.describe_client(self.in_force, self.decision))
        )

    @property
    def is_prepared(self) -> bool:
        has_app = (
            not self.assignment.from_bundle or self.supplies.fetched_digest == self.assignment.app_digest
        )
        return has_app and self.supplies.has_certificate
