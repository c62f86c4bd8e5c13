"""Lists what an owner's egress policy takes away from a training. Pure.

`hanse handout`, `hanse policy test` and the agent all ask `find`. The agent sends the words to the hub, whose
status shows them before round 1. A loss is the owner's choice, so the training runs all the same.
"""

from __future__ import annotations

import dataclasses
import enum
from collections.abc import Collection, Iterable

from federation.api import sentences
from federation.api.owner_rules import release as api
from federation.api.owner_rules import statements
from federation.wire.messages import assignments

_SHOWN_METRICS = 5


class Loss(enum.StrEnum):
    """What a training asks for, and does not get."""

    BEST_ROUND = "BestRound"
    KEPT_METRIC = "KeptMetric"
    ROUND_TIME = "RoundTime"
    LATE_REPLIES = "LateReplies"
    ROUNDS = "Rounds"
    METRICS = "Metrics"
    LAST_ROUND = "LastRound"
    EARLY_METRICS = "EarlyMetrics"
    INTEGERS = "Integers"
    METRIC_RECORD = "MetricRecord"
    EXACT_UPDATES = "ExactUpdates"
    OTHER_APP = "OtherApp"


@dataclasses.dataclass(frozen=True, slots=True)
class Needs:
    """What a training asks of each edge. Zero and empty values ask for nothing.

    kept_metric: spec.model.keep.metric.
    statement: spec.statement, if it describes the training's app. has_outdated_statement: if it does not.
    """

    kept_metric: str = ""
    round_seconds: int = 0
    rounds: int = 0
    statement: statements.Statement | None = None
    has_outdated_statement: bool = False


def read_needs(assignment: assignments.Assignment) -> Needs:
    statement = assignment.current_statement if assignment.trains else None
    is_outdated = statement is None and bool(assignment.statement) and assignment.trains
    return Needs(assignment.kept_metric, assignment.round_seconds, assignment.rounds, statement, is_outdated)


def list_withheld_metrics(needs: Needs, release: api.Release | None) -> tuple[str, ...]:
    """Return the metrics of the statement that never leave. release: the owner's own."""
    if release is None or needs.statement is None:
        return ()
    return tuple(sorted({*needs.statement.metric_names} - {*release.app_metrics}))


def find(needs: Needs, release: api.Release | None, *, has_all_metrics: bool = False) -> tuple[Loss, ...]:
    """Return the losses under the terms that a gate enforces.

    release: None if the gate does not filter.
    has_all_metrics: `release.metricNames` does not apply, as with secure aggregation under a rule without
        `release`.
    """
    if release is None:
        return ()
    kept, is_each_round = needs.kept_metric, release.metrics is api.MetricRounds.EACH_ROUND
    listed, statement = {*release.app_metrics}, needs.statement
    is_kept_unlisted = not has_all_metrics and kept not in listed
    waits = release.metrics is api.MetricRounds.LAST_ROUND
    applies: dict[Loss, object] = {
        Loss.BEST_ROUND: kept and not is_each_round and kept not in release.early_metrics,
        Loss.KEPT_METRIC: kept and is_kept_unlisted and (is_each_round or waits),
        Loss.ROUND_TIME: release.reply_deadline_seconds < needs.round_seconds,
        Loss.LATE_REPLIES: 0 < needs.round_seconds <= release.reply_interval_seconds,
        Loss.ROUNDS: release.maximum_replies < needs.rounds,  # an app that never evaluates needs no more
        Loss.OTHER_APP: needs.has_outdated_statement and not has_all_metrics,
    }
    if statement is not None:
        leaving = (
            {*statement.metric_names} if has_all_metrics else listed.intersection(statement.metric_names)
        )
        postponed = leaving - {*statement.last_round_metrics, *release.early_metrics}
        applies |= {
            Loss.METRICS: len(leaving) < len(statement.metric_names),
            Loss.LAST_ROUND: leaving and waits and not needs.rounds,
            Loss.EARLY_METRICS: waits and postponed,
            Loss.INTEGERS: leaving.intersection(statement.integer_metrics)
            - {*(release.integer_metrics or ())},
            Loss.METRIC_RECORD: statement.metric_record != release.metric_record,
            Loss.EXACT_UPDATES: statement.arrays and (release.integer_norm or release.round_to),
        }
    return tuple(loss for loss, does_apply in applies.items() if does_apply)


def describe(losses: Iterable[str], needs: Needs, withheld_metrics: Collection[str] = ()) -> list[str]:
    """Return a clause with the field of the rule and that of the training, for each loss that is known."""
    metric = f'"{sentences.bounded(needs.kept_metric, 60)}"'
    quoted = [f'"{sentences.bounded(name, 60)}"' for name in sorted(withheld_metrics)]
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
            f"the hub does not get the metrics {sentences.listed(quoted, _SHOWN_METRICS)}, because "
            "release.metrics, release.metricNames or a private dataset's spec.privacy.metrics withholds them"
        ),
        Loss.LAST_ROUND: (
            "release.metrics withholds metrics until the last round, and the training does not state one; "
            "set num-server-rounds in spec.app.runConfig"
        ),
        Loss.EARLY_METRICS: (
            "release.metrics withholds metrics until the last round; if the ServerApp reads them earlier, "
            "the owner must set it to EachRound"
        ),
        Loss.INTEGERS: (
            "integer metrics arrive as floats; if the ServerApp needs integers, the owner must list those of "
            "spec.statement.integerMetrics in release.integerMetrics"
        ),
        Loss.METRIC_RECORD: (
            "release.metricRecord renames the record of the metrics; if the ServerApp looks it up by name, "
            "the owner must set it to spec.statement.metricRecord"
        ),
        Loss.EXACT_UPDATES: (
            "release.clipNorm, release.integerClipNorm or release.roundTo limits the updates, so the model "
            "may differ from the simulation's"
        ),
        Loss.OTHER_APP: (
            "the edge cannot tell whether release.arrays, release.metricNames and the limits cover this app, "
            "because spec.statement describes another version; simulate it, and write the handout again"
        ),
    }
    words = set(losses)
    return [clause for loss, clause in clauses.items() if loss in words]
