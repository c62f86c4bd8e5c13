"""Stops the replies of a filtered client that has lost its state, because the hub cannot see that.

Each reply says after which message the app's state had last changed, before and after the answer. The gate
remembers the latter in its spool. The hub only learns that a reply was stopped, as after an error of the app.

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
    """Compare a reply's mark with the last one. A reply may be noted twice. Raises: OSError."""
    mark = next((mark for mark in header.state_marks if mark.part == state_marks.STATE), None)
    answered, expected = outbox.answered_by(header.message_id) or "", spool.client_state.changed_by
    if mark is None:
        return
    if outbox.history_of(expected) != outbox.history_of(answered):  # the training has begun again
        expected = ""
    if expected and outbox.number_of(expected) < outbox.number_of(answered):
        is_older = not mark.before or outbox.number_of(mark.before) < outbox.number_of(expected)
        if is_older:
            note_loss(spool)
    spool.note_client_state(changed_by=mark.after[: limits.MAX_ID_CHARACTERS])


def note_loss(spool: spools.Spool) -> None:
    """Raises: OSError."""
    if spool.client_state.is_needed:
        spool.note_client_state(is_lost=True)


def on_welcome(spool: spools.Spool, welcome: pb.ClientWelcome) -> None:
    """Follow the training's spec.client.onStateLoss. Raises: OSError."""
    is_needed = welcome.stops_at_state_loss
    spool.note_client_state(is_needed=is_needed, is_lost=is_needed and spool.client_state.is_lost)
