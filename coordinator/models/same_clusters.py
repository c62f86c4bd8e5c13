"""Compares evaluations on the same clusters. Pure.

An average rises when the weakest cluster leaves, although the model is no better. So evaluations by different
clusters are compared on those that took part in all of them, weighted by examples.

A round is compared only with the best one, on the clusters of both. Ranking all rounds again when a cluster
leaves would need every model.
"""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Mapping, Sequence

from federation.models import round_history


@dataclasses.dataclass(frozen=True)
class Shared:
    """The clusters that have a metric in all evaluations, and its average over them in each evaluation."""

    clusters: list[str]
    values: list[float]


def weight(reply: round_history.Reply) -> int:
    """Return a reply's weight in an average: its examples, 1 if it names none, 0 if it did not count."""
    if reply.outcome != round_history.REPORTED:
        return 0
    return 1 if reply.examples is None else max(reply.examples, 0)


def differ(evaluations: Sequence[round_history.Phase], metric: str) -> bool:
    """Whether different clusters have measured a metric. Evaluations without clusters are skipped."""
    groups = {_reporting(phase, metric) or _counted(phase) for phase in evaluations}
    return len(groups - {frozenset()}) > 1


def shared(evaluations: Sequence[round_history.Phase], metric: str) -> Shared | None:
    """Return None if no cluster has the metric in all evaluations, as when only the strategy computes it."""
    clusters = sorted(frozenset.intersection(*(_reporting(phase, metric) for phase in evaluations)))
    if not clusters:
        return None
    replies = ([phase.clusters[name] for name in clusters] for phase in evaluations)
    return Shared(clusters, [_average(group, metric) for group in replies])


def _average(replies: Sequence[round_history.Reply], metric: str) -> float:
    return sum(weight(reply) * reply.metrics[metric] for reply in replies) / sum(map(weight, replies))


def _counted(phase: round_history.Phase) -> frozenset[str]:
    return frozenset(name for name, reply in phase.clusters.items() if weight(reply))


def _reporting(phase: round_history.Phase, metric: str) -> frozenset[str]:
    return frozenset(
        name for name in _counted(phase) if math.isfinite(phase.clusters[name].metrics.get(metric, math.nan))
    )


def have_other_rows(partitions: Sequence[Mapping[str, object] | None]) -> bool:
    """Return whether simulations have divided their data differently, so that equal names mean nothing.

    partitions: the recipe of each; None if it is unknown.
    """
    recipes = [partition for partition in partitions if partition]
    return any(recipe != recipes[0] for recipe in recipes)
