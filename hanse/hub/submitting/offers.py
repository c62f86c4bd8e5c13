"""The datasets that clusters offer, and which clusters the hub would ask to take part in a training.

The hub's part of the answer comes from the planner that also plans trainings. Of an owner's policy the hub
knows at most a summary. What it answered to earlier trainings is a hint.
"""

from __future__ import annotations

import collections
import dataclasses
import time
from collections.abc import Iterator, Sequence
from typing import Any, Final

from coordinator.models import training_status
from coordinator.models.training_view import Training
from coordinator.operator.planning import selection, snapshot
from federation.api import cluster as cluster_api
from federation.api import meta
from federation.api import training as training_api
from federation.kube import errors
from hanse.common.session.session import Session
from hanse.hub import trainings
from hanse.hub.administration import clusters as hub_clusters

_UNDECIDED: Final = "The hub would ask it, and its owner's policy decides."


def summaries(edge_clusters: Sequence[cluster_api.ClusterView]) -> list[dict[str, Any]]:
    """Return the datasets by name, each with the clusters that offer it. Clusters that have left are
    skipped.
    """
    offers = collections.defaultdict[str, list[dict[str, Any]]](list)
    for edge_cluster in edge_clusters:
        if edge_cluster.status.has_left:
            continue
        for offer in edge_cluster.status.datasets:
            offers[offer.name].append(
                {
                    "name": edge_cluster.name,
                    "connected": edge_cluster.status.is_connected,
                    "examples": offer.examples,
                    "labels": {**edge_cluster.labels, **offer.labels},
                    "schemaDigest": offer.schema_digest,
                }
            )
    return [{"name": name, "clusters": offers[name]} for name in sorted(offers)]


def answer_of(
    edge_clusters: Sequence[cluster_api.ClusterView],
    earlier: Sequence[Training],
    training: snapshot.Training,
    *,
    keep_all: bool = True,
) -> Iterator[dict[str, Any]]:
    """Yield what the hub knows of each cluster's part in a training. keep_all: also clusters without the
    dataset.

    earlier: trainings of the same namespace, whose statuses have the answers of owners.
    """
    clusters = tuple(_cluster(edge_cluster, training, earlier) for edge_cluster in edge_clusters)
    snap = snapshot.Snapshot(training, clusters, {}, snapshot.Aggregator(), time.time())
    dataset = training.spec.dataset
    by_name = {edge_cluster.name: edge_cluster for edge_cluster in edge_clusters}
    for membership in selection.select(snap):
        edge_cluster = by_name[membership.cluster]
        offer = edge_cluster.status.find_dataset(dataset)
        if offer is None and not keep_all:
            continue
        before = _earlier_answer(membership.cluster, dataset, earlier)
        yield {
            "cluster": membership.cluster,
            "dataset": dataset,
            "asked": membership.placed,
            "reason": membership.reason,
            "message": _UNDECIDED if membership.placed else membership.message,
            "earlier": before,
            "rules": list(offer.rules) if offer else [],
            "examples": offer.examples if offer else None,
            "labels": {**edge_cluster.labels, **(offer.labels if offer else {})},
        }


def _planned(training: training_api.FederatedTraining | None, dataset: str) -> snapshot.Training:
    """Return a training as the planner takes it, as if it had just been created."""
    if training is None:
        app = training_api.App(source=training_api.AppSource(path="."))
        spec = training_api.FederatedTrainingSpec(app=app, dataset=dataset)
        return snapshot.Training("", "", "", 1, spec, training_status.Status(), snapshot.App())
    spec = training.spec.model_copy(update={"dataset": dataset})
    name, where = training.metadata.name, training.metadata.namespace or "default"
    return snapshot.Training(where, name, "", 1, spec, training_status.Status(), snapshot.App())


def _cluster(
    edge_cluster: cluster_api.ClusterView, training: snapshot.Training, earlier: Sequence[Training]
) -> snapshot.Cluster:
    status, slots = edge_cluster.status, edge_cluster.maximum_trainings
    cluster = snapshot.read_cluster(edge_cluster, status.is_connected, disconnected_at=None)
    running = sum(team.running for team in status.teams or ())
    has_slot = any(
        other.full_name == f"{training.namespace}/{training.name}"
        and hub_clusters.runs_at(other, cluster.name)
        for other in earlier
    )
    if running < slots or has_slot:
        return cluster
    message = f"It runs {running} trainings, and its spec.maximumTrainings is {slots}; a new one would wait."
    return dataclasses.replace(cluster, wait=snapshot.SlotWait(message, is_asked=True))


def _earlier_answer(cluster: str, dataset: str, earlier: Sequence[Training]) -> str:
    """Return what the cluster's owner decided on the newest training with this dataset; empty if unknown."""
    for training in sorted(earlier, key=lambda training: str(training.created_at), reverse=True):
        if training.dataset != dataset:
            continue
        name = training.full_name
        for entry in training.clusters:
            if entry.name != cluster:
                continue
            if entry.state == selection.State.REFUSED:
                return f"It refused {name}: {entry.message or ''}"
            if entry.state in {*training_status.ACTIVE_STATES, selection.State.COMPLETED}:
                return f"It allowed {name}."
    return ""


async def datasets(session: Session, selector: meta.LabelSelector) -> list[dict[str, Any]]:
    """Return the `summaries` of the datasets that a cluster with these labels offers."""
    return [
        entry
        for entry in summaries(await hub_clusters.list_views(session))
        if any(selector.matches(cluster["labels"]) for cluster in entry["clusters"])
    ]


async def find(
    session: Session,
    dataset: str,
    training: training_api.FederatedTraining | None,
    selector: meta.LabelSelector,
    namespace: str,
) -> list[dict[str, Any]]:
    """Return `answer_of` for a dataset, or for all. With a training, also clusters that lack it answer."""
    edge_clusters = await hub_clusters.list_views(session)
    try:
        earlier = await trainings.listed(
            session, namespace or (training and training.metadata.namespace) or ""
        )
    except errors.Forbidden:
        earlier = []
    offered = sorted({offer.name for cluster in edge_clusters for offer in cluster.status.datasets})
    return [
        answer
        for name in ([dataset] if dataset else offered)
        for answer in answer_of(
            edge_clusters, earlier, _planned(training, name), keep_all=training is not None
        )
        if selector.matches(answer["labels"])
    ]
