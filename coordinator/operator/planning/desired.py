"""Computes the desired state of one training: its assignments, whether an aggregator runs, and its rules.
Pure.

The controller applies the result.
"""

from __future__ import annotations

import dataclasses
import enum
import functools
import json
from collections.abc import Mapping

from coordinator.aggregator import final_report
from coordinator.aggregator.rounds import instructions, round_rules
from coordinator.operator.planning import (
    clients,
    deadlines,
    last_message,
    members,
    obstacles,
    prerequisites,
    quorums,
    retries,
    selection,
    snapshot,
)
from federation.api import training as training_api
from federation.api.fields import client_settings
from federation.api.statuses import reasons
from federation.wire.messages import assignments
from federation.wire.messages.assignment_states import AssignmentState

Reason = reasons.TrainingReason


class Stage(enum.Enum):
    ENDED = "Ended"
    RESTORING = "Restoring"
    """The training is stopped, and an aggregator replays its journal without clients. STOPPING follows."""
    STOPPING = "Stopping"
    SUSPENDED = "Suspended"
    NOT_ACCEPTED = "NotAccepted"
    WAITING = "Waiting"
    STARTING = "Starting"
    RUNNING = "Running"


ACTIVE = frozenset({Stage.STARTING, Stage.RUNNING})
"""Stages in which the aggregator should run."""

_ASSIGNING_STAGES = ACTIVE | {Stage.WAITING, Stage.STOPPING}
"""Stages in which clusters have assignments. When a training is stopped, its aggregator ends the clients.
"""

_HALTED_STAGES = frozenset({Stage.SUSPENDED, Stage.NOT_ACCEPTED, Stage.RESTORING})
"""Stages in which the assignments of a started training stay on hold, so that clients keep their state."""


@dataclasses.dataclass(frozen=True)
class RosterMember:
    """Whether the aggregator should wait for a cluster, and why the cluster's client is not running yet."""

    cluster: str
    expected: bool
    reason: str = ""
    message: str = ""
    agent_lost: bool = False
    joined_at: float = 0.0


@dataclasses.dataclass(frozen=True)
class Stop:
    """Why the aggregator should end early."""

    reason: str
    message: str


@dataclasses.dataclass(frozen=True)
class DesiredState:
    """The desired state.

    ``failure``: how the training failed, if it did.
    ``stopped``: whether it ended because spec.stop is true.
    ``obstacle``: why it makes no progress although its aggregator should run.
    ``recheck_at``: when the plan may change without an event, in Unix seconds.
    """

    stage: Stage
    members: tuple[selection.Membership, ...]
    assignments: Mapping[str, assignments.Assignment]
    roster: tuple[RosterMember, ...]
    rules: round_rules.RoundRules
    quorum: quorums.Quorum
    clients: clients.Clients
    failure: last_message.LastMessage | None = None
    stopped: bool = False
    stop: Stop | None = None
    recheck_at: float | None = None
    obstacle: obstacles.Obstacle | None = None

    @property
    def aggregator_wanted(self) -> bool:
        return self.stage in ACTIVE or self.stage is Stage.RESTORING

    @functools.cached_property
    def cluster_names(self) -> frozenset[str]:
        return frozenset(membership.cluster for membership in self.members)


