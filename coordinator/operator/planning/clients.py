"""Decides the resources and ranks of each cluster's client. Pure.

Each rank has its own saved state, so a client that may have state keeps its number of ranks after a change
of labels or overrides. The training's status records that number.

An edge gets one set of resources and ranks, so agents and owners' limits need no knowledge of overrides.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping, Sequence

from coordinator.operator.planning import edge_flowers, retries, snapshot
from federation.api import sentences
from federation.api.fields import client_settings
from federation.api.statuses import reasons
from federation.wire.messages.assignment_states import AssignmentState

_CONNECTED = (reasons.ClusterState.READY, reasons.ClusterState.TRAINING, reasons.ClusterState.REPORTED)


@dataclasses.dataclass(frozen=True)
class Clients:
    """The settings by cluster. matched: what the labels ask for. assigned: what the client gets."""

    matched: Mapping[str, client_settings.Settings]
    assigned: Mapping[str, client_settings.Settings]


def resolve(snap: snapshot.Snapshot) -> Clients:
    resolver = snap.training.client_resolver
    matched = {cluster.name: resolver.match(cluster.labels) for cluster in snap.clusters}
    return Clients(matched, {name: _keep_ranks(snap, name, settings) for name, settings in matched.items()})


def _keep_ranks(
    snap: snapshot.Snapshot, name: str, matched: client_settings.Settings
) -> client_settings.Settings:
    resolver, previous = snap.training.client_resolver, snap.training.cluster_status(name)
    ranks = previous.processes or resolver.default.processes
    if matched.processes == ranks or not previous.name or not _may_have_state(snap, name):
        return matched
    # The ranks need their GPUs, so the earlier entry stays too, unless an edit has changed its ranks.
    earlier = resolver.select_entry(previous.override)
    return earlier if earlier.processes == ranks else resolver.select_entry(matched.override, ranks)


def _may_have_state(snap: snapshot.Snapshot, name: str) -> bool:
    """A running client counts, because the hub learns of its first message only afterwards."""
    previous, report = snap.training.cluster_status(name), snap.reports.get(name)
    progress = snap.aggregator.progress.clusters.get(name)
    return (
        retries.has_worked(previous)
        or previous.state in _CONNECTED
        or (progress is not None and progress.round > 0)
        or (report is not None and report.state == AssignmentState.RUNNING)
    )


def find_warnings(
    snap: snapshot.Snapshot, clients: Clients, selected: Sequence[str]
) -> list[client_settings.Finding]:
    """Return the findings of the condition ClientWarning. selected: the clusters that the training wants."""
    training, resolver = snap.training, snap.training.client_resolver
    findings = []
    if unchanged := [name for name in selected if clients.assigned[name] is not clients.matched[name]]:
        message = (
            f"The number of ranks stays as it was at {sentences.listed(unchanged)}, because each rank has "
            "its own state. The changed labels or overrides apply to the next training."
        )
        findings.append(client_settings.Finding(reasons.TrainingReason.RANKS_KEPT, message))
    used = dict.fromkeys(clients.assigned[name] for name in selected)
    # An evaluation copies its training's overrides, and asks only some of the clusters.
    if training.evaluates is None and len(selected) >= training.spec.clusters.required:
        findings += resolver.find_unused({*used, *(clients.matched[name] for name in unchanged)})
    return [*findings, *resolver.check_ranks(used), *edge_flowers.find_outdated(snap, selected)]
