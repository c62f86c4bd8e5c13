"""Tests the aggregator's checks with random replies. `test_any_reply` runs it in a separate process."""

from __future__ import annotations

import asyncio
import os
import tempfile
from pathlib import Path
from typing import Any

import hypothesis
import numpy as np
from flwr.app import Array, ArrayRecord, Message, MetricRecord, RecordDict
from hypothesis import strategies as st

from coordinator.aggregator.journal import segments
from coordinator.aggregator.rounds import events
from coordinator.aggregator.updates import checks, incoming, verification
from federation.api import training
from federation.flower import messages
from federation.wire.encoding import codec, npy
from tests.fakes import exchange as fakes

TYPES = [
    "float32", "float64", "float16", "int64", "uint8", "bool", "complex64", "<U3", "|S2", "|V4", ">f4",
    "datetime64[s]", "timedelta64[25ms]", "float128",
]  # fmt: skip
FALSE_TYPES = [
    "", "M8[s/0]", "datetime64[3s/7]", "M8[0s]", "object", "|O", "<U0", "V0", "U999999999", "f4,f4", "(2,)f4",
    "f" * 5000, "float32 ", "int", "nonsense(", "M8[999999999Y]", "M8[s]//0", "<i3",
]  # fmt: skip
types = st.sampled_from(TYPES) | st.sampled_from(FALSE_TYPES) | st.text(max_size=12)
shapes = st.lists(st.integers(0, 3) | st.sampled_from([2**31, 2**63, 2**64 - 1]), max_size=4) | st.just(
    [1] * 70
)
HEADER = "{{'descr': {0!r}, 'fortran_order': {1}, 'shape': {2}, }}"


@st.composite
def npy_files(draw: st.DrawFn) -> tuple[np.ndarray[Any, Any], bytes]:
    """An array, and a .npy file that is its own or nearly so."""
    shape = draw(st.lists(st.integers(0, 3), max_size=3))
    values = np.zeros(shape, draw(st.sampled_from(TYPES)), order=draw(st.sampled_from("CF")))
    data = Array(values).data
    match draw(st.sampled_from(["own", "own", "length", "byte", "header", "junk"])):
        case "length":
            data = data[: len(data) + draw(st.integers(-3, -1))] if draw(st.booleans()) else data + b"\0"
        case "byte":
            at = draw(st.integers(0, len(data) - 1))
            data = data[:at] + bytes([draw(st.integers(0, 255))]) + data[at + 1 :]
        case "header":
            of = draw(types), draw(st.sampled_from([True, False, 1])), tuple(draw(shapes))
            header = HEADER.format(*of).encode("utf-8", "replace")
            data = data[:8] + (len(header)).to_bytes(2, "little") + header + data[128:]
        case "junk":
            inner = draw(st.sampled_from([b"{" + b" " * 4000 + b"$", b"(" * 3000, b"1, " * 1300, b"[" * 90]))
            data = data[:8] + len(inner).to_bytes(2, "little") + inner
    return values, data


@st.composite
def arrays(draw: st.DrawFn) -> Array:
    """An array as a client describes it, rightly or not."""
    values, data = draw(npy_files())
    dtype = draw(st.just(str(values.dtype)) | st.just("") | types)
    shape = draw(st.just(values.shape) | st.just(()) | shapes)
    return Array(dtype, tuple(shape), draw(st.sampled_from([npy.SERIALIZATION] * 9 + ["other"])), data)


def check(
    answer: codec.OutgoingMessage,
    sent: codec.OutgoingMessage,
    files: segments.Segments,
    runner: asyncio.Runner,
) -> list[Array]:
    """Check a reply as an aggregator does; return the arrays that it hands to the app."""
    # Any structure allows every array that is drawn, and a norm rules out the opaque ones.
    verifier = verification.Verifier(checks.Limits(10**8, 1000, 1e308, training.Structure.ANY))
    if verifier.check_header(sent, answer.header) is not None:
        return []
    reply = incoming.Reply(files)
    decoder = codec.MessageDecoder(sink_factory=reply.open_sink)
    for chunk in answer.chunks():
        decoder.feed(chunk)
    if not isinstance(runner.run(verifier.check_values(sent, answer.header, reply)), events.Accepted):
        return []
    content = messages.to_flower(answer.header, reply.open_array).content
    return [array for record in content.array_records.values() for array in record.values()]


def main() -> None:
    """Try replies, and fail for one that is accepted and cannot be read."""
    request = Message(RecordDict({"a": ArrayRecord({"w": Array(np.zeros(3))})}), 5, "train")
    sent = messages.to_wire(request, "m-1")
    accepted = 0

    @hypothesis.seed(int(os.environ["HANSE_TEST_SEED"]))
    @hypothesis.settings(max_examples=200, deadline=None, database=None, print_blob=True)
    @hypothesis.given(st.lists(arrays(), min_size=1, max_size=2), st.sampled_from(["train", "evaluate"]))
    def what_is_accepted_can_be_read(reply_arrays: list[Array], kind: str) -> None:
        nonlocal accepted
        record = ArrayRecord()
        for index, array in enumerate(reply_arrays):
            record[str(index)] = array
        content = RecordDict({"a": record, "m": MetricRecord({"num-examples": 3})})
        sent.header.message_type = kind
        answer = messages.to_wire(Message(content, reply_to=request), "m-1.reply")
        for array in check(answer, sent, files, runner):
            if kind == "train" or array.stype == npy.SERIALIZATION:
                plain = Array(array.dtype, array.shape, array.stype, array.data).numpy()
                assert array.numpy().tobytes() == plain.tobytes()
                accepted += 1

    with tempfile.TemporaryDirectory() as directory, asyncio.Runner() as runner:
        files = segments.Segments(Path(directory))
        what_is_accepted_can_be_read()
    assert accepted > 20, f"only {accepted} arrays were accepted"


if __name__ == "__main__":
    with fakes.server_process():
        main()
