"""Renders a training's status for users and programs, from its plan and the aggregator's progress. Pure.

Only the coordinator writes this status.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from coordinator.aggregator import hub_messages
from coordinator.models import training_status
from coordinator.operator.planning import (
    clients,
    desired,
    last_message,
    obstacles,
    older_aggregators,
    prerequisites,
    quorums,
    retries,
    runs,
    selection,
    snapshot,
)
from federation.api import meta, sentences
from federation.api import training as training_api
from federation.api.fields import noiseless_fields
from federation.api.statuses import (
    cluster_reasons,
    conditions,
    ending_words,
    failure_text,
    reasons,
    training_ending,
)
from federation.policy import rule_losses

Condition = reasons.TrainingCondition
Phase = reasons.TrainingPhase
Reason = reasons.TrainingReason
State = reasons.ClusterState
Status = training_api.FederatedTrainingStatus

_CLUSTER_MESSAGE_CHARACTERS = 1024
_CLUSTER_MESSAGES_BYTES = 500_000
"""The limit for the messages of all clusters together. etcd accepts objects of 1.5 MiB, and spec, conditions
and metrics need space too.
"""


_LASTING = frozenset({State.EXCLUDED, State.REFUSED, State.FAILED, State.LEFT, State.LOST})
_AT_WORK = snapshot.TAKING_PART - {State.SELECTED, State.WAITING, State.LOST}


_PROGRESS = {
    Phase.PENDING: conditions.Progress.STALLED,
    Phase.WAITING: conditions.Progress.RECONCILING,
    Phase.PREPARING: conditions.Progress.RECONCILING,
    Phase.RUNNING: conditions.Progress.RECONCILING,
    Phase.SUSPENDED: conditions.Progress.IDLE,
    Phase.COMPLETED: conditions.Progress.READY,
    Phase.FAILED: conditions.Progress.STALLED,
    Phase.STOPPED: conditions.Progress.IDLE,
}
_FOUND_LATER = frozenset({Reason.APP_NOT_FOUND, Reason.STORAGE_FULL, Reason.FIRST_MODEL_MISSING})
"""Why a training is not accepted yet although the spec may be valid: what it names may be applied later."""


def render(snap: snapshot.Snapshot, plan: desired.DesiredState) -> Status:
    """Return the status of the training, using only the snapshot and its plan.

    Invariant: rendering again with the rendered status in the snapshot and a later ``now`` gives the same
    status, until the plan's ``recheck_at``.
    """
    training, before = snap.training, snap.training.status
    if runs.is_due(training) or retries.is_due(training):
        return before  # until the next run or the retry begins
    if training.has_ended:
        return _with_tracked(snap)
    current, now = snap.aggregator.progress, snapshot.status_time(snap.now)
    quiet = not current.round and not current.metrics
    # No aggregator is running, or it has not reported its state yet, or only its end is known. Earlier
    # values stay visible.
    keeps_figures = quiet and (plan.stage not in desired.ACTIVE or training.has_begun)
    figures = before if keeps_figures else _figures(snap)
    counters, started_at = figures.round, figures.started_at
    if desired.keeps_suspended_clients(snap, plan.stage) or desired.is_paused(snap, plan.stage):
        started_at = started_at or now  # its condition no longer shows it
    model = before.model if before.run else figures.model  # of an earlier run, until this one has one
    earlier_model = before.earlier_model
    if plan.failure is not None or plan.stopped:
        model = model or earlier_model  # a retry that stores nothing keeps the model of the failure
    if (finished := current.finished) is not None and finished.model_uri:
        earlier_model = None
        model = training_api.ModelStatus(
            uri=finished.model_uri, sha256=finished.model_sha256, round=finished.model_round
        )
        if quiet and counters and counters.current < model.round:
            counters = counters.model_copy(update={"current": model.round})
    now_phase, own_conditions = phase(snap, plan), _merged(training, _conditions(snap, plan), snap.now)
    status = Status(
        observed_generation=training.generation,
        phase=now_phase,
        conditions=(*_merged(training, _common(now_phase, own_conditions), snap.now), *own_conditions),
        started_at=started_at,
        completed_at=now if plan.stage is desired.Stage.ENDED else None,
        ending=_ending(snap, plan),
        round=counters,
        clusters=_each_traceback_once(
            [_cluster(membership, snap, plan) for membership in _listed(plan.members)]
        ),
        metrics=figures.metrics,
        privacy=before.privacy if current.noise is None else current.noise.to_status(),
        model=model,
        earlier_model=earlier_model,
        app=_app(snap),
        transfer=figures.transfer,
        phase_seconds=figures.phase_seconds,
        spec_digest=_spec_digest(training),
        fixed_spec_digest=_digest_fixed_fields(training),
        original_uid=before.original_uid,
        original_created_at=before.original_created_at,
        run=before.run,
        retry=retries.count(snap, has_failed=now_phase is Phase.FAILED),
    )
    return status.model_copy(update={"summary": _summary(status, plan, snap)})


def _still_ended(training: snapshot.Training) -> Status:
    """Return the status of a training that has ended: as it was, for the current generation of its spec.

    An older release wrote no condition Ready or Stalled. They are added with the time of the end.
    """
    status = training.status
    if (
        status.phase is None
        or status.phase not in list(Phase)
        or not training_status.explanation(status).type
    ):
        return status  # another release wrote it
    observed = {"observed_generation": training.generation}
    own_conditions = tuple(
        entry.model_copy(update=observed)
        for entry in status.conditions
        if entry.type not in conditions.TYPES and entry.reason != Reason.ROUNDS_NOT_STORED
    )
    ended_at = status.completed_at.timestamp() if status.completed_at else training.created_at
    derived = [*_common(status.phase, own_conditions), *_next_run_blocked(training)]
    all_conditions = (*_merged(training, derived, ended_at), *own_conditions)
    digest = status.spec_digest or _spec_digest(training)
    digests = {"spec_digest": digest}
    if digest == _spec_digest(training):  # a run that has ended under 0.8.0 lacks the second digest
        digests["fixed_spec_digest"] = _digest_fixed_fields(training)
    return status.model_copy(update={**observed, "conditions": all_conditions, **digests})


def _next_run_blocked(training: snapshot.Training) -> list[dict[str, Any]]:
    """Return the condition about a changed spec whose run does not begin."""
    if not runs.is_requested(training):
        return []
    name = f"{training.namespace}/{training.name}"
    message = (
        f"The spec has changed, but no new run begins: the rounds before {training.status.current_round} are "
        f"only in the failed run's journal. To continue them, undo the change, and run `hanse trainings "
        f"retry {name}`. To discard them, {ending_words.restart_on_hub(name)}."
    )
    return [conditions.condition(Condition.BLOCKED, True, Reason.ROUNDS_NOT_STORED, message)]


def _spec_digest(training: snapshot.Training) -> str | None:
    return runs.digest(training.spec) if runs.retrains_on_change(training.spec) else None


def _digest_fixed_fields(training: snapshot.Training) -> str | None:
    return runs.digest_fixed_fields(training.spec) if runs.retrains_on_change(training.spec) else None


def _app(snap: snapshot.Snapshot) -> training_api.AppStatus | None:
    app, before = snap.training.app, snap.training.status
    if isinstance(app, snapshot.App) and app.digest:
        return training_api.AppStatus(digest=app.digest, package_store=snapshot.package_store(snap))
    return before.app if prerequisites.began(before) else None  # it continues with that app, if possible


def _figures(snap: snapshot.Snapshot) -> Status:
    """Return a status with only the counts and metrics, as far as they are known."""
    before, current, counters = snap.training.status, snap.aggregator.progress, _round(snap)
    transfer = training_api.Transfer(bytes_up=current.bytes_received, bytes_down=current.bytes_sent)
    return Status(
        started_at=before.started_at or (counters.started_at if counters else None),
        round=counters,
        # One that resumes has no metrics until it has reached its next round.
        metrics=tuple(map(_metrics, current.metrics)) or before.metrics,
        transfer=transfer if transfer.bytes_up or transfer.bytes_down else None,
        phase_seconds={
            name: quantity(round(seconds, 3)) for name, seconds in sorted(current.phase_seconds.items())
        },
    )


def _round(snap: snapshot.Snapshot) -> training_api.RoundStatus | None:
    before, current = snap.training.status.round, snap.aggregator.progress
    total = current.rounds_total or desired.count_rounds(snap.training) or (before.total if before else None)
    if total and total < current.round:  # an app with its own loop runs more rounds than its config states
        total = None
    if not total and not current.round:
        return None
    needs, median = quorums.find_round_needs(snap), hub_messages.median_round_seconds(current)
    began_at = current.round_started_at
    return training_api.RoundStatus(
        current=current.round,
        total=total or None,
        started_at=snapshot.status_time(began_at) if current.round and began_at else None,
        median_seconds=quantity(round(median, 3)) if current.round and median is not None else None,
        asked=needs.asked or None,
        reported=needs.reported if needs.asked else None,
        awaited=tuple(sorted(needs.awaited)) if needs.asked else None,
    )


def _summary(
    status: Status, plan: desired.DesiredState, snap: snapshot.Snapshot
) -> training_api.TrainingSummary:
    """Return the values of the print columns. Clusters `2/3` means that one is missing, selected or not.

    A cluster without the dataset is not missing, unless it has taken part.
    """
    spec = snap.training.spec
    unconcerned = {cluster.name for cluster in snap.clusters if spec.dataset not in cluster.offered}
    unconcerned -= {entry.name for entry in status.clusters if entry.round or entry.last_update_at}
    selected = [
        membership
        for membership in plan.members
        if membership.reason != selection.Reason.NOT_SELECTED and membership.cluster not in unconcerned
    ]
    completed = {entry.name for entry in status.clusters if entry.state == State.COMPLETED}
    taking_part = [
        membership
        for membership in selected
        if (membership.placed and membership.agreed and membership.state not in _LASTING)
        or membership.cluster in completed
    ]
    if plan.stage is desired.Stage.ENDED:
        taking_part = [membership for membership in selected if membership.cluster in completed]
    of_total = f"/{status.round.total}" if status.round and status.round.total is not None else ""
    deciding = spec.model.keep.metric if spec.model.keep else ""
    metric = training_status.main_metric(status, deciding)
    remark = training_status.read_coverage(status, deciding).remark(metric[0]) if metric else ""
    return training_api.TrainingSummary(
        round=f"{status.round.current}{of_total}" if status.round else None,
        clusters=f"{len(taking_part)}/{max(len(selected), spec.clusters.required)}",
        metric=f"{metric[0]}={sentences.number(metric[1])}{remark}"[:256] if metric else None,
        reason=training_status.explanation(status).reason,
    )


def phase(snap: snapshot.Snapshot, plan: desired.DesiredState) -> Phase:
    """Return the phase, one word for users."""
    if plan.obstacle is not None and snap.now >= plan.obstacle.shown_at:
        return Phase.WAITING
    match plan.stage:
        case desired.Stage.ENDED:
            if plan.failure is not None:
                return Phase.FAILED
            return Phase.STOPPED if plan.stopped else Phase.COMPLETED
        case desired.Stage.SUSPENDED:
            return Phase.SUSPENDED
        case desired.Stage.NOT_ACCEPTED:
            return Phase.PENDING
        case desired.Stage.RUNNING | desired.Stage.RESTORING | desired.Stage.STOPPING:
            return Phase.RUNNING
    if snap.aggregator.started and plan.stage is not desired.Stage.WAITING:
        enough = sum(membership.placed for membership in plan.members) >= plan.quorum.minimum
    else:
        enough = plan.quorum.can_start
    return Phase.PREPARING if enough else Phase.WAITING


def quantity(value: float) -> str:
    """Format a number for a status, which has no floats: the shortest text that gives the same number when it
    is parsed.
    """
    return str(int(value)) if value == int(value) and abs(value) < 1e15 else repr(float(value))


def _merged(
    training: snapshot.Training, new: list[dict[str, Any]], moment: float
) -> tuple[meta.Condition, ...]:
    """Return new conditions with their times. `conditions` makes them in one form for all resources."""
    before = [entry.manifest() for entry in training.status.conditions]
    return tuple(
        map(meta.Condition.model_validate, conditions.merge(before, new, training.generation, moment))
    )


def _common(phase: Phase, entries: tuple[meta.Condition, ...]) -> list[dict[str, Any]]:
    """Return the conditions Ready, Reconciling and Stalled of a training with these other conditions."""
    why = training_status.explanation(Status(phase=phase, conditions=entries))
    progress = _PROGRESS[phase]
    if phase is Phase.PENDING and why.reason in _FOUND_LATER:
        progress = conditions.Progress.RECONCILING
    return conditions.common(progress, why.reason, why.message)


def _conditions(snap: snapshot.Snapshot, plan: desired.DesiredState) -> list[dict[str, Any]]:
    app = snap.training.app
    problem = app if isinstance(app, snapshot.Problem) else app.trouble
    verdict = problem or snapshot.Problem(Reason.VALID, _describe_valid_spec(snap.training.spec))
    ended = plan.stage is desired.Stage.ENDED
    completed = ended and plan.failure is None and not plan.stopped
    reason: str
    if ended and not completed:
        reason, message = Reason.ENDED_EARLY, "The training ended before its last round."
    elif completed:
        completion = last_message.describe_completion(
            snap, plan.members, plan.rules.rounds, desired.count_rounds(snap.training)
        )
        reason, message = completion.reason, completion.message
    else:
        reason, message = Reason.ROUNDS_REMAINING, "Some rounds are not done yet."
    failure = plan.failure or snapshot.Problem(Reason.NOT_FAILED, "The training has not failed.")
    suspended = snap.training.spec.suspend and not ended
    return [
        conditions.condition(
            Condition.ACCEPTED, isinstance(app, snapshot.App), verdict.reason, verdict.message
        ),
        conditions.condition(Condition.QUORUM_REACHED, *_quorum(snap, plan)),
        conditions.condition(Condition.RUNNING, phase(snap, plan) is Phase.RUNNING, *_running(snap, plan)),
        conditions.condition(Condition.COMPLETED, completed, reason, message),
        conditions.condition(
            Condition.FAILED,
            plan.failure is not None,
            failure.reason or Reason.INTERNAL_ERROR,
            failure.message,
        ),
        conditions.condition(
            Condition.SUSPENDED,
            suspended,
            Reason.SUSPEND_REQUESTED if suspended else Reason.NOT_SUSPENDED,
            _SUSPENDED if suspended else _NOT_SUSPENDED,
        ),
        conditions.condition(
            Condition.STOPPED,
            plan.stopped,
            Reason.STOP_REQUESTED if plan.stopped else Reason.NOT_STOPPED,
            _STOPPED if plan.stopped else "The training has not been stopped.",
        ),
        *_blocked(plan),
        *_unevaluated(snap),
        *_unused_clusters(snap),
        *_warn_of_sizes(snap),
        *_warn_of_clients(snap, plan),
        *_warn_of_rules(snap, plan),
        *_masked(snap),
        *older_aggregators.build_conditions(snap, is_running=plan.stage in desired.ACTIVE),
        *_diverged(snap),
        *_tracked(snap),
    ]


def _describe_valid_spec(spec: training_api.FederatedTrainingSpec) -> str:
    message = "The manifest is valid and the app is readable."
    if spec.privacy.differential_privacy is None:
        return message
    return f"{message} {noiseless_fields.describe_effect(spec.privacy.manifest())}".rstrip()


def _blocked(plan: desired.DesiredState) -> list[dict[str, Any]]:
    if plan.obstacle is None:
        return []
    return [conditions.condition(Condition.BLOCKED, True, plan.obstacle.reason, plan.obstacle.message)]


def _unevaluated(snap: snapshot.Snapshot) -> list[dict[str, Any]]:
    """Return the condition about a failed evaluation. It stays while no aggregator reports."""
    progress, before = snap.aggregator.progress, snap.training.status.condition(Condition.EVALUATED)
    if progress.unevaluated_round is None:
        return [before.stored()] if before.type and not progress.round else []
    message = (
        f"No cluster has evaluated the model of round {progress.unevaluated_round}, so its quality is "
        "unknown. Each cluster's status shows its error. Fix the ClientApp's evaluation, or disable it "
        "(fraction_evaluate=0)."
    )
    return [conditions.condition(Condition.EVALUATED, False, Reason.EVALUATION_FAILED, message)]


def _unused_clusters(snap: snapshot.Snapshot) -> list[dict[str, Any]]:
    """Return the condition about clusters whose updates never counted. It stays without an aggregator."""
    progress, before = snap.aggregator.progress, snap.training.status.condition(Condition.CONTRIBUTED)
    if not progress.unused_clusters:
        return [before.stored()] if before.type and not progress.round else []
    message = (
        f"No update of {sentences.listed(progress.unused_clusters)} has counted, so the model has learned "
        "nothing there. Each cluster's status shows the cause."
    )
    return [conditions.condition(Condition.CONTRIBUTED, False, Reason.NO_UPDATE_COUNTED, message)]


def _warn_of_sizes(snap: snapshot.Snapshot) -> list[dict[str, Any]]:
    """Return the aggregator's warning about sizes. It stays without an aggregator."""
    progress, before = snap.aggregator.progress, snap.training.status.condition(Condition.SIZE_WARNING)
    if not progress.size_reason:
        return [before.stored()] if before.type and not progress.round else []
    return [conditions.condition(Condition.SIZE_WARNING, True, progress.size_reason, progress.size_warning)]


