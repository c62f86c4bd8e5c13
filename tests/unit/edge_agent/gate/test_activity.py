"""The gate's notes about a client's work and progress."""

import errno

import pytest

from edge_agent.gate import activity, stream_progress
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec, frames
from federation.wire.streams import outbox
from tests.fakes import system_calls


def test_a_note_that_could_not_be_written_is_repeated(tmp_path) -> None:
    (tmp_path / "client").mkdir()
    note_file = activity.NoteFile(tmp_path, "client")
    tracker = activity.Tracker(note_file.write)
    tracker.set_has_message(False)
    with pytest.MonkeyPatch.context() as patch:
        system_calls.fail(patch, "replace", errno.ENOSPC)
        tracker.set_has_message(True)
        note_file.repeat()
    assert activity.read(tmp_path, "client") is None, "the earlier note would keep the client asleep"
    note_file.repeat()
    assert activity.read(tmp_path, "client").has_message


def encode(header: pb.MessageHeader) -> bytes:
    content = header.SerializeToString()
    preamble = (codec.MAGIC + len(content).to_bytes(4)).ljust(codec.PREAMBLE_BYTES, b"\0")
    return preamble + content + b"the arrays"


@pytest.mark.parametrize("has_error", [False, True])
def test_a_streamed_reply_counts_when_it_is_complete_even_after_a_lost_link(has_error: bool) -> None:
    notes = []
    progress = stream_progress.StreamProgress(activity.Tracker(notes.append))
    progress.on_incoming(pb.AggregatorFrame(begin=pb.TransferBegin(transfer_id="m1")))
    progress.on_incoming(frames.Chunk(0, encode(pb.MessageHeader(message_type="train"))))
    reply = encode(pb.MessageHeader(error={"code": 2} if has_error else None))
    cut = len(reply) - 3
    for offset, data in ((0, reply[:cut]), (cut, reply[cut:])):
        assert (notes[-1].open_type, notes[-1].good_replies) == ("train", {})
        begin = pb.TransferBegin(transfer_id=outbox.reply_id("m1"), total_bytes=len(reply), offset=offset)
        progress.on_outgoing([pb.ClientFrame(begin=begin), frames.Chunk(offset, data)])
    assert (notes[-1].open_type, notes[-1].good_replies) == (None, {} if has_error else {"train": "m1"})


def test_a_withdrawn_message_is_open_until_a_later_reply_or_the_next_client() -> None:
    notes = []
    tracker = activity.Tracker(notes.append)
    for message_id, message_type in (("m1", "train"), ("m2", "evaluate"), ("m3", "query"), ("m4", "train")):
        tracker.on_message(message_id, message_type)
    tracker.on_withdrawn("m1")
    tracker.on_withdrawn("m3")
    assert notes[-1].open_type == "train"
    tracker.on_reply("m2", has_error=False)
    assert notes[-1].open_type == "query"
    tracker.on_frame(pb.ClientFrame(hello=pb.ClientHello()))
    assert notes[-1].open_type == "train"


def test_a_hub_cannot_make_the_note_grow() -> None:
    notes = []
    tracker = activity.Tracker(notes.append)
    for number in range(100):
        tracker.on_message(str(number), f"query.{number}" + "x" * 10_000)
        tracker.on_reply(str(number), has_error=False)
    assert "99" in notes[-1].good_replies.values() and len(repr(notes[-1])) < 5000
