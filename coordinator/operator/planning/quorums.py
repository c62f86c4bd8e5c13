"""Decides whether the selected clusters are enough for a training to start or to continue. Pure.

A training needs spec.clusters.minimum clusters. A round that has begun also needs enough of the clusters that
it has asked. Unless its manifest allows dropouts, it needs all of its `members`, and without a minimum its
first round needs every cluster that may join.

A running training pauses when too many clusters are on hold: their owners' policies make them wait, or they
are disconnected for so long that the aggregator is about to give them up. It also pauses when too few are
left after an edit, an expulsion or a leave. A refusal pauses it only if it is one of
`selection.TRANSIENT_REFUSALS`.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Sequence

from coordinator.aggregator import final_report, hub_messages
from coordinator.aggregator.rounds import instructions, round_rules
from coordinator.models import training_status
from coordinator.operator.planning import members, owner_waits, selection, snapshot
from coordinator.operator.planning.selection import Membership
from federation.api import meta, sentences
from federation.api import training as training_api
from federation.api.statuses import reasons

State = reasons.ClusterState
Reason = reasons.ClusterReason
TrainingReason = reasons.TrainingReason


_SEE_DETAILS = "See status.clusters for details."
_RELEASES = frozenset({Reason.NOT_SELECTED, Reason.ABOVE_MAXIMUM})
"""The reasons with which a member is removed on purpose."""
_NO_CANDIDATES = frozenset({Reason.NOT_SELECTED, Reason.NOT_ACCEPTED})
_TEMPORARY_REASONS = frozenset({Reason.NOT_CONNECTED, Reason.NOT_ACCEPTED, Reason.TOO_MANY_TRAININGS})


@dataclasses.dataclass(frozen=True)
class Quorum:
    """Says whether a training has enough clusters.

    can_start: there would be enough if an aggregator started now.
    must_pause: a running aggregator has to end until clusters return.
    reason, message: those of the condition QuorumReached.
    awaited_members: those for which the aggregator waits, because a pause would lose its rounds.
    minimum: how many clusters the training needs now.
    """

    can_start: bool
    must_pause: bool
    reason: str
    message: str
    awaited_members: frozenset[str] = frozenset()
    minimum: int = 1

    @property
    def is_reached(self) -> bool:
        """Whether enough clusters have agreed, and none that the current round needs is on hold."""
        return self.reason == TrainingReason.ENOUGH_CLUSTERS


def assess(snap: snapshot.Snapshot, memberships: tuple[Membership, ...]) -> Quorum:
    """Return the quorum of the clusters that `selection.select` has chosen."""
    candidates = _list_candidates(snap, memberships)
    clusters = snap.training.spec.clusters
    minimum = max(clusters.required, min(len(candidates), clusters.maximum))
    placed = [membership for membership in memberships if membership.placed]
    agreed = {entry.cluster for entry in placed if entry.agreed and entry.state is not State.LOST}
    available = {membership.cluster for membership in placed if is_available(snap, membership)}
    needed = list_members(snap, memberships)
    missing_in_round = _find_missing_members(snap, needed) or _find_missing_in_round(snap, memberships)
    is_confidential = snap.training.spec.confidential is not None and snap.aggregator.started
    awaited_members = frozenset(missing_in_round if needed and is_confidential else ())

    can_start = len(available) >= minimum and not missing_in_round
    if _has_aggregator_ended(snap):
        must_pause = False
    elif selection.was_paused(snap.training):  # an aggregator that is still ending is no reason to continue
        must_pause = not can_start
    else:
        is_below_minimum = _has_too_many_on_hold(memberships, minimum)
        is_below_minimum |= _has_too_few_left(snap, memberships, minimum)
        must_pause = (is_below_minimum or bool(missing_in_round)) and not awaited_members

    if needed and missing_in_round and len(placed) >= minimum:
        reason = TrainingReason.WAITING_FOR_CLUSTERS
        message = (
            "The training needs every cluster that has taken part; waiting for "
            f"{_join_names(missing_in_round)}. See status.clusters for details. To continue without a "
            "cluster, remove it from spec.clusters.selector, or set spec.round.minimumFraction."
        )
    elif len(placed) >= minimum and missing_in_round:
        reason = TrainingReason.WAITING_FOR_CLUSTERS
        message = (
            f"The current round needs more replies; waiting for {_join_names(missing_in_round)}. See "
            "status.clusters for details, or lower spec.round.minimumFraction or spec.clusters.minimum."
        )
    elif len(agreed) >= minimum:
        reason = TrainingReason.ENOUGH_CLUSTERS
        message = f"{len(agreed)} of {len(placed)} selected clusters are participating ({minimum} required)."
    elif snap.aggregator.started and not must_pause:
        reason, message = _explain_loss(snap, memberships, agreed, minimum)
    elif candidates and 0 < len(available) < minimum:
        reason, message = _explain_gathering(candidates, available)
    else:
        reason, message = _explain_wait(snap, memberships, agreed, available, minimum)
    if reason != TrainingReason.ENOUGH_CLUSTERS:
        message = f"{owner_waits.describe(memberships)} {message}".lstrip()
    return Quorum(can_start, must_pause, reason, message, awaited_members, minimum)


def _list_candidates(snap: snapshot.Snapshot, memberships: Sequence[Membership]) -> list[Membership]:
    """Return the clusters that the first round waits for because the manifest sets no minimum."""
    if not members.are_gathering(snap):
        return []
    clusters = {cluster.name: cluster for cluster in snap.clusters}

    def may_join(membership: Membership) -> bool:
        cluster = clusters[membership.cluster]
        if membership.reason in _NO_CANDIDATES or membership.state in (State.REFUSED, State.LEFT):
            return False
        # Otherwise a site that was given up without `hanse leave` would block every training.
        has_expired = cluster.certified_until is not None and cluster.certified_until <= snap.now
        is_offering = membership.placed or snap.training.spec.dataset in cluster.offered
        return is_offering and (cluster.connected or not has_expired)

    return list(filter(may_join, memberships))


def _explain_gathering(
    candidates: Sequence[Membership], available: Collection[str]
) -> tuple[TrainingReason, str]:
    """Return whom the first round waits for, and how to start without them."""
    awaited = [
        membership
        for membership in candidates
        if membership.cluster not in available and membership.reason != Reason.ABOVE_MAXIMUM
    ]
    names = sentences.listed([f"{entry.cluster} ({entry.reason or entry.state})" for entry in awaited])
    message = (
        f"The first round needs every selected cluster that offers the dataset; waiting for {names}. "
        f"{_describe_queues(awaited)} To start without them, set spec.clusters.minimum to {len(available)}."
    )
    if any(membership.state is State.FAILED for membership in awaited):
        return TrainingReason.QUORUM_NOT_REACHED, message
    return TrainingReason.WAITING_FOR_CLUSTERS, message


def _explain_loss(
    snap: snapshot.Snapshot, memberships: tuple[Membership, ...], agreed: Collection[str], minimum: int
) -> tuple[TrainingReason, str]:
    """Return why a training whose aggregator keeps running has too few clusters."""
    count = f"Only {len(agreed)} of the {minimum} required clusters are participating"
    queued = [
        entry.cluster for entry in memberships if entry.placed and entry.reason == Reason.WAITING_FOR_QUOTA
    ]
    if len(agreed) + len(queued) >= minimum:
        return TrainingReason.WAITING_FOR_QUOTA, (
            f"{count}; waiting for quota at {_join_names(queued)}. The training continues automatically. "
            f"{_SEE_DETAILS}"
        )
    unavailable = [
        membership.cluster
        for membership in memberships
        if (membership.assigned or membership.state is State.LEFT) and membership.cluster not in agreed
    ]
    missing = f"; missing: {_join_names(unavailable)}" if unavailable else ""
    resume_note = "" if snap.aggregator.progress.finished else "The round resumes when they are back. "
    return TrainingReason.QUORUM_LOST, f"{count}{missing}. {resume_note}{_SEE_DETAILS}"


def _explain_wait(
    snap: snapshot.Snapshot,
    memberships: tuple[Membership, ...],
    agreed: Collection[str],
    available: Collection[str],
    minimum: int,
) -> tuple[TrainingReason, str]:
    """Return why a training that has not started, or is paused, has too few clusters."""
    placed = [membership for membership in memberships if membership.placed]
    if not memberships and snap.training.spec.clusters.selector == meta.LabelSelector():
        return TrainingReason.NO_CLUSTER_SELECTED, (
            f"The federation has no clusters, but the training requires {minimum}. Invite one with "
            "`hanse token create`."
        )
    selected = [membership for membership in memberships if membership.reason != Reason.NOT_SELECTED]
    if not selected:
        return TrainingReason.NO_CLUSTER_SELECTED, (
            f"No cluster matches the selector, but the training requires {minimum}. Add clusters with "
            "`hanse join`, or widen spec.clusters.selector."
        )
    if len(available) >= minimum:
        waiting = [membership.cluster for membership in placed if not membership.agreed]
        return TrainingReason.WAITING_FOR_CLUSTERS, (
            f"{len(agreed)} of the {minimum} required clusters have agreed; waiting for the answer of "
            f"{_join_names(waiting)}."
        )
    if all(membership.reason == Reason.DATASET_NOT_OFFERED for membership in selected):
        return TrainingReason.NO_SUCH_DATASET, (
            f"No cluster offers the dataset {snap.training.spec.dataset}; fix spec.dataset, or ask an owner "
            "to declare an EdgeDataset of this name."
        )
    absent = [
        membership
        for membership in selected
        if membership.reason in _TEMPORARY_REASONS
        or (membership.placed and membership.cluster not in available)
    ]
    excluded = ", ".join(
        f"{membership.cluster} ({membership.reason})" for membership in selected if not membership.placed
    )
    if len(available) + len(absent) >= minimum:
        return TrainingReason.WAITING_FOR_CLUSTERS, (
            f"Only {len(available)} of the {minimum} required clusters can participate now; waiting for "
            f"{_join_names([membership.cluster for membership in absent])}. {_describe_queues(absent)}"
        )
    count = f"Only {len(placed)} of the {minimum} required clusters can participate"
    if len(placed) == len(memberships):  # then no step in an entry adds a cluster
        message = f"{count}. Add more clusters, or lower spec.clusters.minimum."
    else:
        unavailable = f" Unavailable: {excluded}." if excluded else ""
        message = (
            f"{count}.{unavailable} See status.clusters for details, add more clusters, or "
            "lower spec.clusters.minimum."
        )
    return TrainingReason.QUORUM_NOT_REACHED, message


def _describe_queues(absent: Sequence[Membership]) -> str:
    """Return what the training waits behind, if it waits only in queues."""
    if any(membership.reason != Reason.TOO_MANY_TRAININGS for membership in absent):
        return _SEE_DETAILS
    if len(absent) == 1:
        return absent[0].message
    return "The training is in their queues; status.clusters shows what it waits behind."


def _has_too_many_on_hold(memberships: tuple[Membership, ...], minimum: int) -> bool:
    """Return whether the minimum needs clusters that wait for their owner or a slot, or are overdue."""
    asked = [membership for membership in memberships if membership.placed or membership.is_queued]
    is_below = sum(map(_is_counted_on, asked)) < minimum <= len(asked)
    return is_below and any(map(_is_on_hold, asked))


def _has_too_few_left(snap: snapshot.Snapshot, memberships: tuple[Membership, ...], minimum: int) -> bool:
    """Return whether a decision of a user leaves too few clusters: an edit, an expulsion or a leave.

    Clusters that refuse or fail are the aggregator's matter, which names them in the training's failure.
    """
    training = snap.training
    if training.evaluates is not None or sum(membership.placed for membership in memberships) >= minimum:
        return False  # a model service does not wait for an evaluation without end
    assigned = {membership.cluster for membership in memberships if membership.assigned}
    return training.is_edited or len(assigned) < minimum or not training.placed_before() <= assigned


def _has_aggregator_ended(snap: snapshot.Snapshot) -> bool:
    """Return whether the aggregator has ended, except for a pause."""
    finished = snap.aggregator.progress.finished
    return snap.aggregator.exit is not None or (
        finished is not None and finished.outcome is not final_report.Outcome.PAUSED
    )


def is_available(snap: snapshot.Snapshot, membership: Membership) -> bool:
    """Return whether the cluster would take part: it is not lost, and waits for nothing else."""
    if not (membership.placed and _is_counted_on(membership)) or membership.state is State.WAITING:
        return False
    # A running training tolerates a lost connection. A waiting one does not start for a disconnected cluster,
    # which may have to wait again when it reconnects.
    status = snap.training.status
    waits = status.phase == reasons.TrainingPhase.WAITING and not training_status.is_blocked(status)
    return not (waits and membership.state is State.LOST)


def _is_counted_on(membership: Membership) -> bool:
    return membership.expected and not membership.is_overdue


def _is_on_hold(membership: Membership) -> bool:
    waits_for_owner = membership.state is State.WAITING and not membership.expected
    return membership.is_queued or (membership.placed and (waits_for_owner or membership.is_overdue))


def find_round_needs(snap: snapshot.Snapshot) -> hub_messages.Needs:
    """Return the clusters whose replies the current round needs. An aggregator that is resuming has not
    reached the round yet, and one that has ended reports nothing. Then the last status is used.
    """
    progress = snap.aggregator.progress
    if (
        progress.phase not in _BEFORE_A_ROUND
        or progress.reason == reasons.TrainingReason.APP_WAITS_FOR_CLUSTERS
    ):
        return progress.needs
    counters = snap.training.status.round or training_api.RoundStatus()
    return hub_messages.Needs(counters.asked or 0, counters.reported or 0, frozenset(counters.awaited or ()))


_BEFORE_A_ROUND = frozenset({"", instructions.Phase.WAITING_FOR_CLIENTS})


def list_members(snap: snapshot.Snapshot, memberships: Sequence[Membership]) -> list[Membership]:
    """Return the members that are still selected; none if dropouts are allowed.

    The aggregator decides that too, because only it knows whether the app waits for its replies.
    """
    needs = find_round_needs(snap)
    if snap.training.spec.allows_dropouts or not needs.asked or _has_aggregator_ended(snap):
        return []
    return [
        membership
        for membership in memberships
        if membership.reason not in _RELEASES
        and (members.includes(snap, membership.cluster) or membership.cluster in needs.awaited)
    ]


def _find_missing_members(snap: snapshot.Snapshot, needed: Sequence[Membership]) -> list[str]:
    """A member that refuses or fails while the training runs is the aggregator's matter."""
    if selection.was_paused(snap.training):
        return [member.cluster for member in needed if not is_available(snap, member)]
    return [member.cluster for member in needed if _is_on_hold(member) or not member.assigned]