def _warn_of_clients(snap: snapshot.Snapshot, plan: desired.DesiredState) -> list[dict[str, Any]]:
    selected = [member.cluster for member in plan.members if member.reason != selection.Reason.NOT_SELECTED]
    if not (findings := clients.find_warnings(snap, plan.clients, selected)):
        return []
    message = " ".join(finding.message for finding in findings)
    return [conditions.condition(Condition.CLIENT_WARNING, True, findings[0].reason, message)]


def _warn_of_rules(snap: snapshot.Snapshot, plan: desired.DesiredState) -> list[dict[str, Any]]:
    """Return what the owners' rules take away. It stays while no edge reports, and after the end."""
    before, spec = snap.training.status.condition(Condition.RULE_WARNING), snap.training.spec
    if before.type and (not snap.reports or plan.stage is desired.Stage.ENDED):
        return [before.stored()]
    kept_metric = spec.model.keep.metric if spec.model.keep else ""
    needs = rule_losses.Needs(kept_metric, spec.round.deadline_seconds, desired.count_rounds(snap.training))
    stated = frozenset(spec.statement.metric_names if spec.statement else ())
    clusters_by_clause: dict[str, list[str]] = {}
    for name, report in sorted(snap.reports.items()):
        # Only names from the spec are shown, because an edge may send any text.
        withheld = stated & report.withheld_metrics
        for clause in rule_losses.describe(report.losses, needs, withheld) if report.losses else ():
            clusters_by_clause.setdefault(clause, []).append(name)
    findings = [
        f"At {sentences.listed(clusters, 3)}, {clause}." for clause, clusters in clusters_by_clause.items()
    ]
    if not findings:
        return []
    return [conditions.condition(Condition.RULE_WARNING, True, Reason.LIMITED_BY_RULE, " ".join(findings))]


