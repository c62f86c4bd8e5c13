"""Decides which changes of the edges' states get a line of plain output. Pure.

Every edge is selected, prepares its client, trains, and completes. Such a step gets one line when all edges
have taken it. An edge gets a line of its own if it has a reason, if it falls back, or if it is slow. From
then on, each of its steps is shown.
"""

from __future__ import annotations

import collections
from collections.abc import Callable, Iterator, Sequence

from federation.api import sentences
from federation.api.statuses import reasons
from federation.api.statuses.reasons import ClusterState
from federation.api.training import ClusterStatus

STARTING = "Starting"
"""The state of a simulated edge that has not connected yet."""

_MOST_NAMED, _EXAMPLES = 16, 3
"""With more edges, the lines count them, and list only the first that have a reason."""

_JOINED_PER_LINE = 250

_STEPS = (STARTING, ClusterState.SELECTED, ClusterState.PREPARING, ClusterState.TRAINING)
_RANKS = {(state, ""): rank for rank, state in enumerate(_STEPS)}
_PREPARING, _TRAINING = _STEPS.index(ClusterState.PREPARING), _STEPS.index(ClusterState.TRAINING)
_WITHOUT_A_METRIC = (ClusterState.TRAINING, reasons.ClusterReason.METRIC_MISSING)

Standing = tuple[str, str]
"""An edge's state and reason."""


class EdgeLines:
    """Remembers what has been said about each edge. is_verbose: every change gets a line."""

    def __init__(self, *, is_verbose: bool) -> None:
        self._is_verbose = is_verbose
        self._standings: dict[str, Standing] = {}
        self._entries = collections.Counter[Standing]()
        self._rough_counts: dict[Standing, int] = {}
        self._singled_out: set[str] = set()
        self._announced_rank = 0

    def describe_changes(
        self, clusters: Sequence[ClusterStatus], message_of: Callable[[ClusterStatus], str], *, is_idle: bool
    ) -> Iterator[str]:
        """Yield the lines for a new status. is_idle: the training is suspended or over."""
        names_by_text: dict[str, list[str]] = {}
        for cluster in clusters:
            before, now = self._standings.get(cluster.name), _read_standing(cluster)
            # A metric that is missing only in evaluations would come and go in each round.
            is_same = now == before or (_RANKS.get(now) == _TRAINING and before == _WITHOUT_A_METRIC)
            if is_same or cluster.state == STARTING:
                continue
            self._standings[cluster.name] = now
            self._entries[now] += 1
            if len(clusters) > _MOST_NAMED and not (now[1] and self._entries[now] <= _EXAMPLES):
                continue
            if self._is_verbose or now[1] or cluster.state in (ClusterState.FAILED, ClusterState.REFUSED):
                yield f"{cluster.name}: {self._single_out(cluster.name, message_of(cluster))}"
            elif is_idle or not self._is_routine(cluster.name, before, now):
                text = self._single_out(cluster.name, message_of(cluster))
                names_by_text.setdefault(text, []).append(cluster.name)
        for text, names in names_by_text.items():
            is_all = len(names) == len(clusters) > 1
            yield f"{f'all {len(names)} edges' if is_all else sentences.listed(names, _MOST_NAMED)}: {text}"
        if len(clusters) > _MOST_NAMED:
            yield from self._count(clusters)
        elif not is_idle and (ranks := self._rank(clusters)):
            yield from self._announce(min(ranks.values()), list(ranks), len(clusters))

    def describe_slow_edges(self, clusters: Sequence[ClusterStatus]) -> Iterator[str]:
        """Yield the step that the others have reached, and a line for each edge that is not training yet."""
        if self._is_verbose or len(clusters) > _MOST_NAMED:
            return
        ranks = self._rank(clusters)
        if training := [name for name, rank in ranks.items() if rank == _TRAINING]:
            yield from self._announce(_TRAINING, training, len(clusters))
        for cluster in clusters:
            is_behind = cluster.state != STARTING and ranks.get(cluster.name, _TRAINING) < _TRAINING
            if is_behind and cluster.name not in self._singled_out:
                yield f"{cluster.name}: {self._single_out(cluster.name, cluster.message or '')}"

    def _is_routine(self, name: str, before: Standing | None, now: Standing) -> bool:
        if now not in _RANKS or name in self._singled_out:
            return False
        if before is None:  # the line for all edges will not count an edge that comes after it
            return self._announced_rank < _TRAINING
        return _RANKS.get(before, len(_STEPS)) < _RANKS[now]

    def _single_out(self, name: str, message: str) -> str:
        """Return an edge's state with its message, and remember to show its next steps."""
        standing = self._standings[name]
        self._singled_out.add(name)
        return ": ".join(part for part in (" ".join(standing).rstrip(), message) if part)

    def _rank(self, clusters: Sequence[ClusterStatus]) -> dict[str, int]:
        """Return how far each edge is that has no reason to wait."""
        standings = {cluster.name: _read_standing(cluster) for cluster in clusters}
        return {name: _RANKS[standing] for name, standing in standings.items() if standing in _RANKS}

    def _announce(self, rank: int, names: Sequence[str], total: int) -> Iterator[str]:
        if self._is_verbose or rank < _PREPARING or rank <= self._announced_rank:
            return
        self._announced_rank = rank
        if self._singled_out.issuperset(names):
            return
        subject = f"all {total} edges" if len(names) == total else f"{len(names)} of {total} edges"
        yield f"{'1 edge' if total == 1 else subject}: {_STEPS[rank]}"

    def _count(self, clusters: Sequence[ClusterStatus]) -> Iterator[str]:
        """Yield the states if another quarter of the edges is training, or twice as many have a reason."""
        counts = collections.Counter(self._standings.get(edge.name, (STARTING, "")) for edge in clusters)
        rough_counts = {
            (state, reason): count.bit_length() if reason else 4 * count // len(clusters)
            for (state, reason), count in counts.items()
            if reason or state in (ClusterState.TRAINING, ClusterState.COMPLETED)
        }
        rough_counts[STARTING, ""] = (len(clusters) - counts[STARTING, ""]) // _JOINED_PER_LINE
        if rough_counts != self._rough_counts:
            self._rough_counts = rough_counts
            parts = (f"{count:,} {' '.join(state).rstrip()}" for state, count in counts.most_common())
            yield f"edges: {', '.join(parts)}"


def _read_standing(cluster: ClusterStatus) -> Standing:
    """Training, Reported and Ready alternate many times a second, so they count as one state."""
    is_training = cluster.state in (ClusterState.REPORTED, ClusterState.READY)
    return ClusterState.TRAINING if is_training else cluster.state, cluster.reason or ""
