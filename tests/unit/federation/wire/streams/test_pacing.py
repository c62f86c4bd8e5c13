"""Paced uploads on a simulated line, and confirmations that wait."""

import asyncio
import collections
import dataclasses
import itertools
from collections.abc import Iterator

import numpy as np
import pytest
from hypothesis import given
from hypothesis import strategies as st

from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import frames
from federation.wire.streams import acknowledgements, outbox, pacing
from tests.fakes import filtered_edge

CHUNK_BYTES = 64 * 1024
MB = 1_000_000


@dataclasses.dataclass
class Line:
    """An outbox and a receiver. The slower of line and receiver has this speed."""

    bytes_per_second: float
    round_trip_seconds: float
    now: float = 0.0
    most_ahead_bytes: int = 0
    granted_bytes: Iterator[int] = dataclasses.field(default_factory=lambda: itertools.repeat(CHUNK_BYTES))

    def __post_init__(self) -> None:
        self.box = outbox.Outbox(receiver_holds=False)
        pace = pacing.Pace(CHUNK_BYTES, self.round_trip_seconds, lambda: self.now)
        self.box.link_up(None, chunk_bytes=CHUNK_BYTES, pace=pace)

    def upload(self, size_bytes: int) -> float:
        """Return the seconds until the last byte has arrived."""
        arrays = {"w": np.zeros(size_bytes, np.uint8)}
        self.box.put(filtered_edge.message(f"reply-{self.now}", arrays))
        arrivals, reports, began = pacing.Arrivals(CHUNK_BYTES), collections.deque(), self.now
        free_at = sent_bytes = reported_bytes = total_bytes = 0
        while True:
            while (frame := self.box.next_frame()) is not None:
                if not isinstance(frame, frames.Chunk):
                    arrivals.begin(frame.transfer_id)
                    total_bytes = frame.total_bytes
                    continue
                sent_bytes = frame.end
                free_at = max(free_at, self.now) + len(frame.data) / self.bytes_per_second
                arrivals.count(frame)
                if arrivals.is_due:
                    position = arrivals.report(next(self.granted_bytes))
                    reports.append((free_at + self.round_trip_seconds, position))
            self.most_ahead_bytes = max(self.most_ahead_bytes, sent_bytes - reported_bytes)
            if sent_bytes == total_bytes:
                self.now = free_at + self.round_trip_seconds / 2
                return self.now - began
            assert reports, "the sender waits for a report that never comes"
            self.now, position = reports.popleft()
            reported_bytes = position.offset
            self.box.arrived(position)


def test_a_near_client_of_a_busy_aggregator_stays_few_chunks_ahead() -> None:
    line = Line(bytes_per_second=3 * MB, round_trip_seconds=0.002)
    for _ in range(3):
        line.upload(10 * MB)
    assert line.most_ahead_bytes <= (pacing.FEWEST_CHUNKS_AHEAD + 1) * CHUNK_BYTES


@pytest.mark.parametrize(
    ("megabits", "round_trip_seconds"), [(50, 0.12), (100, 0.02), (20, 0.6), (500, 0.02)]
)
def test_a_far_client_fills_its_line(megabits: int, round_trip_seconds: float) -> None:
    """Its first reply needs a few round trips to find the speed."""
    line = Line(megabits * MB / 8, round_trip_seconds)
    line_seconds = 20 * MB / line.bytes_per_second + round_trip_seconds / 2
    assert line.upload(20 * MB) < line_seconds + 3 * round_trip_seconds
    assert line.upload(20 * MB) < 1.01 * line_seconds


@given(st.lists(st.integers(0, 12 * CHUNK_BYTES), min_size=1, max_size=3), st.floats(1e-5, 1))
def test_every_upload_ends(sizes: list[int], round_trip_seconds: float) -> None:
    line = Line(MB, round_trip_seconds)
    assert all(line.upload(size_bytes) > 0 for size_bytes in sizes)


@given(st.lists(st.integers(CHUNK_BYTES, 16 * CHUNK_BYTES), min_size=1, max_size=5), st.floats(1e-5, 1))
def test_every_upload_ends_while_its_chunks_grow_and_shrink(lengths: list[int], round_trip: float) -> None:
    line = Line(MB, round_trip, granted_bytes=itertools.cycle(lengths))
    assert line.upload(6 * MB) > 0 and line.upload(MB) > 0


def test_a_speed_that_long_chunks_reached_does_not_carry_over_to_a_busy_aggregator() -> None:
    line = Line(100 * MB, 0.02, granted_bytes=itertools.repeat(16 * CHUNK_BYTES))
    line.upload(20 * MB)
    assert line.most_ahead_bytes > 3 * MB
    line.granted_bytes, line.bytes_per_second, line.most_ahead_bytes = itertools.repeat(CHUNK_BYTES), MB, 0
    line.upload(5 * MB)
    assert line.most_ahead_bytes <= 3 * 100 * MB * 0.02 / 16 + CHUNK_BYTES


def test_a_report_about_an_earlier_reply_makes_no_room() -> None:
    pace = pacing.Pace(10, 0.0, itertools.count().__next__)
    pace.begin("second")
    for offset in range(0, 30, 10):
        pace.sent(frames.Chunk(offset, bytes(10)))
    pace.arrived(pb.TransferPosition(transfer_id="first", offset=20))
    assert not pace.has_room
    pace.arrived(pb.TransferPosition(transfer_id="second", offset=20))
    assert pace.has_room


async def test_a_short_confirmation_waits_unless_a_long_one_is_due() -> None:
    queue = outbox.FrameQueue(outbox.Outbox(receiver_holds=False), lambda begin: pb.ClientFrame(begin=begin))
    wake = asyncio.Event()
    waiting = acknowledgements.Confirmations(queue, wake.set)
    waiting.short_wait_seconds = acknowledgements.LONGEST_WAIT_SECONDS
    short, long, last = (pb.ClientFrame(received=pb.TransferReceived(transfer_id=name)) for name in "abc")

    waiting.add(short, 100)
    await asyncio.sleep(2 * outbox.DEFER_SECONDS)
    assert (wake.is_set(), queue.next()) == (False, [])

    waiting.add(long, acknowledgements.SHORT_BYTES)
    waiting.add(last, 100)
    async with asyncio.timeout(acknowledgements.LONGEST_WAIT_SECONDS / 2):
        await wake.wait()
    assert queue.next() == [short, long, last]


def test_an_upload_does_not_wait_for_reports_that_are_behind_a_download() -> None:
    line = Line(MB, 0.1)
    assert not line.box.downloads(), "the message before a reply changes nothing"
    line.box.put(filtered_edge.message("reply", {"w": np.zeros(10 * MB, np.uint8)}))
    paced = list(iter(line.box.next_frame, None))
    assert paced[-1].end <= (pacing.FEWEST_CHUNKS_AHEAD + 1) * CHUNK_BYTES

    assert line.box.downloads()
    assert all(line.box.next_frame() is not None for _ in range(20))

    line.now = 1.0
    line.box.arrived(pb.TransferPosition(transfer_id="reply", offset=paced[-1].end))
    assert line.box.next_frame() is None
