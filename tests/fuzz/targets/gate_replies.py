"""A message of the hub and the app's reply, from the gate's inbox to the bytes that leave.

Parts: the release, the two headers as JSON, and then arrays. An entry's `lengthBytes` chooses its array.
"""

from __future__ import annotations

import pathlib
from collections.abc import Iterator

import numpy as np
from flwr import common
from flwr.app import RecordDict
from flwr.compat.common import recorddict_compat as compat
from google.protobuf import json_format

from edge_agent.gate.filtering import drafts, inbox, message_files, reading
from edge_agent.gate.filters import chain, replies
from federation.api.owner_rules import release as api
from federation.flower import messages
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec, digests, frames
from tests.fakes import filtered_edge
from tests.fuzz import inputs, scratch

_RELEASES = {
    b"plain": api.Release.model_validate({"arrays": ["*"]}),
    b"filtered": api.Release.model_validate(
        {"arrays": ["w*", "0"], "clipNorm": "1", "roundTo": "0.01", "minimumExamples": 2}
    ),
}


def seeds() -> Iterator[list[bytes]]:
    model = {"w": np.zeros((2, 3), "f4"), "wide": np.zeros((3, 2), ">f2", "F"), "w-count": np.array(3)}
    trained = filtered_edge.records({name: array + 1 for name, array in model.items()}, loss=0.5, hist=[1, 2])
    parameters = common.ndarrays_to_parameters([np.ones(2)])
    result = common.FitRes(common.Status(common.Code.OK, ""), parameters, 5, {"accuracy": 0.5})
    older = messages.content_to_wire(compat.fitins_to_recorddict(common.FitIns(parameters, {}), True))
    older.header.MergeFrom(pb.MessageHeader(message_id="m", message_type="train"))
    for release in _RELEASES:
        yield _parts(release, filtered_edge.message("m", model), trained)
        yield _parts(release, filtered_edge.message("m", model, "evaluate"), trained)
        yield _parts(release, older, compat.fitres_to_recorddict(result, True))


def _parts(release: bytes, message: codec.OutgoingMessage, content: RecordDict) -> list[bytes]:
    headers, arrays = [], []
    for outgoing in (message, filtered_edge.reply("m", content)):
        header = pb.MessageHeader.FromString(outgoing.header.SerializeToString())
        for entry in codec.entries_of(header):
            arrays.append(bytes(codec.slice_of(outgoing.arrays[entry.digest], 0, entry.length_bytes)))
            entry.digest, entry.length_bytes = b"", len(arrays) - 1
        headers.append(inputs.as_json(json_format.MessageToDict(header)))
    return [release, *headers, *arrays]


def read(parts: list[bytes]) -> bool:
    name, *headers = inputs.padded(parts, 3)
    release = _RELEASES.get(name, _RELEASES[b"filtered"])
    try:
        sent = [_message(header, parts[3:] or [b""]) for header in headers]
    except (json_format.ParseError, ValueError, TypeError, OverflowError):
        return False  # no peer could send it
    try:
        message, answer = map(_received, sent, ("message", "answer"))
        request = reading.read_request(message, release, examples=9, is_last_round=True, filter_names=())
        reply = chain.apply(chain.load(release), reading.read_reply(request, answer))
        message_files.write(scratch.directory() / "reply", drafts.draft_reply(request, reply))
    except (codec.WireError, replies.Stopped):
        return False
    leaving = message_files.read(scratch.directory() / "reply")
    assert leaving.total_bytes() <= 2 * message.total_bytes() + release.array_bytes + 4096
    return True


def _message(header_json: bytes, arrays: list[bytes]) -> codec.OutgoingMessage:
    header, by_digest = json_format.Parse(header_json, pb.MessageHeader()), {}
    for entry in codec.entries_of(header):
        array = _with_header_length(arrays[entry.length_bytes % len(arrays)])
        entry.digest, entry.length_bytes = digests.digest(array), len(array)
        by_digest[entry.digest] = array
    return codec.OutgoingMessage(header, by_digest)


def _with_header_length(array: bytes) -> bytes:
    """A .npy file states the length of its header, which most changes of the header make wrong."""
    end = array.find(b"\n", 10, 2**16)
    return array if end < 0 else array[:8] + (end - 9).to_bytes(2, "little") + array[10:]


def _received(message: codec.OutgoingMessage, name: str) -> codec.OutgoingMessage:
    path = scratch.directory() / name
    path.unlink(missing_ok=True)

    def keep(header: pb.MessageHeader, file: pathlib.Path) -> None:
        file.rename(path)

    box, offset = inbox.Inbox(path.with_suffix(".partial"), keep, holds=False), 0
    box.take(pb.TransferBegin(transfer_id=message.header.message_id, total_bytes=message.total_bytes()))
    for chunk in message.chunks():
        box.take(frames.Chunk(offset, memoryview(chunk)))
        offset += len(chunk)
    return message_files.read(path)
