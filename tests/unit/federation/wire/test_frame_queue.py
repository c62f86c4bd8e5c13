"""What leaves together, in which order, and that every frame leaves once."""

from hypothesis import given
from hypothesis import strategies as st

from federation.wire import hanse_pb2 as pb
from federation.wire import limits
from federation.wire.encoding import codec, frames
from federation.wire.streams import outbox


def named(name: str) -> pb.ClientFrame:
    return pb.ClientFrame(received=pb.TransferReceived(transfer_id=name))


def names(together: list[pb.ClientFrame | frames.Chunk]) -> list[str]:
    """What leaves, as words: a small frame's name, `begin`, or `chunk`."""
    return [
        "chunk" if isinstance(frame, frames.Chunk) else frame.received.transfer_id or "begin"
        for frame in together
    ]


class Sending:
    """One end of a session whose outbox has messages without arrays."""

    def __init__(self) -> None:
        self.box = outbox.Outbox(receiver_holds=False)
        self.box.link_up(None)
        self.frame_queue = outbox.FrameQueue(self.box, lambda begin: pb.ClientFrame(begin=begin))

    def put(self, message_id: str) -> None:
        self.box.put(codec.OutgoingMessage(pb.MessageHeader(message_id=message_id), {}))

    def leaves(self, *, messages: bool = True) -> list[str]:
        return names(self.frame_queue.next(messages=messages))


def test_a_mention_leaves_with_what_leaves_next() -> None:
    """A mention waits for the next frame and is sent before it."""
    sending = Sending()
    sending.frame_queue.defer(named("mentioned"))
    assert sending.leaves() == []
    sending.put("m-1")
    assert sending.leaves() == ["mentioned", "begin", "chunk"]
    assert not sending.frame_queue


def test_a_mention_leaves_alone_when_its_time_has_come() -> None:
    """Also when all that remains is to be said before the end."""
    sending = Sending()
    sending.frame_queue.defer(named("mentioned"))
    sending.frame_queue.due()
    assert sending.leaves() == ["mentioned"]
    sending.frame_queue.due()
    assert sending.leaves() == []
    sending.frame_queue.defer(named("last"))
    sending.put("m-1")
    assert sending.leaves(messages=False) == ["last"]


def test_each_message_of_grpc_has_one_chunk_at_most() -> None:
    """A small frame overtakes the messages that wait."""
    sending = Sending()
    sending.put("m-1")
    sending.put("m-2")
    assert sending.leaves() == ["begin", "chunk"]
    sending.frame_queue.send(named("said"))
    assert sending.leaves() == ["said", "begin", "chunk"]
    assert sending.leaves() == []


def test_long_lines_of_a_log_do_not_add_up_to_more_than_grpc_takes() -> None:
    """Each leaves as it would alone."""
    sending = Sending()
    line = "x" * (limits.MAX_FRAME_BYTES // 2)
    for _ in range(4):
        sending.frame_queue.send(pb.ClientFrame(log=pb.LogLines(lines=[line])))
    sizes = [len(frames.serialise(sending.frame_queue.next())) for _ in range(4)]
    assert max(sizes) < limits.MAX_FRAME_BYTES
    assert not sending.frame_queue


@given(st.lists(st.sampled_from(["send", "defer", "put", "next", "due"]), max_size=80))
def test_every_frame_leaves_once_and_in_order(steps: list[str]) -> None:
    """Whatever is asked when, with never more frames together than a receiver takes."""
    sending, left, queued = Sending(), list[str](), dict[str, list[str]]()
    for number, step in enumerate(steps):
        name = f"{step}-{number}"
        match step:
            case "send" | "defer":
                queued.setdefault(step, []).append(name)
                getattr(sending.frame_queue, step)(named(name))
            case "put":
                sending.put(name)
            case "due":
                sending.frame_queue.due()
            case _:
                together = sending.leaves()
                assert len(together) <= frames.MAXIMUM_TOGETHER
                assert "chunk" not in together[:-1]
                left += together
    while together := sending.leaves():
        left += together
    while sending.frame_queue:
        left += sending.leaves(messages=False)
    for kind, expected in queued.items():
        assert [name for name in left if name.startswith(kind)] == expected
    assert left.count("begin") == left.count("chunk") == steps.count("put")


def test_lines_of_a_log_are_cut_before_they_are_too_long_for_grpc() -> None:
    """What leaves together stays below what a receiver takes, and the beginnings are there."""
    sending = Sending()
    sending.frame_queue.send(pb.ClientFrame(log=pb.LogLines(lines=["ValueError: " + "ü" * 10**6] * 12)))
    (frame,) = sending.frame_queue.next()
    assert isinstance(frame, pb.ClientFrame)
    assert frame.ByteSize() <= outbox.SMALL_BYTES
    assert [line[:13] for line in frame.log.lines] == ["ValueError: ü"] * 12