def plan(snap: snapshot.Snapshot) -> DesiredState:
    """Return the desired state of the training.

    Invariant: planning again after the plan was applied, without other changes, gives the same plan.
    """
    memberships = selection.select(snap)
    quorum = quorums.assess(snap, memberships)
    failure = _find_failure(snap)
    grace_ends = _compute_start_grace_end(snap, memberships)
    stage = _decide_stage(snap, quorum, failure, grace_ends)
    assigns_clusters = stage in _ASSIGNING_STAGES or keeps_suspended_clients(snap, stage)
    finished = snap.aggregator.progress.finished
    succeeded = finished is not None and finished.succeeded
    if stage is Stage.ENDED and failure is None and not succeeded and (overdue := snap.training.overdue):
        failure = last_message.describe_failure(snap, final_report.build(overdue.reason, overdue.message))
    obstacle = obstacles.find(snap, memberships, has_quorum=quorum.is_reached) if stage in ACTIVE else None
    if stage is Stage.RESTORING:
        obstacle = obstacles.find(snap, (), has_quorum=True)
    timers = (grace_ends if stage is Stage.WAITING else None, obstacle.shown_at if obstacle else None)
    settings = clients.resolve(snap)
    # most clusters of a training have the same assignment
    assignment = functools.cache(functools.partial(_build_stage_assignment, snap, stage))
    assigned = {
        membership.cluster: assignment(
            settings.assigned[membership.cluster],
            membership.is_queued or _stays_on_hold(snap, stage, membership),
            _lacks_permission(membership),
        )
        for membership in memberships
        if assigns_clusters and (membership.assigned or _keeps_saved_state(snap, stage, membership))
    }
    rounds = 0 if _find_strategy(snap.training) is None else count_rounds(snap.training)
    return DesiredState(
        stage=stage,
        members=memberships,
        assignments=assigned or _build_retry_assignments(snap, memberships, settings, failure),
        roster=_build_roster(snap, stage, memberships, quorum),
        rules=dataclasses.replace(round_rules.of_spec(snap.training.spec, rounds), quorum=quorum.minimum),
        quorum=quorum,
        clients=settings,
        failure=failure,
        stopped=stage is Stage.ENDED and failure is None and not succeeded and snap.training.spec.stop,
        stop=_build_stop_order(snap, stage),
        recheck_at=_compute_recheck_time(snap, memberships, timers),
        obstacle=obstacle,
    )


def _find_failure(snap: snapshot.Snapshot) -> last_message.LastMessage | None:
    """Return how the training failed, if the aggregator reported that or ended without a report.

    An end that was requested is not a failure.
    """
    aggregator = snap.aggregator
    finished = aggregator.progress.finished
    if finished is not None:
        if finished.outcome is not final_report.Outcome.FAILED:
            return None
        return last_message.describe_failure(snap, finished)
    if aggregator.exit is not None and not snap.training.spec.suspend and not snap.training.must_stop:
        how = aggregator.exit.description.rstrip(".")
        message = f"The aggregator ended without a result: {how}. Its last log lines have the cause."
        exited = final_report.build(Reason.SERVER_APP_EXITED, message, aggregator.exit.log_tail)
        return last_message.describe_failure(snap, exited)
    return None


def may_run(training: snapshot.Training) -> bool:
    """Return whether a running aggregator may continue. It may not if its image is no longer allowed."""
    app = training.app
    return not isinstance(app, snapshot.Problem) or app.reason != Reason.IMAGE_NOT_ALLOWED


def _compute_start_grace_end(
    snap: snapshot.Snapshot, memberships: tuple[selection.Membership, ...]
) -> float | None:
    """Return until when to wait for accepted clusters that have not connected or answered yet."""
    if snap.limits.start_grace_seconds <= 0:
        return None
    awaits_clusters = any(
        membership.reason == selection.Reason.NOT_CONNECTED or membership.state is selection.State.SELECTED
        for membership in memberships
    )
    placed = sum(membership.placed for membership in memberships)
    is_full = placed >= snap.training.spec.clusters.maximum
    if not awaits_clusters or (is_full and all(m.agreed for m in memberships if m.placed)):
        return None
    quorum = snap.training.status.condition(reasons.TrainingCondition.QUORUM_REACHED)
    enough_since = quorum.last_transition_time.timestamp() if quorum.status == "True" else snap.now
    return enough_since + snap.limits.start_grace_seconds


def _decide_stage(
    snap: snapshot.Snapshot,
    quorum: quorums.Quorum,
    failure: last_message.LastMessage | None,
    grace_ends: float | None,
) -> Stage:
    training, aggregator = snap.training, snap.aggregator
    finished = aggregator.progress.finished
    if training.has_ended or failure is not None or (finished is not None and finished.succeeded):
        return Stage.ENDED
    if training.owes_model and _must_replay(aggregator):
        return Stage.RESTORING
    if training.must_stop:
        is_running = aggregator.started and aggregator.exit is None and finished is None
        return Stage.STOPPING if is_running else Stage.ENDED
    if training.spec.suspend:
        return Stage.SUSPENDED
    if isinstance(training.app, snapshot.Problem):
        return Stage.NOT_ACCEPTED
    if snap.stands_by or (aggregator.started and not quorum.must_pause):
        return Stage.RUNNING if aggregator.progress.round > 0 else Stage.STARTING
    if not quorum.can_start:
        return Stage.WAITING
    if grace_ends is not None and snap.now < grace_ends:
        return Stage.WAITING
    return Stage.STARTING


