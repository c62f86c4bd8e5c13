"""Turns the journal of a failed training into that of an interrupted one, when a user retries it. Pure.

A replay would repeat the failure: the journal has the errors of the last phase, and that it is over. So this
phase is opened again. Accepted replies stay, because their clients have gone on to their next state.
Unanswered messages keep their ids, because a client may have saved its reply. A message that was answered
with an error gets a new id, because clients answer each id once.

With secure aggregation, a phase has several batches; see `masked_attempts`.
"""

from __future__ import annotations

import itertools
from collections.abc import Collection, Mapping, Sequence

from coordinator.aggregator.journal import entries, masked_attempts, schema
from federation.api.owner_rules import release

Numbered = Sequence[tuple[entries.Any, int]]
Changes = dict[int, entries.Pushed | None]
"""By the number of an entry, what replaces it; None removes it."""


def plan_changes(recorded: Numbered, prefix: str, facts: Mapping[str, str]) -> Changes:
    """Return the changes with which the training continues.

    prefix: for new message ids; no message has it yet.
    """
    phase = _find_last_phase(recorded)
    attempt = masked_attempts.parse(facts.get(schema.ATTEMPT, ""))
    if not phase or _has_gone_on(recorded, phase):
        return _discard_stale_lists(recorded)
    last = phase[max(phase)]
    if attempt.batch_ids[-1:] == (last.batch_id,):
        return _reopen_attempt(recorded, attempt, prefix, facts)
    batch_ids = {pushed.batch_id for pushed in phase.values()}
    if facts.get(schema.UNSENT) in batch_ids:
        return _discard_batches(recorded, batch_ids)
    return _reopen_batches(recorded, phase, prefix)


def list_discarded_ids(recorded: Numbered, changes: Changes) -> list[str]:
    """Return the ids of the messages in the batches that these changes remove."""
    return [
        message.message_id
        for entry, number in recorded
        if isinstance(entry, entries.Pushed) and changes.get(number, entry) is None
        for message in entry.messages
    ]


def repeats_work(recorded: Numbered, changes: Changes, facts: Mapping[str, str]) -> bool:
    """Whether these changes remove a reply after which its client may have gone on to its next state.

    An app that has failed keeps its earlier state, and secure aggregation runs the app only for the updates.
    """
    attempt = masked_attempts.parse(facts.get(schema.ATTEMPT, ""))
    without_app = _find_batches(recorded, (*attempt.batch_ids[:1], *attempt.batch_ids[2:]))
    harmless = {message.message_id for pushed in without_app.values() for message in pushed.messages}
    return any(
        not isinstance(entry.verdict, entries.FailedReply) or entry.verdict.code == release.STOPPED_CODE
        for entry, number in recorded
        if isinstance(entry, entries.Received) and number in changes and entry.message_id not in harmless
    )


def _reopen_attempt(
    recorded: Numbered, attempt: masked_attempts.Attempt, prefix: str, facts: Mapping[str, str]
) -> Changes:
    """Return the changes for a training that has failed in a round with secure aggregation."""
    batches = _find_batches(recorded, attempt.batch_ids)
    number = max(batches)
    last = batches[number]
    retried = masked_attempts.parse(facts.get(schema.RETRIED_ATTEMPT, ""))
    was_retried = retried.batch_ids[:1] == attempt.batch_ids[:1]
    if attempt.step is masked_attempts.Step.UPDATES and last.batch_id == facts.get(schema.UNSENT):
        return _discard_batches(recorded, attempt.batch_ids)
    if masked_attempts.needs_new_secrets(
        attempt, last, [entry for entry, _ in recorded], was_retried=was_retried
    ):
        return _discard_batches(recorded, attempt.batch_ids)
    if attempt.step is masked_attempts.Step.SIGNATURES:
        _invitation, _updates, *signatures = attempt.batch_ids
        return _discard_batches(recorded, signatures)
    # A gate gives the same shares again, but not under an id that the hub has withdrawn.
    renames_unanswered = attempt.step is masked_attempts.Step.SHARES
    return _reopen_batches(recorded, {number: last}, prefix, renames_unanswered=renames_unanswered)


