"""Prometheus metrics of trainings, services and clusters, derived from their status. Pure.

So a dashboard shows the same as `kubectl get`, a new leader continues the same series, and the series of a
deleted resource end. Reasons and phases come from edges and aggregators. Unknown ones are dropped, because
each would create a new series.
"""

from __future__ import annotations

import collections
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

from coordinator.models import training_status
from coordinator.models.training_view import Training
from federation.api import cluster
from federation.api.statuses import conditions, reasons
from federation.telemetry import metrics
from federation.trust import identity

Resource = Mapping[str, Any]

OTHER = "Other"
"""The label for a reason that is not in the list."""

PHASES = ("Train", "Evaluate", "Query", "Aggregate")
"""The phases of a round whose time aggregators measure."""

_REASONS = frozenset({"", *reasons.ClusterReason, *reasons.TrainingReason, *reasons.ModelServiceReason})


def of_clusters(
    resources: Iterable[Resource], connected: Callable[[str], bool], trust_domain: str
) -> Iterator[metrics.Sample]:
    """Return the metrics of EdgeClusters. Clusters that are not accepted, or have left, are skipped."""
    for edge_cluster in map(cluster.read_cluster, resources):
        name, status = edge_cluster.name, edge_cluster.status
        if not edge_cluster.is_member:
            continue
        yield metrics.Sample(metrics.CLUSTER_CONNECTED, float(connected(name)), (name,))
        if heartbeat_at := status.last_heartbeat_at:
            yield metrics.Sample(metrics.CLUSTER_LAST_HEARTBEAT, heartbeat_at.timestamp(), (name,))
        if certificate := status.certificate:
            uri = identity.ClusterIdentity(trust_domain, name).uri
            yield metrics.Sample(metrics.CERTIFICATE_EXPIRY, certificate.expires_at.timestamp(), (uri,))


def of_trainings(resources: Iterable[Resource]) -> Iterator[metrics.Sample]:
    for resource in resources:
        current = Training(resource)
        training = current.full_name
        yield metrics.Sample(metrics.TRAINING_PHASE, 1.0, (training, current.phase))
        if training_status.is_blocked(current.status):
            reason = training_status.explanation(current.status).reason
            yield metrics.Sample(metrics.TRAINING_BLOCKED, 1.0, (training, _reason_label(reason)))
        standing = collections.Counter(
            (str(entry.state), _reason_label(entry.reason or "")) for entry in current.clusters
        )
        for (state, reason), count in sorted(standing.items()):
            yield metrics.Sample(metrics.TRAINING_CLUSTERS, float(count), (training, state, reason))
        yield from _of_rounds(training, current.status)
        if (tracked := current.status.condition(reasons.TrainingCondition.TRACKED)).type:
            yield metrics.Sample(metrics.TRAINING_TRACKED, float(tracked.status == "True"), (training,))


def of_services(resources: Iterable[Resource]) -> Iterator[metrics.Sample]:
    for resource in resources:
        metadata, status = resource["metadata"], resource.get("status") or {}
        service = f"{metadata['namespace']}/{metadata['name']}"
        ready = conditions.find(status, reasons.CommonCondition.READY) or {}
        labels = service, _reason_label(ready.get("reason", ""))
        yield metrics.Sample(metrics.SERVICE_READY, float(ready.get("status") == "True"), labels)
        skipped_count = status.get("skipped", {}).get("count", 0)
        yield metrics.Sample(metrics.SERVICE_SKIPPED_VERSIONS, float(skipped_count), (service,))
        if "replicas" in status:
            yield metrics.Sample(metrics.SERVICE_REPLICAS, float(status["replicas"]), (service,))


def _of_rounds(training: str, status: training_status.Status) -> Iterator[metrics.Sample]:
    if status.round:
        yield metrics.Sample(metrics.ROUND, float(status.round.current), (training,))
        if median := status.round.median_seconds:
            yield metrics.Sample(metrics.ROUND_MEDIAN_SECONDS, training_status.number(median), (training,))
    if status.transfer:
        yield metrics.Sample(metrics.BYTES_SENT, float(status.transfer.bytes_down), (training,))
        yield metrics.Sample(metrics.BYTES_RECEIVED, float(status.transfer.bytes_up), (training,))
    spent = training_status.phase_seconds(status)
    for phase in PHASES:
        if phase in spent:
            yield metrics.Sample(metrics.ROUND_PHASE_SECONDS, spent[phase], (training, phase))


def _reason_label(reason: str) -> str:
    return reason if reason in _REASONS else OTHER
