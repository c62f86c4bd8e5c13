"""The rule of a training without dropouts: every member answers every message. Pure.

A node becomes a member when the app first sees it in its list. It stays one, however long it is away, until
the hub's roster omits it. So the app samples as in an undisturbed run, and a missing reply ends the training
before the app can compute a model without it. The hub pauses a training before it comes to that, if it can.

An app that runs FedBuff has chosen to go on with the replies that have arrived, so it has no members.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Collection

from coordinator.aggregator.rounds import events, records, refusal_remedies, round_rules, sentences
from federation.api.owner_rules import release
from federation.api.statuses import reasons

_REMEDIES = {
    reasons.TrainingReason.CLIENT_APP_FAILED: "correct the ClientApp",
    reasons.TrainingReason.APP_TIMEOUT_EXCEEDED: sentences.RAISE_TIMEOUT,
    reasons.TrainingReason.DEADLINE_EXCEEDED: "raise spec.round.deadlineSeconds",
    reasons.TrainingReason.QUORUM_LOST: "check these clusters",
}


@dataclasses.dataclass
class Evaluation:
    """The evaluation of one round, which Flower's older API sends as one batch for each node.

    A gate also hides that an app has no evaluation. So a stopped reply is missing only once another node has
    answered, and until then it waits in `stopped`.
    """

    round: int
    is_answered: bool = False
    stopped: list[tuple[records.MessageRecord, events.Errored]] = dataclasses.field(default_factory=list)


def is_excused(batch: records.BatchRecord, error: events.Errored, *, may_be_too_small: bool) -> bool:
    """Whether an error counts as an answer, because an undisturbed run may get it too.

    The round of secure aggregation judges the errors of its steps itself, with `RepliesCollected`.
    """
    is_withheld = is_stopped_evaluation(batch, error) and may_be_too_small
    return (
        batch.is_for_gates or is_withheld or (batch.kind is events.Kind.EVALUATE and error.lacks_evaluation)
    )


def is_stopped_evaluation(batch: records.BatchRecord, error: events.Errored) -> bool:
    return batch.kind is events.Kind.EVALUATE and error.code == release.STOPPED_CODE


def is_refused_by_all(batch: records.BatchRecord) -> bool:
    """Whether every gate has stopped a query. Then no result is partial, and the app explains it."""
    stopped = [failure for failure in batch.failed.values() if failure.why == sentences.REPLY_STOPPED]
    return batch.kind is events.Kind.QUERY and len(stopped) == batch.recipients


def describe_missing(missing: Collection[round_rules.Failure]) -> round_rules.Violation:
    """Return why a training ends without the replies of these members."""
    causes = {failure.cause for failure in missing}
    reason = next(cause for cause in _REMEDIES if cause in causes)
    facts = sentences.members_missing(sorted((failure.cluster, failure.why) for failure in missing))
    if remedy := refusal_remedies.choose([failure.violation for failure in missing if failure.violation]):
        return round_rules.Violation(reason, facts, remedy)
    return round_rules.Violation(reason, facts, _REMEDIES[reason])
