"""Decides whether a ClientApp that has failed gets its message again, and when it hangs. Pure.

A strategy expects error replies, and gets them as long as the round can do without that cluster. Only an
error that would end the training is tried again.

The order of arrival must not matter. So all errors of one attempt share one decision: if the round cannot do
without these clusters together, each gets its message again, also one whose error came first.
"""

from __future__ import annotations

from coordinator.aggregator.rounds import events, records, round_rules
from federation.api import training
from federation.api.owner_rules import release
from federation.api.statuses import failures
from federation.system import backoff

FIRST_DELAY_SECONDS, LONGEST_DELAY_SECONDS = 1.0, 60.0
"""As between the restarts of a client."""

LEAST_OVERTIME_SECONDS = 10.0
"""With a short deadline, a busy machine must not look like an app that hangs."""

DEADLINES_OF_A_LATE_REPLY = 10
"""How long an app may work if its late reply still counts."""

THREADS_SECONDS = 1.0
"""How long the threads of Flower's older API may take to send the next message of a round."""


def may_help(
    message: records.MessageRecord,
    error: events.Errored,
    node: records.NodeRecord,
    rules: round_rules.RoundRules,
    *,
    is_needed: bool = False,
) -> bool:
    """Whether an error may be transient, and its message may have another attempt.

    is_needed: it is a member's, so the training fails without a reply.
    """
    # A gate names a refusal that lasts, such as a spent budget. It only hides the failures of an app.
    is_refusal = error.code == release.STOPPED_CODE and not error.is_withheld
    is_refusal |= error.code == failures.UNDECLARED_RECORD_CODE
    batch = message.batch
    has_quorum = is_needed or batch.checked or (batch.is_of_older_api and batch.kind is events.Kind.TRAIN)
    # An app that has never worked probably fails again.
    has_worked = node.has_trained or (is_needed and (batch.round > 1 or batch.kind is events.Kind.EVALUATE))
    return has_quorum and not is_refusal and has_worked and message.retries < rules.maximum_retries


def is_due(
    message: records.MessageRecord, training_round: records.RoundRecord, rules: round_rules.RoundRules
) -> bool:
    """Whether the round cannot do without all clusters that have failed in this message's attempt."""
    batch = message.batch
    failed = {message.node, *(batch.failed if batch.checked else training_round.failed)}
    for sibling in training_round.errored.values():
        if sibling.retries > message.retries and (sibling.batch is batch or not batch.checked):
            failed.add(sibling.node)
    return not _meets_rules(
        batch, training_round, rules, _count_recipients(batch, training_round) - len(failed)
    )


def awaits_others(
    batch: records.BatchRecord, training_round: records.RoundRecord, rules: round_rules.RoundRules, now: float
) -> bool:
    """Whether the older API must not get a batch's error yet, because other clusters may still fail.

    Each of its messages is a batch, and an error that a thread has got cannot be taken back.
    """
    if batch.checked or batch.is_overdue or not any(message.app_error for message in batch.messages):
        return False
    retried = {message.node for message in training_round.errored.values() if message.retries}
    if _meets_rules(batch, training_round, rules, len(training_round.reported - retried)):
        return False
    if training_round.asked - training_round.reported - training_round.failed.keys():
        return True
    may_ask_more = len(training_round.asked) < training_round.asked_before
    return may_ask_more and now < training_round.active_at + THREADS_SECONDS


def _count_recipients(batch: records.BatchRecord, training_round: records.RoundRecord) -> int:
    return batch.recipients if batch.checked else max(len(training_round.asked), training_round.asked_before)


def _meets_rules(
    batch: records.BatchRecord,
    training_round: records.RoundRecord,
    rules: round_rules.RoundRules,
    reported: int,
) -> bool:
    recipients = _count_recipients(batch, training_round)
    tally = round_rules.Tally(recipients, reported, tolerant=batch.checked and batch.tolerant)
    return round_rules.check(tally, batch.rules, rules) is None


def delay_seconds(retries: int) -> float:
    """Return the time before the next attempt, after this many earlier retries."""
    return backoff.seconds(retries, FIRST_DELAY_SECONDS, LONGEST_DELAY_SECONDS)


def hang_seconds(rules: round_rules.RoundRules) -> float:
    """Return how long an app may work on one message, once a round has ended without it; 0 for no limit."""
    if rules.deadline_seconds is None:
        return 0.0
    deadlines = DEADLINES_OF_A_LATE_REPLY if rules.late_replies is training.LateReplies.NEXT_ROUND else 2
    return max(deadlines * rules.deadline_seconds, rules.deadline_seconds + LEAST_OVERTIME_SECONDS)
