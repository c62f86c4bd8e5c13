"""Turns the journal of a failed training into that of an interrupted one, when a user retries it. Pure.

A replay would repeat the failure: the journal has the errors of the last phase, and that it is over. So this
phase is opened again. Accepted replies stay, because their clients have gone on to their next state.
Unanswered messages keep their ids, because a client may have saved its reply. A message that was answered
with an error gets a new id, because clients answer each id once.
"""

from __future__ import annotations

import itertools
from collections.abc import Collection, Mapping, Sequence

from coordinator.aggregator.journal import entries

Numbered = Sequence[tuple[entries.Any, int]]
Changes = dict[int, entries.Pushed | None]
"""By the number of an entry, what replaces it; None removes it."""


def changes(recorded: Numbered, prefix: str, unsent_batch: str) -> Changes:
    """Return the changes with which the training continues.

    prefix: for new message ids; no message has it yet.
    unsent_batch: a batch that had too few clusters, so that the training failed before it sent a message.
    """
    phase = _last_phase(recorded)
    if any(pushed.batch_id == unsent_batch for pushed in phase.values()):
        removed: Changes = dict.fromkeys(phase)
        return removed | _stale_lists([pair for pair in recorded if pair[1] not in phase])
    if not phase or _has_gone_on(recorded, phase):
        return _stale_lists(recorded)
    accepted = {
        entry.message_id
        for entry, _ in recorded
        if isinstance(entry, entries.Received) and isinstance(entry.verdict, entries.AcceptedReply)
    }
    reopening: Changes = {}
    for number, pushed in phase.items():
        reopening |= _reopened(recorded, number, pushed, accepted, prefix)
    return reopening


def _last_phase(recorded: Numbered) -> dict[int, entries.Pushed]:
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


def _stale_lists(recorded: Numbered) -> Changes:
    """Remove the lists of nodes after the last other call, so that the app asks who is there now."""
    stale: Changes = {}
    for entry, number in reversed(recorded):
        if isinstance(entry, entries.NodesGiven):
            stale[number] = None
        elif not isinstance(entry, entries.Resumed | entries.Received | entries.Dropped):
            break
    return stale


def _reopened(
    recorded: Numbered, number: int, pushed: entries.Pushed, accepted: Collection[str], prefix: str
) -> Changes:
    lacking = {message.message_id for message in pushed.messages if message.message_id not in accepted}
    if not lacking:
        return {}
    reopening: Changes = {}
    failed = set()
    for entry, entry_number in recorded:
        if isinstance(entry, entries.Closed) and entry.batch_id == pushed.batch_id:
            reopening[entry_number] = None
        elif isinstance(entry, entries.Received) and entry.message_id in lacking:
            reopening[entry_number] = None
            failed.add(entry.message_id)
    messages = tuple(
        _renamed(message, prefix) if message.message_id in failed else message for message in pushed.messages
    )
    return reopening | {number: pushed.model_copy(update={"messages": messages})}


def _renamed(message: entries.SentMessage, prefix: str) -> entries.SentMessage:
    _, number, node = message.message_id.rsplit("-", 2)
    return message.model_copy(update={"message_id": f"{prefix}-{number}-{node}"})