def _find_batches(recorded: Numbered, batch_ids: Collection[str]) -> dict[int, entries.Pushed]:
    return {
        number: entry
        for entry, number in recorded
        if isinstance(entry, entries.Pushed) and entry.batch_id in batch_ids
    }


def _discard_batches(recorded: Numbered, batch_ids: Collection[str]) -> Changes:
    """Remove batches with their replies and results, so that the app sends new ones."""
    batches = _find_batches(recorded, batch_ids)
    message_ids = {message.message_id for pushed in batches.values() for message in pushed.messages}
    removed: Changes = dict.fromkeys(batches)
    for entry, number in recorded:
        is_result = isinstance(entry, entries.Closed) and entry.batch_id in batch_ids
        is_reply = isinstance(entry, entries.Received | entries.Dropped) and entry.message_id in message_ids
        if is_result or is_reply:
            removed[number] = None
    return removed | _discard_stale_lists([pair for pair in recorded if pair[1] not in removed])


def _reopen_batches(
    recorded: Numbered,
    batches: Mapping[int, entries.Pushed],
    prefix: str,
    *,
    renames_unanswered: bool = False,
) -> Changes:
    """Remove the errors and results of those batches that lack an accepted reply."""
    accepted = {
        entry.message_id
        for entry, _ in recorded
        if isinstance(entry, entries.Received) and isinstance(entry.verdict, entries.AcceptedReply)
    }
    changes: Changes = {}
    for number, pushed in batches.items():
        lacking = {message.message_id for message in pushed.messages} - accepted
        if not lacking:
            continue
        used_ids = set(lacking) if renames_unanswered else set()
        for entry, entry_number in recorded:
            if isinstance(entry, entries.Closed) and entry.batch_id == pushed.batch_id:
                changes[entry_number] = None
            elif isinstance(entry, entries.Received) and entry.message_id in lacking:
                changes[entry_number] = None
                used_ids.add(entry.message_id)
        messages = tuple(
            _rename(message, prefix) if message.message_id in used_ids else message
            for message in pushed.messages
        )
        changes[number] = pushed.model_copy(update={"messages": messages})
    return changes


def _find_last_phase(recorded: Numbered) -> dict[int, entries.Pushed]:
    """Return the last batch for which the app waited, by its number. Flower's older API has one batch for
    each client, which its threads send.
    """
    batches = [(number, entry) for entry, number in reversed(recorded) if isinstance(entry, entries.Pushed)]
    if not batches or not batches[0][1].waits:
        return {}
    last = batches[0][1]
    if last.main:
        return dict(batches[:1])
    phase = (last.main, last.waits, last.kind, last.round)
    return dict(
        itertools.takewhile(
            lambda pair: (pair[1].main, pair[1].waits, pair[1].kind, pair[1].round) == phase, batches
        )
    )


def _has_gone_on(recorded: Numbered, phase: Mapping[int, entries.Pushed]) -> bool:
    """Return whether the app has accepted the results of this phase, and made another call."""
    closed = {entry.batch_id: number for entry, number in recorded if isinstance(entry, entries.Closed)}
    if any(pushed.batch_id not in closed for pushed in phase.values()):
        return False
    end = max(closed[pushed.batch_id] for pushed in phase.values())
    later = (entry for entry, number in recorded if number > end)
    return any(
        isinstance(entry, entries.Snapshot | entries.Pulled)
        or (isinstance(entry, entries.NodesGiven) and entry.main)
        for entry in later
    )


def _discard_stale_lists(recorded: Numbered) -> Changes:
    """Remove the lists of nodes after the last other call, so that the app asks who is there now."""
    stale: Changes = {}
    for entry, number in reversed(recorded):
        if isinstance(entry, entries.NodesGiven):
            stale[number] = None
        elif not isinstance(entry, entries.Resumed | entries.Received | entries.Dropped):
            break
    return stale


def _rename(message: entries.SentMessage, prefix: str) -> entries.SentMessage:
    _, number, node = message.message_id.rsplit("-", 2)
    return message.model_copy(update={"message_id": f"{prefix}-{number}-{node}"})