def _masked(snap: snapshot.Snapshot) -> list[dict[str, Any]]:
    if not snap.training.spec.masks_updates:
        return []
    message = (
        "The hub learns only the sum of the updates, and cannot check their norms. "
        "A gate limits them if its owner has set release.clipNorm. Floats are rounded to a fixed step."
    )
    return [conditions.condition(Condition.MASKED, True, Reason.NORMS_NOT_CHECKED, message)]


def _tracked(snap: snapshot.Snapshot) -> list[dict[str, Any]]:
    """Return the condition about the experiment tracker. It stays until another export has ended."""
    if (export := snap.tracked) is not None:
        logged = export.reason in (Reason.LOGGED, Reason.LOGGING)
        return [conditions.condition(Condition.TRACKED, logged, export.reason, export.message)]
    before = snap.training.status.condition(Condition.TRACKED)
    return [before.stored()] if before.type else []


def _with_tracked(snap: snapshot.Snapshot) -> Status:
    """Return the last status of a training. Only its tracker may get something after the end."""
    status, tracked = _still_ended(snap.training), _tracked(snap)
    if snap.tracked is None or tracked[0].items() <= status.condition(Condition.TRACKED).stored().items():
        return status
    other_conditions = [entry for entry in status.conditions if entry.type != Condition.TRACKED]
    merged = _merged(snap.training, tracked, snap.now)
    return status.model_copy(update={"conditions": (*other_conditions, *merged)})