_BEFORE_THE_LAST_ROUND = frozenset(
    {Reason.FETCHING_PACKAGES, Reason.UNPACKING_PACKAGES, Reason.RESUMING, Reason.STORAGE_FULL}
)


def _must_replay(aggregator: snapshot.Aggregator) -> bool:
    """Return whether no aggregator has the last finished round in its memory, but one may still reach it.

    An aggregator that is stopped earlier stores the model of the round that its replay has reached.
    """
    progress = aggregator.progress
    if progress.finished is not None:
        return progress.finished.outcome is final_report.Outcome.PAUSED
    if aggregator.exit is not None:
        return False
    if not aggregator.started or aggregator.recovering is not None or not (progress.round or progress.phase):
        return True
    is_waiting = progress.phase == instructions.Phase.WAITING_FOR_CLIENTS
    # Its first report has no message, because it precedes the one that says that it is resuming.
    return is_waiting and (not progress.message or progress.reason in _BEFORE_THE_LAST_ROUND)


def _stays_on_hold(snap: snapshot.Snapshot, stage: Stage, membership: selection.Membership) -> bool:
    """Return whether a cluster would only start its client for the end of a halted training."""
    if stage is not Stage.STOPPING or not snap.training.owes_model:
        return False
    report = snap.reports.get(membership.cluster)
    return report is None or report.state != AssignmentState.RUNNING


def may_have_client_state(snap: snapshot.Snapshot) -> bool:
    """Return whether clients may have saved state, even if no round was reported or their
    aggregator is gone.
    """
    return prerequisites.began(snap.training.status) or snap.aggregator.started


def keeps_suspended_clients(snap: snapshot.Snapshot, stage: Stage) -> bool:
    return stage in _HALTED_STAGES and may_have_client_state(snap)


def _build_retry_assignments(
    snap: snapshot.Snapshot,
    memberships: tuple[selection.Membership, ...],
    settings: clients.Clients,
    failure: last_message.LastMessage | None,
) -> dict[str, assignments.Assignment]:
    """Return the assignments with which the clients of a failed training keep their saved state."""
    training = snap.training
    fails_now = failure is not None and not training.has_ended and retries.is_possible(snap)
    if not fails_now and not retries.is_awaited(training):
        return {}
    clusters = {entry.name for entry in training.status.clusters if retries.has_worked(entry)}
    if fails_now:  # the last status may not show their work yet
        clusters |= {membership.cluster for membership in memberships if membership.assigned}

    @functools.cache
    def build(client: client_settings.Settings) -> assignments.Assignment:
        return dataclasses.replace(build_assignment(training, client), on_hold=True, failed=True)

    # After the end, the snapshot has no clusters.
    read_status = training.client_resolver.read_status
    return {
        name: build(settings.assigned.get(name) or read_status(training.cluster_status(name)))
        for name in sorted(clusters)
    }


def _keeps_saved_state(snap: snapshot.Snapshot, stage: Stage, membership: selection.Membership) -> bool:
    """Return whether a cluster that is no longer chosen keeps its assignment, and so its client's state.

    While no round runs without it, the user can undo the edit, such as a typo in the selector.
    """
    is_deselected = membership.reason in (selection.Reason.NOT_SELECTED, selection.Reason.ABOVE_MAXIMUM)
    stands_still = stage in _HALTED_STAGES or is_paused(snap, stage)
    return is_deselected and stands_still and members.includes(snap, membership.cluster)


def is_paused(snap: snapshot.Snapshot, stage: Stage) -> bool:
    """Return whether a started training is paused because clusters are missing. Its clients and aggregator
    end meanwhile.
    """
    return stage is Stage.WAITING and (snap.training.has_begun or snap.aggregator.started)


def _lacks_permission(membership: selection.Membership) -> bool:
    """Return whether its owner has not allowed the training now.

    Such a cluster gets no address of the aggregator. It would start a client without a slot when it agrees.
    """
    return membership.state is selection.State.REFUSED or selection.waits_for_permission(membership)


