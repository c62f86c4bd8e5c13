"""Finds the clusters whose training replies keep equaling what they were sent, or their last reply. Pure."""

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
    """Counts a cluster's latest training rounds.

    rounds: those in which it returned what it was sent. repeats: those in which it repeated its last reply.
    """

    rounds: int
    last_round: int
    repeats: int = 0


def extend(streaks: Mapping[str, Streak], record: round_history.Round) -> dict[str, Streak]:
    """Return the streaks by cluster after one more round."""
    extended = dict(streaks)
    for cluster, reply in record.phases.get("Train", round_history.Phase()).clusters.items():
        # A reply that was recorded from the journal after a restart has no times, and was not compared.
        was_compared = reply.outcome == round_history.REPORTED and reply.seconds is not None
        streak = streaks.get(cluster, Streak(0, -1))
        is_idle = reply.is_unchanged or reply.is_repeated
        if is_idle and record.round > streak.last_round:  # an app may repeat a round
            rounds = streak.rounds + 1 if reply.is_unchanged else 0
            extended[cluster] = Streak(rounds, record.round, streak.repeats + 1 if reply.is_repeated else 0)
        elif was_compared and not is_idle:
            extended.pop(cluster, None)
    return extended


def describe(streaks: Mapping[str, Streak]) -> list[str]:
    """Return a warning for each kind of streak that a cluster has."""
    unchanged = {name: streak.rounds for name, streak in streaks.items() if streak.rounds >= LEAST_ROUNDS}
    repeated = {
        name: streak.repeats
        for name, streak in streaks.items()
        if streak.repeats >= LEAST_ROUNDS and name not in unchanged
    }
    warnings = []
    if unchanged:
        warnings.append(
            f"Warning: {sentences.listed(sorted(unchanged), 5)} returned the received arrays unchanged in "
            f"the last {_count(unchanged)} rounds of training, so the model learned nothing there. Check "
            "that the ClientApp returns the arrays that it has trained."
        )
    if repeated:
        warnings.append(
            f"Warning: {sentences.listed(sorted(repeated), 5)} sent the same arrays as in the round before "
            f"in the last {_count(repeated)} rounds of training, so the model learned nothing new there. "
            "Unless it has converged, check that the ClientApp trains in every round; a reused trainer may "
            "have used up its epochs."
        )
    return warnings


def _count(lengths: Mapping[str, int]) -> str:
    return f"{min(lengths.values())}{' or more' if len(set(lengths.values())) > 1 else ''}"