def _ending(snap: snapshot.Snapshot, plan: desired.DesiredState) -> training_ending.Ending | None:
    if plan.stage is not desired.Stage.ENDED or plan.stopped:
        return None
    return (
        plan.failure
        or last_message.describe_completion(
            snap, plan.members, plan.rules.rounds, desired.count_rounds(snap.training)
        )
    ).ending


def _diverged(snap: snapshot.Snapshot) -> list[dict[str, Any]]:
    """Return the condition about what the app did differently when it ran again. It stays, even if a later
    aggregator does not report it.
    """
    difference = snap.aggregator.progress.diverged or training_status.diverged(snap.training.status)
    return (
        [
            conditions.condition(
                Condition.DIVERGED, status=True, reason=Reason.RESUME_DIVERGED, message=difference
            )
        ]
        if difference
        else []
    )


def _quorum(snap: snapshot.Snapshot, plan: desired.DesiredState) -> tuple[bool, str, str]:
    """Return the result for the quorum. If a new leader found the training's end, use the
    existing condition.
    """
    previous = snap.training.status.condition(Condition.QUORUM_REACHED)
    progress, has_ended = snap.aggregator.progress, plan.stage is desired.Stage.ENDED
    if has_ended and not progress.clusters and previous.type:
        is_reached, reason, message = previous.status == "True", previous.reason, previous.message
        knows_end = False
    else:
        is_reached, reason, message = plan.quorum.is_reached, plan.quorum.reason, plan.quorum.message
        knows_end = progress.finished is not None
    promises_more = reason == Reason.WAITING_FOR_CLUSTERS or (reason == Reason.QUORUM_LOST and not knows_end)
    if has_ended and promises_more:
        message = "Too few clusters were participating when the training ended."
    return is_reached, reason, message


