"""Finds the rounds in which an owner's data changed during a training, as when a patient withdrew. Pure."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable, Sequence

from federation.api import sentences
from federation.models import cards, round_history

MOST_CHANGES = 1000
"""An edge chooses its revisions, and a card must stay small."""


@dataclasses.dataclass(frozen=True, slots=True)
class Change:
    """From `round` on, the cluster has answered with this revision of its data."""

    cluster: str
    round: int
    revision: int


def extend(changes: tuple[Change, ...], record: round_history.Round) -> tuple[Change, ...]:
    """Return the changes with those that this round is the first to show."""
    for phase in record.phases.values():
        for cluster, reply in phase.clusters.items():
            if not reply.data_revision or len(changes) == MOST_CHANGES:
                continue
            if all(change.revision < reply.data_revision for change in changes if change.cluster == cluster):
                changes = (*changes, Change(cluster, record.round, reply.data_revision))
    return changes


def to_card(changes: Iterable[Change]) -> list[cards.DataChange]:
    return [{"cluster": change.cluster, "round": change.round} for change in changes]


def describe(on_card: Sequence[cards.DataChange]) -> list[str]:
    """Return a sentence about the changes on a card; none without any."""
    if not on_card:
        return []
    places = [f"{change['cluster']} by round {change['round']}" for change in on_card]
    return [f"The data had changed at {sentences.listed(places, 5)}. The model keeps what it learned before."]
