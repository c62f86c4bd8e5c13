"""Stops the replies of a filtered client that has lost its state, because the hub cannot see that.

Each reply says after which message the app's state had last changed, before and after the answer. The gate
remembers the latter in its spool. The hub only learns that a reply was stopped, as after an error of the app.

A script that keeps no state still loses something with its volume: the seed of its load, and so an unseeded
split of its rows. Without a gate, the training's last message says so. Here it cannot, so that is a loss too.

The copies of a private dataset are not watched. Whether one of them keeps state may depend on one person, so
a loss must have no effect that the hub can see.
"""

from __future__ import annotations

from edge_agent.gate.filtering import spool as spools
from edge_agent.gate.filters import replies
from federation.wire import hanse_pb2 as pb
from federation.wire import limits
from federation.wire.messages import state_marks
from federation.wire.streams import outbox


def check(spool: spools.Spool) -> None:
    """Raise replies.Stopped if the client has lost state that the training needs."""
    if spool.client_state.is_lost:
        raise replies.Stopped(
            "the client has lost the app's state; to accept that, the training's creator can set "
            "spec.client.onStateLoss to Continue and retry it",
            replies.Cause.STATE_LOST,
        )


def note_reply(spool: spools.Spool, header: pb.MessageHeader) -> None:
    """Compare a reply's marks with the last ones. A reply may be noted twice. Raises: OSError."""
    answered, known = outbox.answered_by(header.message_id) or "", spool.client_state
    marks = {mark.part: mark for mark in header.state_marks}
    for part, field, expected in (
        (state_marks.STATE, "changed_by", known.changed_by),
        (state_marks.FIRST_START, "started_by", known.started_by),
    ):
        if (mark := marks.get(part)) is None:
            continue
        if _is_behind(mark.before, expected, answered):
            note_loss(spool)
        spool.note_client_state(**{field: mark.after[: limits.MAX_ID_CHARACTERS]})


def _is_behind(before: str, expected: str, answered: str) -> bool:
    if not expected or outbox.history_of(expected) != outbox.history_of(answered):
        return False  # nothing was kept, or the training has begun again
    if outbox.number_of(expected) >= outbox.number_of(answered):
        return False
    return not before or outbox.number_of(before) < outbox.number_of(expected)


def note_loss(spool: spools.Spool) -> None:
    """Raises: OSError."""
    if spool.client_state.is_needed:
        spool.note_client_state(is_lost=True)


def on_welcome(spool: spools.Spool, welcome: pb.ClientWelcome) -> None:
    """Follow the training's spec.client.onStateLoss. Raises: OSError."""
    is_needed = welcome.stops_at_state_loss
    spool.note_client_state(is_needed=is_needed, is_lost=is_needed and spool.client_state.is_lost)