_SUSPENDED = "The training is suspended because spec.suspend is true; set it to false to resume it."
_NOT_SUSPENDED = "spec.suspend is false."
_STOPPED = (
    "The training was stopped because spec.stop is true. To train again, create another FederatedTraining."
)


def _running(snap: snapshot.Snapshot, plan: desired.DesiredState) -> tuple[str, str]:
    """Return reason and message of the condition Running."""
    current = snap.aggregator.progress
    if plan.stage in desired.ACTIVE and (message := _quota_wait(snap, plan)):
        return Reason.WAITING_FOR_QUOTA, message
    match plan.stage:
        case desired.Stage.RUNNING | desired.Stage.STARTING if lost := snap.aggregator.recovering:
            # it does not read its journal before it runs
            if (waiting := snap.aggregator.waiting) is not None:
                message = sentences.sentence(obstacles.about_pod(waiting))
                return Reason.AGGREGATOR_LOST, message
            return lost.reason, lost.message
        case desired.Stage.RUNNING:
            reason = current.reason or Reason.ROUND_IN_PROGRESS
            return reason, current.message or _round_sentence(current)
        case desired.Stage.STARTING:
            waiting = snap.aggregator.waiting
            reason = current.reason or Reason.STARTING
            message = current.message or "The aggregator is being started."
            if waiting is not None:
                reason, message = Reason.STARTING, obstacles.about_pod(waiting)
                if snap.training.spec.confidential and waiting.reason in _WITHOUT_A_GUEST:
                    reason = Reason.NO_CONFIDENTIAL_NODE
                    message = f"spec.confidential needs a node with AMD SEV-SNP. {message}"
            message = f"{sentences.sentence(message)}{_still_preparing(plan)}"
            return reason, message
        case desired.Stage.WAITING if phase(snap, plan) is Phase.PREPARING:
            message = (
                "It starts when the other clusters have answered, or after a short "
                f"wait.{_still_preparing(plan)}"
            )
            return Reason.STARTING, message
        case desired.Stage.RESTORING:
            return (
                Reason.STOPPING,
                "spec.stop is true: an aggregator reads the journal, to store the model of the last round.",
            )
        case desired.Stage.STOPPING if overdue := snap.training.overdue:
            return overdue.reason, overdue.message
        case desired.Stage.STOPPING:
            return (
                Reason.STOPPING,
                "spec.stop is true: the aggregator stores the model of its last round and exits.",
            )
        case desired.Stage.ENDED if plan.failure is None and not plan.stopped:
            return Reason.ALL_ROUNDS_DONE, "The training is over."
        case desired.Stage.ENDED:
            return (
                Reason.ENDED_EARLY,
                f"The training is over; see the condition {'Stopped' if plan.stopped else 'Failed'}.",
            )
        case desired.Stage.WAITING if desired.is_paused(snap, plan.stage):
            outcome = "begins at round 1" if snap.training.spec.confidential else "resumes in the same round"
            return (
                Reason.WAITING_FOR_CLUSTERS,
                f"It is paused until enough clusters can participate, and then {outcome}.",
            )
        case desired.Stage.SUSPENDED:
            return Reason.SUSPEND_REQUESTED, _SUSPENDED
    begun = "It cannot resume" if snap.training.has_begun else "It has not started"
    message = f"{begun}; see the conditions Accepted and QuorumReached."
    return Reason.NOT_STARTED, message


