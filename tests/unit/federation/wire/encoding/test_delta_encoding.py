"""Differences give the same bytes, however a transfer is cut; rounding keeps its bound."""

from __future__ import annotations

import contextlib
import functools
import random
import tracemalloc

import numpy as np
import pytest

from edge_agent.client.replies import rounding
from federation.flower import messages
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec, delta_encoding, encoders, frames
from federation.wire.streams import outbox, transfers
from tests.fakes import fine_tuning

MODEL = fine_tuning.weights(400_000)


def message(values, name="m", request=None):
    outgoing = messages.content_to_wire(fine_tuning.content(values))
    outgoing.header.message_id, outgoing.request = name, request
    return outgoing


def part_sent(reply, rng=None):
    """Transfer a reply, which verifies its digests. With `rng`, each chunk has a new sender."""
    incoming = transfers.Incoming(
        decode=functools.partial(delta_encoding.decode, base_of=reply.request.arrays.get)
    )
    sent_bytes = 0
    while True:
        transfer = transfers.Outgoing(reply)
        incoming.begin(transfer.begin(incoming.position))
        encoding = {} if rng and rng.random() < 0.3 else encoders.for_reply(reply)
        for chunk in transfer.chunks(rng.randrange(16_384, 70_000) if rng else 65_536, encoding):
            sent_bytes += len(chunk.data)
            (parsed,) = frames.client_frames(frames.serialise(chunk))
            if any(isinstance(event, codec.MessageReceived) for event in incoming.chunk(parsed)):
                return sent_bytes / transfer.total_bytes
            if rng:
                break


@pytest.mark.parametrize("dtype", ["f2", "f4", "f8", ">f4", "i2", "i8", "u1", "c16"])
def test_any_bits_arrive_wherever_senders_and_encodings_change(dtype):
    for seed in range(5):
        rng = np.random.default_rng(seed)
        before = rng.integers(0, 256, 800_000, np.uint8)
        after = before.copy()
        after[rng.integers(0, len(after), 2000)] = rng.integers(0, 256, 2000, np.uint8)
        reply = message(after.view(dtype), request=message(before.view(dtype)))
        assert part_sent(reply, random.Random(seed)) < 0.9


@pytest.mark.parametrize(
    ("before", "after", "most"),
    [
        (MODEL, fine_tuning.tuned(MODEL), 0.57),
        (MODEL, MODEL, 0.01),
        (fine_tuning.forest(60), fine_tuning.forest(61), 0.02),
        (fine_tuning.forest(15), fine_tuning.forest(90), 0.5),
        (MODEL, MODEL.astype("f8"), 1),
        (MODEL, MODEL[:-7], 1),
        (MODEL, np.frombuffer(random.Random(1).randbytes(MODEL.nbytes), "f4"), 1),
    ],
)
def test_a_difference_is_never_longer(before, after, most):
    assert part_sent(message(after, request=message(before))) <= most


@pytest.mark.parametrize("values", [MODEL, fine_tuning.forest(20)])
def test_damaged_differences_are_refused_in_bounded_memory(values):
    request, rng = message(values), random.Random(7)
    (encode,) = encoders.for_reply(message(values, request=request)).values()
    block = encode(0, 65_536)
    bomb = block[:45] + delta_encoding.zstd.compress(bytes(64 * 2**20), 1)
    tracemalloc.start()
    try:
        for data, length in (
            (bomb, 65_536),
            (bomb, 64 * 2**20),
            (block + b"x", 65_536),
            (block[:-1], 65_536),
        ):
            with pytest.raises(codec.WireError):
                delta_encoding.decode(data, length, request.arrays.get)
        for _ in range(500):
            damaged = bytearray(block)
            damaged[rng.randrange(len(block))] = rng.choice((0, 1, 8, rng.randrange(256)))
            with contextlib.suppress(codec.WireError):
                assert len(delta_encoding.decode(damaged, 65_536, request.arrays.get)) == 65_536
        assert tracemalloc.get_traced_memory()[1] < 4 * 2**20
    finally:
        tracemalloc.stop()


def test_only_the_latest_models_are_bases():
    sent, models = encoders.SentModels(), [message(MODEL + number) for number in range(6)]
    for model in models:
        assert not sent.encoders(model, ())
    has_base = [bool(sent.encoders(models[-1], model.digests)) for model in models[:-1]]
    assert has_base == [False, False, True, True, True]


@pytest.mark.parametrize(("following", "first_frame"), [(MODEL, frames.Chunk), (MODEL + 1, pb.TransferBegin)])
def test_a_withdrawn_download_continues_only_for_a_message_with_its_arrays(following, first_frame):
    box = outbox.Outbox(receiver_holds=True)
    box.link_up(None, chunk_bytes=100_000)
    box.put(message(MODEL, "evaluate"))
    assert box.next_frame()
    assert box.next_frame()
    box.drop("evaluate")
    assert box.next_frame() is None
    box.put(message(following, "train"))
    later_frames = list(iter(box.next_frame, None))
    assert isinstance(later_frames[0], first_frame)
    assert (
        sum(len(frame.data) for frame in later_frames if isinstance(frame, frames.Chunk))
        < 1.01 * MODEL.nbytes
    )


@pytest.mark.parametrize(("values", "offset"), [(MODEL, 5000), (MODEL + 1, 0)])
def test_a_restarted_client_resumes_only_the_same_reply(values, offset):
    box = outbox.Outbox(receiver_holds=False)
    box.put(message(values))
    preamble = transfers.Outgoing(message(MODEL)).preamble
    box.link_up(pb.TransferPosition(transfer_id="m", offset=5000, preamble=preamble))
    assert box.next_frame().offset == offset


def rounded(after, before):
    reply = rounding.rounded(message(after), message(before))
    return np.frombuffer(reply.arrays[next(codec.entries_of(reply.header)).digest], after.dtype, offset=128)


@pytest.mark.parametrize("dtype", ["f2", "f4", "f8"])
@pytest.mark.parametrize(("scale", "change"), [(1, 1e-4), (1, 0.1), (0, 1e-3), (1e-4, 1e-6)])
def test_rounding_keeps_its_bound_and_zeros_signs_and_frozen_values(dtype, scale, change):
    before = (MODEL * scale).astype(dtype)
    after = fine_tuning.tuned(before, change)
    after[:2], after[2:100], after[100] = 0, before[2:100], 100 * change
    values = rounded(after, before)
    root_mean_square = np.sqrt(np.mean((after.astype("f8") - before) ** 2))
    errors = values.astype("f8") - after
    assert np.abs(errors).max() <= root_mean_square / 32
    assert abs(errors.mean()) < root_mean_square / 500
    assert np.array_equal(values[:100], after[:100])
    assert np.array_equal(np.sign(values), np.sign(after))


@pytest.mark.parametrize("fault", [np.nan, np.inf])
def test_rounding_hides_no_fault_from_the_checks(fault):
    after = fine_tuning.tuned(MODEL)
    after[5] = fault
    assert rounded(after, MODEL).tobytes() == after.tobytes()
