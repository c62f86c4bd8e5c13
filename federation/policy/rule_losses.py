"""Lists what an owner's egress policy takes away from a training. Pure.

`hanse handout`, `hanse policy test` and the agent all ask `find`. The agent sends the words to the hub, whose
status shows them before round 1. No edge refuses a training for a loss.
"""

from __future__ import annotations

import dataclasses
import enum
from collections.abc import Iterable

from federation.api import sentences
from federation.api.owner_rules import release as api
from federation.wire.messages import assignments


class Loss(enum.StrEnum):
    """What a training asks for, and does not get."""

    BEST_ROUND = "BestRound"
    KEPT_METRIC = "KeptMetric"
    ROUND_TIME = "RoundTime"
    LATE_REPLIES = "LateReplies"
    ROUNDS = "Rounds"
    METRICS = "Metrics"
    LAST_ROUND = "LastRound"


@dataclasses.dataclass(frozen=True, slots=True)
class Needs:
    """What a training asks of each edge. Zero and empty values ask for nothing.

    kept_metric: spec.model.keep.metric.
    metrics: those that the app has reported in a simulation. Only `hanse handout` knows them.
    """

    kept_metric: str = ""
    round_seconds: int = 0
    rounds: int = 0
    metrics: frozenset[str] = frozenset()


def read_needs(assignment: assignments.Assignment) -> Needs:
    return Needs(assignment.kept_metric, assignment.round_seconds, assignment.rounds)


def find(needs: Needs, release: api.Release | None, *, has_all_metrics: bool = False) -> tuple[Loss, ...]:
    """Return the losses under the terms that a gate enforces.

    release: None if the gate does not filter.
    has_all_metrics: `release.metricNames` does not apply, as with secure aggregation under a rule without
        `release`.
    """
    if release is None:
        return ()
    kept, is_each_round = needs.kept_metric, release.metrics is api.MetricRounds.EACH_ROUND
    unlisted = set() if has_all_metrics else {kept, *needs.metrics} - {*release.app_metrics}
    waits = release.metrics is api.MetricRounds.LAST_ROUND
    applies = {
        Loss.BEST_ROUND: kept and not is_each_round and kept not in release.early_metrics,
        Loss.KEPT_METRIC: kept and kept in unlisted and (is_each_round or waits),
        Loss.ROUND_TIME: release.reply_deadline_seconds < needs.round_seconds,
        Loss.LATE_REPLIES: 0 < needs.round_seconds <= release.reply_interval_seconds,
        Loss.ROUNDS: release.maximum_replies < needs.rounds,  # an app that never evaluates needs no more
        Loss.METRICS: needs.metrics & unlisted,
        Loss.LAST_ROUND: needs.metrics and waits and not needs.rounds,
    }
    return tuple(loss for loss, does_apply in applies.items() if does_apply)


def describe(losses: Iterable[str], needs: Needs) -> list[str]:
    """Return a clause with the field of the rule and that of the training, for each loss that is known."""
    metric = f'"{sentences.bounded(needs.kept_metric, 60)}"'
    clauses: dict[str, str] = {
        Loss.BEST_ROUND: (
            f"release.metrics withholds {metric} before the last round, so spec.model.keep cannot compare "
            "the rounds by it; unless the dataset is private, its owner can list it in "
            "release.eachRoundMetrics"
        ),
        Loss.KEPT_METRIC: (
            f"release.metricNames omits {metric}, by which spec.model.keep compares the rounds; unless the "
            "ServerApp computes it, the owner must add it"
        ),
        Loss.ROUND_TIME: (
            "release.replyDeadlineSeconds stops the app before the "
            f"{needs.round_seconds:,} s of spec.round.deadlineSeconds; if a reply needs that long, the owner "
            "must raise it"
        ),
        Loss.LATE_REPLIES: (
            f"release.replyIntervalSeconds delays each reply beyond the {needs.round_seconds:,} s of "
            "spec.round.deadlineSeconds; raise that deadline"
        ),
        Loss.ROUNDS: (
            f"release.maximumReplies allows fewer replies than the {needs.rounds:,} rounds of "
            "num-server-rounds or spec.strategy.rounds; lower the rounds, or ask the owner to raise it"
        ),
        Loss.METRICS: (
            "some of the app's metrics stay at the edge, because release.metricNames or a private dataset's "
            "spec.privacy.metrics omits them"
        ),
        Loss.LAST_ROUND: (
            "release.metrics withholds metrics until the last round, and the training does not state one; "
            "set num-server-rounds in spec.app.runConfig"
        ),
    }
    words = set(losses)
    return [clause for loss, clause in clauses.items() if loss in words]
