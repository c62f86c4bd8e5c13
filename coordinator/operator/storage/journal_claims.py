"""Finds the claim of a training's journal, for its metrics and for the message when it is full."""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Iterable, Iterator

from coordinator.operator import config
from coordinator.operator.planning import prerequisites, snapshot
from federation.api import training as training_api
from federation.api.statuses import reasons
from federation.kube import stores
from federation.telemetry import metrics


def claim_of(spec: training_api.FederatedTrainingSpec, settings: config.CoordinatorConfig) -> str:
    """Return the claim's name; empty if the journal is on none."""
    if settings.kubernetes is None or spec.confidential is not None:
        return ""
    default_claim = settings.kubernetes.models_claim
    try:
        return prerequisites.model_store(spec, default_claim, settings.model_store).claim or default_claim
    except prerequisites.UnusableStoreError:
        return ""


def with_claim_named(aggregator: snapshot.Aggregator, namespace: str, claim: str) -> snapshot.Aggregator:
    """Add the claim to a message about a full disk. The aggregator knows only a path."""
    if not claim:
        return aggregator
    advice = (
        f"The volume is the PVC {namespace}/{claim}; `hanse models list --stored -n {namespace}` shows what "
        "fills it."
    )
    progress, recovering = aggregator.progress, aggregator.recovering
    if progress.reason == reasons.TrainingReason.STORAGE_FULL:
        progress = dataclasses.replace(progress, message=f"{progress.message.rstrip('.')}. {advice}")
    if recovering is not None and recovering.reason == reasons.TrainingReason.STORAGE_FULL:
        recovering = dataclasses.replace(recovering, message=f"{recovering.message} {advice}")
    return dataclasses.replace(aggregator, progress=progress, recovering=recovering)


def samples(
    trainings: Iterable[stores.Object],
    disk_of: Callable[[str, str], tuple[int, int] | None],
    settings: config.CoordinatorConfig,
) -> Iterator[metrics.Sample]:
    """Yield the space of each claim that an aggregator uses.

    disk_of: returns the free and the total bytes that a training's aggregator has reported.
    """
    disks: dict[tuple[str, str], tuple[int, int]] = {}
    for resource in trainings:
        _, name, namespace = stores.key_of(resource)
        disk = disk_of(namespace, name)
        if disk is not None and (claim := claim_of(training_api.read_spec(resource["spec"])[0], settings)):
            disks[namespace, claim] = min(disk, disks.get((namespace, claim), disk))
    for labels, (free_bytes, total_bytes) in sorted(disks.items()):
        yield metrics.Sample(metrics.CLAIM_FREE_BYTES, free_bytes, labels)
        yield metrics.Sample(metrics.CLAIM_SIZE_BYTES, total_bytes, labels)