def _quota_wait(snap: snapshot.Snapshot, plan: desired.DesiredState) -> str:
    """Return who keeps the training waiting for quota; empty if nobody does."""
    waiting, quorum = snap.aggregator.waiting, plan.quorum
    if waiting is not None and snap.aggregator.waits_for_quota:
        return f"The aggregator is not running. {waiting.message}"
    is_aggregator_running = waiting is None and snap.aggregator.recovering is None
    return quorum.message if quorum.reason == Reason.WAITING_FOR_QUOTA and is_aggregator_running else ""


_WITHOUT_A_GUEST = (
    reasons.ClusterReason.NOT_ADMITTED,  # the RuntimeClass is missing
    reasons.ClusterReason.UNSCHEDULABLE,  # it selects no node
    reasons.ClusterReason.NETWORK_NOT_READY,  # the node cannot start the sandbox
)


def _round_sentence(current: hub_messages.Progress) -> str:
    total = f" of {current.rounds_total}" if current.rounds_total >= max(current.round, 1) else ""
    return f"Round {current.round}{total} is in progress."


def _listed(clusters: Sequence[selection.Membership]) -> Sequence[selection.Membership]:
    """Return as many clusters as a status can list, by name. Those with an assignment come first."""
    if len(clusters) <= training_api.MAXIMUM_CLUSTERS:
        return clusters
    first = sorted(clusters, key=lambda membership: not membership.assigned)[: training_api.MAXIMUM_CLUSTERS]
    return sorted(first, key=lambda membership: membership.cluster)


