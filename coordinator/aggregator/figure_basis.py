"""Finds out on which clusters' replies the pooled figures of a round rest. Pure.

That gives their coverage. If the clusters differ from those of the first figure, it also gives each loss on
the same clusters, because a pooled loss rises whenever a noisier site reports it.
"""

from __future__ import annotations

import collections
import dataclasses
import math
from collections.abc import Collection, Mapping
from typing import Any

from coordinator.aggregator.recording import round_metrics
from coordinator.models import divergence
from federation.models import figure_coverage


@dataclasses.dataclass(frozen=True)
class _Reply:
    """measured: the metrics to which it contributes. losses: the values of those that are losses."""

    weight: float
    measured: Collection[str]
    losses: Mapping[str, float]


@dataclasses.dataclass
class _Phase:
    """The replies of a phase in its latest round, and how its losses began.

    first_nodes: the nodes of the phase's first figures, by loss. The empty name stands for all replies.
    first_losses: by loss and node, the round and the value of its first finite report.
    """

    round: int = -1
    replies: dict[int, _Reply] = dataclasses.field(default_factory=dict)
    first_round: int = -1
    first_nodes: dict[str, set[int]] = dataclasses.field(default_factory=dict)
    first_losses: dict[tuple[str, int], tuple[int, float]] = dataclasses.field(default_factory=dict)


class FigureBasis:
    """Takes the replies of a phase, and then assesses its figures."""

    def __init__(self) -> None:
        self._phases = collections.defaultdict[str, _Phase](_Phase)
        self.on_same_clusters: dict[tuple[int, str], dict[str, divergence.Course]] = {}
        """By round and phase, unless its clusters are those of the phase's first round."""

    def begin(self, number: int, name: str, *, replaces: bool) -> None:
        """Replies of this round and phase follow. replaces: the next figures rest on them alone."""
        phase = self._phases[name]
        if replaces or phase.round != number:
            phase.round, phase.replies = number, {}

    def note_reply(self, name: str, node: int, values: Mapping[str, object], *, is_filtered: bool) -> None:
        """Take a reply's values. is_filtered: by a gate, which replaces a withheld loss with NaN."""
        weight = round_metrics.weigh(values)
        numbers = {key: value for key, value in values.items() if isinstance(value, int | float)}
        measured = {
            key: value
            for key, value in numbers.items()
            if round_metrics.counts(key, value, has_rows=not is_filtered)
        }
        losses = {key: value for key, value in measured.items() if weight and divergence.is_loss(key)}
        self._phases[name].replies[node] = _Reply(weight, measured.keys(), losses)

    def retract_reply(self, name: str, node: int) -> None:
        self._phases[name].replies.pop(node, None)

    def pool_loss(self, number: int, name: str, loss: str) -> float:
        """Return the weighted mean of a loss over the replies that have it; NaN if there are none."""
        phase = self._phases[name]
        replies = [reply for _, reply in sorted(phase.replies.items()) if loss in reply.losses]
        if phase.round != number or not replies:
            return math.nan
        total = sum(reply.weight * reply.losses[loss] for reply in replies)
        return total / sum(reply.weight for reply in replies)

    def list_undefined_losses(self, name: str) -> dict[int, str]:
        """Return for each node a loss that is NaN or infinite in the phase's latest round."""
        replies = self._phases[name].replies.items()
        return {
            node: loss
            for node, reply in replies
            for loss, value in reply.losses.items()
            if not math.isfinite(value)
        }

    def assess(
        self, number: int, name: str, metrics: Collection[str], *, members: int, has_late_members: bool
    ) -> figure_coverage.Coverage:
        """Return the coverage of these pooled metrics, and note their losses."""
        phase = self._phases[name]
        if phase.round != number or not phase.replies:
            return figure_coverage.FULL
        self._compare_losses(name, phase)
        # A site without rows has nothing to add, so no figure lacks it.
        with_rows = [reply for reply in phase.replies.values() if reply.weight]
        counts = collections.Counter(metric for reply in with_rows for metric in reply.measured)
        replied = len(phase.replies)
        by_metric = {
            metric: replied - len(with_rows) + counts[metric]
            for metric in sorted(metrics)
            if 0 < counts[metric] < len(with_rows)
        }
        if replied >= members and not by_metric and not has_late_members:
            return figure_coverage.FULL
        return figure_coverage.Coverage(max(members, replied), replied, by_metric)

    def _compare_losses(self, name: str, phase: _Phase) -> None:
        nodes = {"": set(phase.replies)}
        for node, reply in phase.replies.items():
            for loss, value in reply.losses.items():
                nodes.setdefault(loss, set())
                if math.isfinite(value):  # one site's NaN must not hide the growth at the others
                    nodes[loss].add(node)
                    phase.first_losses.setdefault((loss, node), (phase.round, value))
        if phase.first_round in (-1, phase.round):
            phase.first_round, phase.first_nodes = phase.round, nodes
        if nodes == phase.first_nodes and not self.list_undefined_losses(name):
            self.on_same_clusters.pop((phase.round, name), None)
            return
        courses = {loss: _compare(phase, loss, nodes[loss]) for loss in nodes if loss}
        self.on_same_clusters[phase.round, name] = {
            loss: course for loss, course in courses.items() if course is not None
        }

    def export_state(self) -> dict[str, Any]:
        phases = {
            name: [
                phase.first_round,
                {loss: sorted(nodes) for loss, nodes in phase.first_nodes.items()},
                [[*key, *first] for key, first in phase.first_losses.items()],
            ]
            for name, phase in self._phases.items()
        }
        compared = [
            [*key, {loss: list(course) for loss, course in courses.items()}]
            for key, courses in self.on_same_clusters.items()
        ]
        return {"phases": phases, "compared": compared}

    def restore(self, saved: Mapping[str, Any]) -> None:
        for name, (first_round, first_nodes, first_losses) in saved.get("phases", {}).items():
            self._phases[name] = _Phase(
                first_round=first_round,
                first_nodes={loss: set(nodes) for loss, nodes in first_nodes.items()},
                first_losses={(loss, node): (number, value) for loss, node, number, value in first_losses},
            )
        for number, name, courses in saved.get("compared", ()):
            self.on_same_clusters[number, name] = {
                loss: divergence.Course(*fields) for loss, fields in courses.items()
            }


def _compare(phase: _Phase, loss: str, nodes: Collection[int]) -> divergence.Course | None:
    """Pool the first and the latest values of the nodes that have also reported in an earlier round."""
    earlier = {
        node: first
        for node in sorted(nodes)
        if (first := phase.first_losses.get((loss, node))) is not None and first[0] < phase.round
    }
    if not earlier:
        return None
    total = sum(phase.replies[node].weight for node in earlier)
    shares = {node: phase.replies[node].weight / total for node in earlier}
    return divergence.Course(
        first_round=min(number for number, _ in earlier.values()),
        first=sum(shares[node] * value for node, (_, value) in earlier.items()),
        last=sum(shares[node] * phase.replies[node].losses[loss] for node in earlier),
    )
