"""Finds what a training needs of the clusters' slots, for `edge_queues`. Pure.

The controller first plans a training as if every cluster had a free slot. That plan gives its demand. If the
queues let it wait somewhere, the controller plans it again with those waits.

A training is stalled if its aggregator cannot work for a longer time: its pod is not admitted, or its claim
is full. When the queues take its slots, it stands by: its clients end. Its aggregator stays, because only
that shows when the obstacle has gone. It stands by until it has slots again. If it paused instead, it would
lose its place in Kueue's queue, and might never have quota and slots at the same time.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping

from coordinator.aggregator.rounds import round_rules
from coordinator.models import training_status
from coordinator.operator.planning import desired, edge_queues, obstacles, quorums, selection, snapshot
from federation.api.statuses import reasons

_WITH_CLIENTS = desired.ACTIVE | {desired.Stage.STOPPING}


def of_plan(snap: snapshot.Snapshot, plan: desired.DesiredState) -> edge_queues.Demand | None:
    """Return the demand of a training whose snapshot has no waits; None if it is in no queue."""
    if plan.stage not in _WITH_CLIENTS and plan.stage is not desired.Stage.WAITING:
        return None
    training = snap.training
    placed = [membership for membership in plan.members if membership.placed]
    demand = edge_queues.Demand(
        training.namespace,
        training.name,
        training.first_created_at,
        placed_clusters=frozenset(membership.cluster for membership in placed),
        has_begun=training.has_begun,
    )
    if plan.stage is desired.Stage.WAITING and not plan.quorum.can_start:
        return demand
    allowed = [membership for membership in placed if not selection.waits_for_permission(membership)]
    available = [entry.cluster for entry in allowed if quorums.is_available(snap, entry)]
    unavailable = [entry.cluster for entry in allowed if not quorums.is_available(snap, entry)]
    substitutes = [entry.cluster for entry in plan.members if entry.reason == selection.Reason.ABOVE_MAXIMUM]
    is_running = snap.aggregator.started and not selection.was_paused(training) and not _stood_by(snap, plan)
    demand = dataclasses.replace(
        demand,
        runnable_clusters=(*available, *unavailable, *substitutes),
        available=frozenset((*available, *substitutes)),
        minimum=plan.quorum.minimum,
        maximum=training.spec.clusters.maximum - (len(placed) - len(allowed)),
        is_running=is_running,
        is_stalled=_is_stalled(snap, plan),
        app_minimum=_app_minimum(snap),
    )
    return demand if is_running else _with_paused_round(demand, snap, plan)


def _is_stalled(snap: snapshot.Snapshot, plan: desired.DesiredState) -> bool:
    is_lasting = plan.obstacle is not None and snap.now >= plan.obstacle.shown_at
    return is_lasting and obstacles.is_on_the_hub(snap.aggregator)


def _stood_by(snap: snapshot.Snapshot, plan: desired.DesiredState) -> bool:
    """Return whether its last status shows an aggregator without slots, and the aggregator is to stay."""
    if plan.stage not in _WITH_CLIENTS or not snap.aggregator.started:
        return False
    return training_status.is_blocked(snap.training.status) and not _slots_in_status(snap.training)


def _app_minimum(snap: snapshot.Snapshot) -> int:
    """Flower's strategies do not say for how many clusters they wait. It is more than are connected."""
    progress = snap.aggregator.progress
    if progress.reason != reasons.TrainingReason.APP_WAITS_FOR_CLUSTERS:
        return 0
    return 1 + sum(client.state in selection.CLIENT_CONNECTED for client in progress.clusters.values())


def _with_paused_round(
    demand: edge_queues.Demand, snap: snapshot.Snapshot, plan: desired.DesiredState
) -> edge_queues.Demand:
    """A round resumes only with all members, or else with enough of the clusters that it has asked."""
    if members := frozenset(member.cluster for member in quorums.list_members(snap, plan.members)):
        return dataclasses.replace(demand, awaited=members, awaited_minimum=len(members & demand.available))
    needs, rules = quorums.find_round_needs(snap), round_rules.of_spec(snap.training.spec)
    if not needs.asked:
        return demand
    for count in range(len(needs.awaited & demand.available) + 1):
        tally = round_rules.Tally(needs.asked, needs.reported, pending=count)
        if round_rules.check(tally, rules, rules) is None:
            return dataclasses.replace(demand, awaited=needs.awaited, awaited_minimum=count)
    return demand


def of_status(training: snapshot.Training) -> edge_queues.Demand | None:
    """Return the slots that a training had when its last status was written, as a demand."""
    is_active = training.status.phase in (reasons.TrainingPhase.PREPARING, reasons.TrainingPhase.RUNNING)
    if not is_active and not training_status.is_blocked(training.status):
        return None
    clusters = _slots_in_status(training)
    return edge_queues.Demand(
        training.namespace,
        training.name,
        training.first_created_at,
        placed_clusters=frozenset(clusters),
        runnable_clusters=tuple(clusters),
        maximum=len(clusters),
        is_running=True,
        has_begun=training.has_begun,
    )


def _slots_in_status(training: snapshot.Training) -> list[str]:
    return sorted(
        name
        for name in training.placed_before()
        if training.cluster_status(name).reason not in selection.PERMISSION_WAITS
    )


def with_waits(
    snap: snapshot.Snapshot,
    plan: desired.DesiredState,
    waits: Mapping[str, snapshot.SlotWait],
    *,
    has_slots: bool,
) -> snapshot.Snapshot:
    """Return the snapshot with the queues' answer to the demand of this plan."""
    clusters = tuple(
        dataclasses.replace(cluster, wait=waits[cluster.name]) if cluster.name in waits else cluster
        for cluster in snap.clusters
    )
    stands_by = not has_slots and (_is_stalled(snap, plan) or _stood_by(snap, plan))
    return dataclasses.replace(snap, clusters=clusters, stands_by=stands_by)
