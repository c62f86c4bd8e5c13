"""Finds the clusters whose training replies keep equaling the arrays that they were sent. Pure."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from typing import Final

from federation.api import sentences
from federation.models import round_history

LEAST_ROUNDS: Final = 2
"""One such reply may be a round in which an app only prepares."""


@dataclasses.dataclass(frozen=True, slots=True)
class Streak:
    """A cluster's latest training rounds, in all of which it returned what it was sent."""

    rounds: int
    last_round: int


def extend(streaks: Mapping[str, Streak], record: round_history.Round) -> dict[str, Streak]:
    """Return the streaks by cluster after one more round."""
    extended = dict(streaks)
    for cluster, reply in record.phases.get("Train", round_history.Phase()).clusters.items():
        # A reply that was recorded from the journal after a restart has no times, and was not compared.
        was_compared = reply.outcome == round_history.REPORTED and reply.seconds is not None
        streak = streaks.get(cluster, Streak(0, -1))
        if reply.is_unchanged and record.round > streak.last_round:  # an app may repeat a round
            extended[cluster] = Streak(streak.rounds + 1, record.round)
        elif was_compared and not reply.is_unchanged:
            extended.pop(cluster, None)
    return extended


def describe(streaks: Mapping[str, Streak]) -> list[str]:
    """Return a warning about the clusters with a streak; none if there is no such cluster."""
    lengths = {name: streak.rounds for name, streak in streaks.items() if streak.rounds >= LEAST_ROUNDS}
    if not lengths:
        return []
    rounds = f"{min(lengths.values())}{' or more' if len(set(lengths.values())) > 1 else ''}"
    return [
        f"Warning: {sentences.listed(sorted(lengths), 5)} returned the received arrays unchanged in the last "
        f"{rounds} rounds of training, so the model learned nothing there. Check that the ClientApp returns "
        "the arrays that it has trained."
    ]
