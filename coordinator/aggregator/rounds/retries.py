"""Decides whether a ClientApp that has failed gets its message again, and when it hangs. Pure.

A strategy expects error replies, and gets them as long as the round can do without that cluster. Only an
error that would end the training is tried again.
"""

from __future__ import annotations

from coordinator.aggregator.rounds import events, records, round_rules
from federation.api import release, training
from federation.system import backoff

FIRST_DELAY_SECONDS, LONGEST_DELAY_SECONDS = 1.0, 60.0
"""As between the restarts of a client."""

LEAST_OVERTIME_SECONDS = 10.0
"""With a short deadline, a busy machine must not look like an app that hangs."""

DEADLINES_OF_A_LATE_REPLY = 10
"""How long an app may work if its late reply still counts."""


def is_due(
    message: records.MessageRecord,
    error: events.Errored,
    node: records.NodeRecord,
    training_round: records.RoundRecord,
    rules: round_rules.RoundRules,
) -> bool:
    """Whether to send an open message again that a node has answered with an error."""
    # A gate names a refusal that lasts, such as a spent budget. It only hides the failures of an app.
    is_refusal = error.code == release.STOPPED_CODE and not error.reason.endswith(release.WITHHELD)
    if is_refusal or not node.has_trained or message.retries >= rules.maximum_retries:
        return False
    batch = message.batch
    if batch.checked:
        recipients, failed, is_tolerant = batch.recipients, {*batch.failed, node.node}, batch.tolerant
    elif batch.is_of_older_api and batch.kind is events.Kind.TRAIN:
        recipients = max(len(training_round.asked), training_round.asked_before)
        failed, is_tolerant = {*training_round.failed, node.node}, False
    else:
        return False
    at_best = round_rules.Tally(recipients, recipients - len(failed), tolerant=is_tolerant)
    return round_rules.check(at_best, batch.rules, rules) is not None


def delay_seconds(retries: int) -> float:
    """Return the time before the next attempt, after this many earlier retries."""
    return backoff.seconds(retries, FIRST_DELAY_SECONDS, LONGEST_DELAY_SECONDS)


def hang_seconds(rules: round_rules.RoundRules) -> float:
    """Return how long an app may work on one message, once a round has ended without it; 0 for no limit."""
    if rules.deadline_seconds is None:
        return 0.0
    deadlines = DEADLINES_OF_A_LATE_REPLY if rules.late_replies is training.LateReplies.NEXT_ROUND else 2
    return max(deadlines * rules.deadline_seconds, rules.deadline_seconds + LEAST_OVERTIME_SECONDS)
