"""Sums up what each cluster got, and how long it worked and waited. Pure.

All times come from the history of rounds. A client holds its GPUs between messages too, so its time lasts
from its first round to its last one, except while its edge has stopped it.

GPU hours multiply that time by the cards that the cluster's override currently requests, and omit the
client's first start. A client that has only other devices counts as one GPU.
"""

from __future__ import annotations

import collections
import dataclasses
import statistics
from collections.abc import Iterable, Mapping
from typing import Any

from coordinator.models.training_view import Training
from federation.api.fields import client_settings, gpus
from federation.api.statuses.reasons import ClusterState
from federation.models import round_history

STRAGGLER_SHARE = 0.1
"""A cluster is the straggler only if its delays make up this part of the time of all rounds."""

IDLE_SHARE, NOTABLE_IDLE_SECONDS = 0.5, 60.0
"""Stopping idle clients is suggested if a GPU was unused for this part of the time, and for this long."""


@dataclasses.dataclass(frozen=True, slots=True)
class RoundTimes:
    """The times of one round, in seconds.

    unmeasured: the clusters that have not told their working time. The time until their reply stands for it.
    delays: for the last cluster of each phase, how much longer it took than the median.
    """

    seconds: float
    worked: Mapping[str, float]
    unmeasured: frozenset[str]
    delays: Mapping[str, float]
    stopped: Mapping[str, float] = dataclasses.field(default_factory=dict)


@dataclasses.dataclass(slots=True)
class _Total:
    """began_at, ended_at: in seconds of the training's rounds."""

    began_at: float = 0.0
    ended_at: float = 0.0
    worked_seconds: float = 0.0
    delay_seconds: float = 0.0
    stopped_seconds: float = 0.0
    trailing_stopped_seconds: float = 0.0  # in rounds after `ended_at`
    is_measured: bool = True


def measure_round(record: round_history.Round) -> RoundTimes:
    worked, delays = collections.defaultdict[str, float](float), collections.defaultdict[str, float](float)
    unmeasured, ended_at = set(), 0.0
    for phase in record.phases.values():
        durations = {}
        for name, reply in phase.clusters.items():
            durations[name] = (phase.seconds or 0.0) if reply.seconds is None else reply.seconds
            ended_at = max(ended_at, reply.started_at + durations[name])
            if reply.working_seconds is None:
                unmeasured.add(name)
                worked[name] += durations[name]
            else:  # an edge may claim any time
                worked[name] += min(reply.working_seconds, durations[name])
        if durations:
            last = max(durations, key=durations.__getitem__)
            delays[last] += durations[last] - statistics.median_low(durations.values())
    return RoundTimes(
        record.seconds or ended_at, worked, frozenset(unmeasured), delays, record.stopped_seconds
    )


def summarize(training: Training, rounds: Iterable[RoundTimes]) -> dict[str, Any]:
    """Return the usage as JSON. `rounds` counts those for which the history has the clusters' times."""
    totals: dict[str, _Total] = {}
    seconds, count = 0.0, 0
    for times in (times for times in rounds if times.worked):
        for name, worked_seconds in times.worked.items():
            if name not in totals:
                totals[name] = _Total(began_at=seconds)
            totals[name].ended_at = seconds + times.seconds
            totals[name].worked_seconds += worked_seconds
        _add_stops(totals, times)
        for name in times.unmeasured:
            totals[name].is_measured = False
        for name, delay_seconds in times.delays.items():
            totals[name].delay_seconds += delay_seconds
        seconds, count = seconds + times.seconds, count + 1
    straggler = max(totals, key=lambda name: totals[name].delay_seconds, default=None)
    if straggler is not None and totals[straggler].delay_seconds <= STRAGGLER_SHARE * seconds:
        straggler = None
    clusters = _list_clusters(training, totals)
    stops_clients = training.spec.client.stop_after_idle_seconds is not None
    return {
        "rounds": count,
        "seconds": seconds,
        "straggler": straggler,
        "stragglerDelaySeconds": totals[straggler].delay_seconds if straggler else None,
        "clusters": clusters,
        "idleGpuClusters": [row["name"] for row in clusters if not stops_clients and _has_idle_gpus(row)],
    }


def _add_stops(totals: Mapping[str, _Total], times: RoundTimes) -> None:
    """Count a stop in a round without the cluster only once the cluster has worked in a later one."""
    for name in (times.stopped.keys() | times.worked.keys()) & totals.keys():
        total = totals[name]
        total.trailing_stopped_seconds += times.stopped.get(name, 0.0)
        if name in times.worked:
            total.stopped_seconds += total.trailing_stopped_seconds
            total.trailing_stopped_seconds = 0.0


def _has_idle_gpus(row: Mapping[str, Any]) -> bool:
    if not row.get("gpuHours") or not row["isMeasured"]:
        return False
    return bool(row["waitedSeconds"] > max(IDLE_SHARE * row["heldSeconds"], NOTABLE_IDLE_SECONDS))


def _list_clusters(training: Training, totals: Mapping[str, _Total]) -> list[dict[str, Any]]:
    resolver, rows = client_settings.Resolver(training.spec.client), []
    for cluster in training.clusters:
        if cluster.name not in totals and cluster.state in (ClusterState.EXCLUDED, ClusterState.LEFT):
            continue
        settings, total = resolver.read_status(cluster), totals.get(cluster.name)
        row: dict[str, Any] = {
            "name": cluster.name,
            "override": settings.override,
            "processes": settings.processes,
            "gpus": settings.gpus,
            "resources": settings.describe_resources(),
        }
        if total is not None:
            span_seconds = max(total.ended_at - total.began_at, total.worked_seconds)
            held_seconds = max(span_seconds - total.stopped_seconds, total.worked_seconds)
            cards = gpus.count_cards(settings.resources.requests, settings.resources.limits)
            row |= {
                "workedSeconds": total.worked_seconds,
                "waitedSeconds": span_seconds - total.worked_seconds,
                "heldSeconds": held_seconds,
                "isMeasured": total.is_measured,
                "gpuHours": cards * held_seconds / 3600,
            }
        rows.append(row)
    return rows
