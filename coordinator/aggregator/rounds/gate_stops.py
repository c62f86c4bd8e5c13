"""Says whom to ask about a reply that a gate has stopped. Pure.

The hub knows only what the gate's error says: a public cause, such as a spent allowance, or nothing.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Collection

from coordinator.aggregator.rounds import events, round_rules, sentences
from federation.api.statuses import reasons

_Reason = reasons.TrainingReason


def read_public_cause(error: events.Errored) -> str:
    """Return the gate's sentence with its next step; empty if the cause may depend on the data."""
    return "" if error.is_withheld else error.reason.removeprefix("the gate stopped the reply: ")


def describe(error: events.Errored, training: str) -> str:
    """Return the message of the cluster whose reply was stopped."""
    cause = read_public_cause(error) or (
        f"the app failed or broke the egress policy; the edge's owner sees why with `hanse logs {training}`"
    )
    return f"the gate stopped the reply: {cause}"


def explain(
    violation: round_rules.Violation, failures: Collection[round_rules.Failure], training: str
) -> round_rules.Violation:
    """Give a round that lacks stopped replies the step that leads to their cause, and keeps their edges."""
    stopped = sorted((failure for failure in failures if failure.is_stopped), key=lambda stop: stop.cluster)
    if not stopped or violation.reason is not _Reason.QUORUM_LOST:
        return violation
    hidden = [failure.cluster for failure in stopped if not failure.public_cause]
    if hidden:
        owners = "owner" if len(hidden) == 1 else "owners"
        remedy = (
            f"ask the {owners} of {sentences.names(hidden)} why the gate stopped the reply, which "
            f"`hanse logs {training}` shows at the edge; fix that cause"
        )
    else:
        remedy = f"resolve what the gate of {stopped[0].cluster} reports ({stopped[0].public_cause})"
    reason = _Reason.REPLY_STOPPED if len(stopped) == len(failures) else violation.reason
    return dataclasses.replace(violation, reason=reason, remedy=remedy)