def _build_stage_assignment(
    snap: snapshot.Snapshot,
    stage: Stage,
    client: client_settings.Settings,
    is_held: bool,
    lacks_permission: bool,
) -> assignments.Assignment:
    is_halted = stage in _HALTED_STAGES or is_paused(snap, stage)
    # Idle clients would keep quota from the training that has preempted their aggregator.
    on_hold = is_halted or is_held or snap.aggregator.waits_for_quota
    ready = not on_hold and not lacks_permission and (stage in ACTIVE or stage is Stage.STOPPING)
    return dataclasses.replace(
        build_assignment(snap.training, client),
        aggregator_address=snap.aggregator.address if ready else "",
        aggregator_server_name=snap.aggregator.server_name if ready else "",
        on_hold=on_hold,
    )


def build_assignment(
    training: snapshot.Training, client: client_settings.Settings | None = None
) -> assignments.Assignment:
    """Return what edges are asked to do, before there is an aggregator.

    client: defaults to the settings of a cluster without an override.
    """
    client = client or training.client_resolver.default
    if isinstance(training.app, snapshot.Problem):
        training = dataclasses.replace(training, app=_reconstruct_app(training, training.app))
    spec, app = training.spec, training.app
    assert isinstance(app, snapshot.App)
    strategy = _find_strategy(training)
    return assignments.Assignment(
        uid=training.uid,
        namespace=training.namespace,
        name=training.name,
        dataset=spec.dataset,
        app_digest=app.digest,
        client_app=app.client_app or None,
        signatures=spec.signatures or (),
        confidential=spec.confidential is not None,
        purpose=spec.purpose or "",
        # A shortened name could be that of another user.
        creator=training.creator if len(training.creator) <= assignments.MAXIMUM_STATEMENT_CHARACTERS else "",
        run_config=json.dumps(spec.app.run_config, sort_keys=True),
        privacy=json.dumps(spec.privacy.manifest(), sort_keys=True),
        image=spec.client.image or "",
        strategy="" if strategy is None else strategy.name,
        rounds=count_rounds(training),
        limits=client.resources.limits,
        requests=client.resources.requests,
        maximum_restarts=spec.client.maximum_restarts,
        processes=client.processes,
        idle_seconds=spec.client.stop_after_idle_seconds or 0,
        discards_damaged_state=spec.client.on_state_loss is training_api.OnStateLoss.CONTINUE,
        kept_metric=spec.model.keep.metric if spec.model.keep else "",
        round_seconds=spec.round.deadline_seconds,
        statement=spec.statement.model_dump_json(by_alias=True) if spec.statement else "",
        generation=training.generation,
        evaluates=training.evaluates,
        packages=app.packages,
    )


def _reconstruct_app(training: snapshot.Training, problem: snapshot.Problem) -> snapshot.App:
    """Return what spec and status say of an app that the hub cannot use now. No client starts with it."""
    if (image := training.spec.app.source.image) is not None:
        return snapshot.App(client_app=image.client_app, server_app=image.server_app or "")
    return snapshot.App(training.status.app.digest if training.status.app else "", trouble=problem)


def count_rounds(training: snapshot.Training) -> int:
    """Return the number of rounds in the manifest or the app's pyproject.toml; 0 if only its code has it."""
    if (strategy := _find_strategy(training)) is not None:
        return strategy.rounds
    app = training.app if isinstance(training.app, snapshot.App) else snapshot.App()
    rounds = {**app.run_config, **training.spec.app.run_config}.get("num-server-rounds")
    if (
        rounds is None
        and app.digest
        and not app.run_config
        and (app.trouble or snapshot.is_over(training.status))
    ):
        # The app is no longer read. Edges would refuse a training that stops stating its rounds.
        rounds = training.status.round.total if training.status.round else None
    return rounds if isinstance(rounds, int) and rounds > 0 else 0