def _find_missing_in_round(snap: snapshot.Snapshot, memberships: tuple[Membership, ...]) -> list[str]:
    """Return the clusters that the current round lacks because they are on hold; empty if the round can
    continue.

    Other clusters cannot replace them, because they were not asked in this round.
    """
    round_needs = find_round_needs(snap)
    if not round_needs.asked or _has_aggregator_ended(snap) or not snap.training.spec.allows_dropouts:
        return []
    rules = round_rules.of_spec(snap.training.spec)

    def can_finish(clusters: set[str]) -> bool:
        tally = round_rules.Tally(round_needs.asked, round_needs.reported, pending=len(clusters))
        return round_rules.check(tally, rules, rules) is None

    awaited = {
        entry.cluster: entry
        for entry in memberships
        if (entry.placed or entry.is_queued) and entry.cluster in round_needs.awaited
    }
    available = {name for name, entry in awaited.items() if is_available(snap, entry)}
    if selection.was_paused(snap.training):
        # Even if these clusters have changed since, a round that starts without them fails.
        return [] if can_finish(available) else sorted(round_needs.awaited - available)
    if snap.aggregator.started:
        available = {name for name, entry in awaited.items() if _is_counted_on(entry)}
    withdrawn = _find_withdrawn(snap, memberships, round_needs.awaited)
    may_return = awaited.keys() | withdrawn
    if can_finish(available) or not can_finish(may_return):
        return []
    if not withdrawn and not any(map(_is_on_hold, awaited.values())):
        return []  # the aggregator waits for these itself
    return sorted(may_return - available)


def _find_withdrawn(
    snap: snapshot.Snapshot, memberships: tuple[Membership, ...], names: Collection[str]
) -> set[str]:
    """Return those of these clusters that a user has taken from the training, and may give back."""
    if snap.training.evaluates is not None:
        return set()
    return set(names) - {membership.cluster for membership in memberships if membership.assigned}


def _join_names(names: Collection[str]) -> str:
    return ", ".join(sorted(names)) or "none"
