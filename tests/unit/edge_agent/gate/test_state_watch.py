"""A gate that filters notices a lost state from the marks of replies, also after its own restart."""

from pathlib import Path

import pytest

from edge_agent.gate.filtering import spool, state_watch
from edge_agent.gate.filters import replies
from federation.wire import hanse_pb2 as pb


def open_spool(directory: Path, *, stops: bool | None = None) -> spool.Spool:
    opened = spool.Spool(directory)
    opened.open()
    if stops is not None:
        state_watch.on_welcome(opened, pb.ClientWelcome(stops_at_state_loss=stops))
    return opened


def answer(directory: Path, message_id: str, before: str, after: str) -> bool:
    """Return whether a new gate lets the reply pass."""
    header = pb.MessageHeader(message_id=f"{message_id}.reply")
    header.state_marks.add(part="random generators")
    header.state_marks.add(part="context.state", before=before, after=after)
    state_watch.note_reply(open_spool(directory), header)
    try:
        state_watch.check(open_spool(directory))
    except replies.Stopped as stop:
        return stop.cause != "StateLost"
    return True


@pytest.mark.parametrize(
    ("message_id", "before", "passes"),
    [
        ("t-6-a", "t-4-a", True),
        ("t-6-a", "t-5-a", True),  # the gate has not read the reply to a withdrawn message
        ("t-4-a.2", "t-2-a", True),  # another attempt
        ("u-9-a", "", True),  # the training has begun again
        ("t-6-a", "", False),
        ("t-6-a", "t-2-a", False),
    ],
)
def test_a_reply_from_an_empty_or_older_state_is_stopped(
    tmp_path: Path, message_id: str, before: str, passes: bool
) -> None:
    open_spool(tmp_path, stops=True)
    assert answer(tmp_path, "t-2-a", "", "t-2-a") and answer(tmp_path, "t-4-a", "t-2-a", "t-4-a")
    assert answer(tmp_path, message_id, before, message_id) == passes


def test_a_loss_stops_all_later_replies_until_the_training_accepts_it(tmp_path: Path) -> None:
    state_watch.note_loss(open_spool(tmp_path, stops=True))
    open_spool(tmp_path, stops=True)
    assert not answer(tmp_path, "t-2-a", "", "t-2-a")
    state_watch.note_loss(open_spool(tmp_path, stops=False))
    assert answer(tmp_path, "t-4-a", "", "t-4-a")
    open_spool(tmp_path, stops=True)
    assert answer(tmp_path, "t-6-a", "t-4-a", "t-6-a")


def test_a_reply_without_a_mark_neither_is_a_loss_nor_hides_one(tmp_path: Path) -> None:
    assert answer(tmp_path, "t-2-a", "", "t-2-a")
    state_watch.note_reply(open_spool(tmp_path, stops=True), pb.MessageHeader(message_id="t-4-a.reply"))
    state_watch.check(open_spool(tmp_path))
    assert not answer(tmp_path, "t-6-a", "", "t-6-a")


@pytest.mark.parametrize(("before", "is_lost"), [("t-2-a", False), ("", True)])
def test_a_script_without_state_is_stopped_on_a_new_volume(
    tmp_path: Path, before: str, is_lost: bool
) -> None:
    open_spool(tmp_path, stops=True)
    for message_id, mark in (("t-2-a", ""), ("t-4-a", before)):
        header = pb.MessageHeader(message_id=f"{message_id}.reply")
        header.state_marks.add(part="context.state")
        header.state_marks.add(part="record of its first start", before=mark, after=mark or message_id)
        state_watch.note_reply(open_spool(tmp_path), header)
    assert open_spool(tmp_path).client_state.is_lost == is_lost
