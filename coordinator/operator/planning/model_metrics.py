"""Prometheus metrics of the model and of the last finished round. Pure.

Values of the whole training come from its status, so they are there after a restart of the hub. Values of
single clusters come from the history that the aggregator sends. Apps choose the names of their metrics, so
the number of series is limited.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, Final

from coordinator.models import training_status
from coordinator.models.training_view import Training
from federation.models import app_metrics, round_history
from federation.telemetry import metrics

Resource = Mapping[str, Any]
Newest = Callable[[str, str], round_history.Round | None]
"""Returns the last finished round of a training, by namespace and name."""

MAXIMUM_METRICS: Final = 8
"""How many metrics of a phase have series, besides loss and accuracy."""

MAXIMUM_CLUSTERS: Final = 200
"""How many clusters of a training have their own series."""

MAXIMUM_NAME_CHARACTERS: Final = 64

_UNUSUAL: Final = re.compile(r"[^a-z0-9]+")
_WHERE: Final = re.compile(
    r"^(train|training|eval|evaluate|evaluation|val|valid|validation|test|server|central)_"
)
_LOSS: Final = frozenset({"loss"})
_ACCURACY: Final = frozenset({"accuracy", "acc"})


def of_trainings(resources: Iterable[Resource], newest: Newest) -> Iterator[metrics.Sample]:
    for resource in resources:
        current = Training(resource)
        training = current.full_name
        for phase, values in _last_metrics(current.metric_entries).items():
            for metric, label, value in named(values):
                yield metrics.Sample(_OVERALL[metric], value, (training, phase, *label))
        for entry in current.clusters[:MAXIMUM_CLUSTERS]:
            if entry.bytes_down is not None:
                yield metrics.Sample(
                    metrics.CLUSTER_BYTES_SENT, float(entry.bytes_down), (training, entry.name)
                )
            if entry.bytes_up is not None:
                yield metrics.Sample(
                    metrics.CLUSTER_BYTES_RECEIVED, float(entry.bytes_up), (training, entry.name)
                )
        if (record := newest(current.namespace, current.name)) is not None:
            yield from _of_round(training, record)


def named(values: Mapping[str, float]) -> list[tuple[str, tuple[str, ...], float]]:
    """Return an app's metrics as `loss`, `accuracy`, or `metric` with a cleaned name.

    The shortest name counts if several mean the same: `loss` before `train_loss`. Of the others, the first
    ones by name have series.
    """
    candidates: dict[str, tuple[str, tuple[str, ...], float]] = {}
    other_metrics: dict[str, float] = {}
    for raw in sorted(values, key=lambda name: (len(name), name)):
        name = _UNUSUAL.sub("_", raw.lower()).strip("_")[:MAXIMUM_NAME_CHARACTERS]
        bare = _WHERE.sub("", name)
        kind = "loss" if bare in _LOSS else "accuracy" if bare in _ACCURACY else ""
        if kind and kind not in candidates:
            candidates[kind] = kind, (), values[raw]
        elif name:
            other_metrics.setdefault(name, values[raw])
    chosen = sorted(other_metrics)[:MAXIMUM_METRICS]
    return [*candidates.values(), *(("metric", (name,), other_metrics[name]) for name in chosen)]


_OVERALL: Final = {
    "loss": metrics.MODEL_LOSS,
    "accuracy": metrics.MODEL_ACCURACY,
    "metric": metrics.MODEL_METRIC,
}
_BY_CLUSTER: Final = {
    "loss": metrics.CLUSTER_MODEL_LOSS,
    "accuracy": metrics.CLUSTER_MODEL_ACCURACY,
    "metric": metrics.CLUSTER_MODEL_METRIC,
}


def _last_metrics(entries: Iterable[training_status.Entry]) -> dict[str, dict[str, float]]:
    """Return the metrics of the last round of each phase."""
    last: dict[str, training_status.Entry] = {}
    for entry in entries:
        if (
            entry["phase"] in app_metrics.PHASES
            and entry["round"] >= last.get(entry["phase"], entry)["round"]
        ):
            last[entry["phase"]] = entry
    return {phase: entry["values"] for phase, entry in last.items()}


def _of_round(training: str, record: round_history.Round) -> Iterator[metrics.Sample]:
    if record.seconds is not None:
        yield metrics.Sample(metrics.ROUND_SECONDS, record.seconds, (training,))
    train = record.phases.get("Train", round_history.Phase())
    counts = [reply.examples for reply in train.clusters.values() if reply.examples is not None]
    if counts:
        yield metrics.Sample(metrics.ROUND_EXAMPLES, float(sum(counts)), (training,))
    for cluster in sorted(train.clusters)[:MAXIMUM_CLUSTERS]:
        for metric, value in _of_reply(train, train.clusters[cluster]):
            if value is not None:
                yield metrics.Sample(metric, float(value), (training, cluster))
    for phase in app_metrics.PHASES:
        clusters = record.phases.get(phase, round_history.Phase()).clusters
        for cluster in sorted(clusters)[:MAXIMUM_CLUSTERS]:
            for kind, label, value in named(clusters[cluster].metrics):
                yield metrics.Sample(_BY_CLUSTER[kind], value, (training, cluster, phase, *label))


def _of_reply(
    train: round_history.Phase, reply: round_history.Reply
) -> Iterator[tuple[metrics.Metric, float | None]]:
    """Return the values of one cluster's update. It waits from its reply until the last cluster's."""
    yield metrics.CLUSTER_EXAMPLES, reply.examples
    yield metrics.CLUSTER_TRAINING_SECONDS, reply.working_seconds
    yield metrics.CLUSTER_DRIFT, reply.drift
    if reply.seconds is not None and train.seconds is not None:
        waiting = train.started_at + train.seconds - reply.started_at - reply.seconds
        yield metrics.CLUSTER_WAITING_SECONDS, max(waiting, 0.0)
