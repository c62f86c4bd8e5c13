"""The rule of a training without dropouts: every member answers every message. Pure.

A node becomes a member when the app first sees it in its list. It stays one, however long it is away, until
the hub's roster omits it. So the app samples as in an undisturbed run, and a missing reply ends the training
before the app can compute a model without it. The hub pauses a training before it comes to that, if it can.

An app that runs FedBuff has chosen to go on with the replies that have arrived, so it has no members.
"""

from __future__ import annotations

from collections.abc import Collection

from coordinator.aggregator.rounds import events, records, refusal_remedies, round_rules, sentences
from federation.api.owner_rules import release
from federation.api.statuses import reasons

_REMEDIES = {
    reasons.TrainingReason.CLIENT_APP_FAILED: "correct the ClientApp",
    reasons.TrainingReason.DEADLINE_EXCEEDED: "raise spec.round.deadlineSeconds",
    reasons.TrainingReason.QUORUM_LOST: "check these clusters",
}


def is_excused(batch: records.BatchRecord, error: events.Errored) -> bool:
    """Whether an error counts as an answer, because no undisturbed run would get another one.

    The round of secure aggregation judges the errors of its steps itself, with `RepliesCollected`.
    """
    is_withheld = error.code == release.STOPPED_CODE
    has_no_evaluation = is_withheld or error.lacks_evaluation
    return batch.is_for_gates or (batch.kind is events.Kind.EVALUATE and has_no_evaluation)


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
    return round_rules.Violation(reason, facts, f"{_REMEDIES[reason]}, or {sentences.ALLOW_DROPOUTS}")