def _each_traceback_once(entries: list[training_api.ClusterStatus]) -> tuple[training_api.ClusterStatus, ...]:
    """Return the entries of clusters. Of those whose apps fail alike, only the first has the traceback."""
    causes = failure_text.of_clusters(
        entry
        for entry in entries
        if entry.reason == reasons.ClusterReason.CLIENT_APP_FAILED and "\n" in (entry.message or "")
    )
    repeating = {name for cause in causes for name in cause.clusters[1:]}
    return tuple(
        entry.model_copy(update={"message": _first_line(entry.message or "")})
        if entry.name in repeating
        else entry
        for entry in entries
    )


def _first_line(message: str) -> str:
    """Return a failed app's error with its location, which may be only in the traceback."""
    error, *traceback = message.split("\n")
    return sentences.sentence(failure_text.message(error, traceback).partition("\n")[0])


def _cluster(
    membership: selection.Membership, snap: snapshot.Snapshot, plan: desired.DesiredState
) -> training_api.ClusterStatus:
    state, reason, message = membership.state, membership.reason, membership.message
    report = snap.reports.get(membership.cluster)
    progress = snap.aggregator.progress.clusters.get(membership.cluster)
    before = snap.training.cluster_status(membership.cluster)
    if plan.stage is desired.Stage.ENDED and _took_part(membership, progress, before):
        # The problem with its last update stays visible after the end.
        reason = progress.reason if progress else ""
        if plan.failure is not None and reason in cluster_reasons.FAILED_REPLIES:
            state, otherwise = State.FAILED, ""
        elif before.last_update_at or (_contributed(progress) if progress else plan.failure is None):
            state, otherwise = State.COMPLETED, sentences.PARTICIPATED
            if _keeps_results(membership.cluster, snap):
                otherwise += " What its ClientApp has written stays there; ask the dataset's owner."
        else:
            state = State.FAILED if reason else State.SELECTED
            otherwise = "The training ended before a reply of this cluster counted."
        message = progress.message if progress and reason else otherwise
    elif plan.stage is desired.Stage.ENDED and reason == reasons.ClusterReason.APPROVAL_NEEDED:
        state, reason, message = State.SELECTED, "", "The training ended before its owner had approved it."
    elif membership.placed and plan.stage in _UNASSIGNED_MESSAGES:
        state, reason, message = State.SELECTED, "", _UNASSIGNED_MESSAGES[plan.stage]
    message = sentences.sentence(message)
    if state is State.FAILED and report is not None and report.log_tail:
        message = "\n".join((message, *report.log_tail))
    if message:
        message = failure_text.fitted(message, _CLUSTER_MESSAGE_CHARACTERS)
        message = sentences.bounded_bytes(message, _CLUSTER_MESSAGES_BYTES // len(plan.members))
    last_round, examples, updated_at = before.round, before.examples, before.last_update_at
    bytes_up, bytes_down, transfer = before.bytes_up, before.bytes_down, None
    if progress is not None:
        last_round, examples = progress.round or None, progress.examples
        if progress.last_update_at:  # a restarted aggregator does not know it
            updated_at = snapshot.status_time(progress.last_update_at)
        has_bytes = progress.bytes_sent or progress.bytes_received
        bytes_up, bytes_down = (progress.bytes_received, progress.bytes_sent) if has_bytes else (None, None)
        if (current := progress.transfer) and state in _AT_WORK:
            transfer = training_api.ClusterTransfer(
                direction=current.direction,
                done_bytes=current.done_bytes,
                total_bytes=current.total_bytes,
                bytes_per_second=current.bytes_per_second or None,
                seconds_left=current.seconds_left if current.bytes_per_second else None,
            )
    client, default = plan.clients.assigned[membership.cluster], snap.training.client_resolver.default
    return training_api.ClusterStatus(
        name=membership.cluster,
        state=state,
        reason=reason or None,
        message=message or None,
        member=before.member or (progress is not None and progress.is_member) or None,
        round=last_round,
        examples=examples,
        last_update_at=updated_at,
        bytes_up=bytes_up,
        bytes_down=bytes_down,
        transfer=transfer,
        remaining_replies=before.remaining_replies
        if report is None or report.remaining_replies is None
        else report.remaining_replies,
        override=client.override,
        processes=None if client.processes == default.processes else client.processes,
    )


def transferred(status: Status) -> dict[str, tuple[int, int]]:
    """Return how many bytes were sent to each cluster and received from it, according to a status. The next
    aggregator continues to count from there.
    """
    return {
        entry.name: (entry.bytes_down or 0, entry.bytes_up or 0)
        for entry in status.clusters
        if entry.bytes_down is not None or entry.bytes_up is not None
    }


_UNASSIGNED_MESSAGES = {
    desired.Stage.SUSPENDED: "It is asked again when spec.suspend is false.",
    desired.Stage.RESTORING: "It is not asked, because spec.stop is true.",
    desired.Stage.NOT_ACCEPTED: "It is asked when the training is accepted.",
}
"""The entry of a cluster that could take part while no cluster has an assignment."""


def _keeps_results(cluster: str, snap: snapshot.Snapshot) -> bool:
    dataset = snap.training.spec.dataset
    return any(edge.name == cluster and dataset in edge.keeps_results for edge in snap.clusters)


def _took_part(
    membership: selection.Membership,
    progress: hub_messages.ClusterProgress | None,
    before: training_api.ClusterStatus,
) -> bool:
    """Return whether a cluster took part until the end. If a new leader has no report from it yet, the last
    status decides.
    """
    if membership.agreed and membership.state not in _LASTING:
        return True
    lost = progress is not None and progress.state == State.LOST
    lacks_report = membership.state is State.SELECTED or (membership.state is State.LOST and not lost)
    return lacks_report and before.state in _AT_WORK


def _contributed(progress: hub_messages.ClusterProgress) -> bool:
    """Return whether a reply of a cluster was used. A resumed aggregator knows the examples but not the
    times.
    """
    return progress.last_update_at > 0 or progress.examples is not None


def _still_preparing(plan: desired.DesiredState) -> str:
    """Return which clusters the start is waiting for."""
    names = [
        membership.cluster
        for membership in plan.members
        if membership.placed and membership.state in (State.SELECTED, State.WAITING, State.PREPARING)
    ]
    return f" Not ready yet: {sentences.listed(names)}." if names else ""


def _metrics(entry: hub_messages.RoundMetrics) -> training_api.MetricsEntry:
    values = {name: _metric(value) for name, value in sorted(entry.values.items())}
    coverage = entry.coverage.restrict_to(values).to_fields()
    return training_api.MetricsEntry.model_validate(
        {"round": entry.round, "phase": entry.phase, "values": values, **coverage}
    )


def _metric(value: float) -> str:
    return quantity(value) if value - value == 0 else str(value)
