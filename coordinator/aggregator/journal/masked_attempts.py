"""Decides how a retry continues a round with secure aggregation. Pure.

An *attempt* is the batches that share one set of secrets: invitation, updates, signatures and shares. A gate
masks only one update with these secrets, and only under the rule that it had at the invitation. So asking it
again does not always help. Then the retry discards the attempt, and the round begins with new secrets.

That is safe until the hub asks for shares, because it cannot unmask the discarded updates. Afterwards it
could subtract the sums of two attempts, so such an attempt is never discarded.

A new attempt costs each member a reply of its approval and its privacy budget. So the first retry continues
the old attempt if that can succeed.
"""

from __future__ import annotations

import enum
from collections.abc import Sequence

import pydantic

from coordinator.aggregator.journal import entries


class Step(enum.StrEnum):
    KEYS = "Keys"
    UPDATES = "Updates"
    SIGNATURES = "Signatures"
    SHARES = "Shares"


class Attempt(pydantic.BaseModel):
    """The batches of an attempt until now, and the step of the last one."""

    batch_ids: tuple[str, ...] = ()
    step: Step = Step.KEYS


def parse(fact: str) -> Attempt:
    """Read a fact. It has no checksum, so an unreadable one counts as an attempt without batches."""
    try:
        return Attempt.model_validate_json(fact)
    except pydantic.ValidationError:
        return Attempt()


def needs_new_secrets(
    attempt: Attempt, last: entries.Pushed, recorded: Sequence[entries.Any], *, was_retried: bool
) -> bool:
    """Return whether to discard the attempt in which a training has failed.

    last: its last batch. was_retried: an earlier retry has continued it.
    """
    match attempt.step:
        case Step.KEYS:
            return True
        case Step.UPDATES:
            return _may_have_used_masks(last, recorded, was_retried=was_retried)
        case Step.SIGNATURES:
            return was_retried
        case Step.SHARES:
            return False


def _may_have_used_masks(
    updates: entries.Pushed, recorded: Sequence[entries.Any], *, was_retried: bool
) -> bool:
    """Return whether a gate whose update is missing may be unable to mask another one."""
    message_ids = {message.message_id for message in updates.messages}
    for entry in recorded:
        if isinstance(entry, entries.Closed) and entry.batch_id == updates.batch_id:
            return True  # the gates have deleted their unsent updates
        if not isinstance(entry, entries.Received) or entry.message_id not in message_ids:
            continue
        if isinstance(entry.verdict, entries.RefusedReply):
            return True
        # A gate withholds the cause if the app has failed. Usually it has then masked nothing.
        if isinstance(entry.verdict, entries.FailedReply) and (was_retried or not entry.verdict.is_withheld):
            return True
    return False