def _build_roster(
    snap: snapshot.Snapshot,
    stage: Stage,
    memberships: tuple[selection.Membership, ...],
    quorum: quorums.Quorum,
) -> tuple[RosterMember, ...]:
    clusters = {cluster.name: cluster for cluster in snap.clusters}
    roster = []
    for membership in memberships:
        cluster = clusters[membership.cluster]
        if snap.stands_by and membership.reason == selection.Reason.TOO_MANY_TRAININGS:
            # With this reason, the aggregator waits without a deadline.
            member = RosterMember(
                cluster.name, expected=True, reason=Reason.WAITING_FOR_QUOTA, message=_WAITS_FOR_A_SLOT
            )
        elif cluster.name in quorum.awaited_members:
            member = RosterMember(
                cluster.name, expected=True, reason=Reason.WAITING_FOR_QUOTA, message=membership.message
            )
        elif membership.assigned or membership.state is selection.State.LEFT:
            report = snap.reports.get(cluster.name) if selection.has_valid_report(cluster, snap) else None
            member = _build_roster_member(membership, report, stage, agent_lost=not cluster.connected)
        else:
            continue
        roster.append(dataclasses.replace(member, joined_at=cluster.joined_at))
    return tuple(roster)


def _build_roster_member(
    membership: selection.Membership, report: snapshot.Report | None, stage: Stage, *, agent_lost: bool
) -> RosterMember:
    is_on_hold = membership.state is selection.State.WAITING or membership.is_overdue or membership.is_queued
    if stage is Stage.WAITING and is_on_hold:
        # The aggregator must receive the order to end before it detects the lost quorum.
        return RosterMember(
            membership.cluster, expected=True, reason=membership.reason, message=membership.message
        )
    if not membership.expected or membership.state is selection.State.WAITING:
        return RosterMember(membership.cluster, membership.expected, membership.reason, membership.message)
    # Use the edge's own report, even if the aggregator has lost an earlier client of the cluster.
    if report is not None and report.state == AssignmentState.PREPARING:
        return RosterMember(
            membership.cluster,
            expected=True,
            reason=report.reason,
            message=report.message or _CLIENT_STARTING,
        )
    return RosterMember(membership.cluster, expected=True, agent_lost=agent_lost)


_CLIENT_STARTING = "Its client is being started."
_WAITS_FOR_A_SLOT = "The training has no slot there now."


def _find_strategy(training: snapshot.Training) -> training_api.StrategySpec | None:
    """Return spec.strategy; None if the app has its own ServerApp."""
    app = training.app
    return None if isinstance(app, snapshot.App) and app.server_app else training.spec.strategy


def _build_stop_order(snap: snapshot.Snapshot, stage: Stage) -> Stop | None:
    if stage is Stage.STOPPING and snap.training.overdue is not None:
        overdue = snap.training.overdue
        # An aggregator that is stopped deletes the arrays of its journal. One that fails keeps them.
        return Stop(overdue.reason if retries.is_possible(snap) else Reason.STOP_REQUESTED, overdue.message)
    if stage is Stage.STOPPING:
        return Stop(Reason.STOP_REQUESTED, "spec.stop is true; the training is over.")
    if stage is Stage.SUSPENDED:
        return Stop(Reason.SUSPEND_REQUESTED, "spec.suspend is true; set it to false to resume.")
    if stage is Stage.WAITING and snap.aggregator.started:  # for the aggregator that is still running
        return Stop(
            Reason.SUSPEND_REQUESTED, "Too few clusters are left; the training resumes when there are enough."
        )
    return None


def _compute_recheck_time(
    snap: snapshot.Snapshot, memberships: tuple[selection.Membership, ...], timers: tuple[float | None, ...]
) -> float | None:
    timers = (*timers, snap.aggregator.restart_at, snap.aggregator.renew_at, deadlines.next_at(snap))
    moments = [moment for moment in timers if moment is not None]
    if members.are_gathering(snap):
        moments += [cluster.certified_until or 0 for cluster in snap.clusters if not cluster.connected]
    clusters = {cluster.name: cluster for cluster in snap.clusters}
    for membership in memberships:
        cluster = clusters[membership.cluster]
        if membership.state is not selection.State.LOST or cluster.disconnected_at is None:
            continue
        if membership.expected:
            moments.append(cluster.disconnected_at + snap.limits.link_grace_seconds)
        if (overdue_at := selection.compute_pause_time(cluster, snap)) is not None:
            moments.append(overdue_at)
    return min((moment for moment in moments if moment > snap.now), default=None)
