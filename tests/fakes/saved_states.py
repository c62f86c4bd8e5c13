"""States and replies of a client, and the directory in which it saves them."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

import numpy as np
from flwr.app import Array, ArrayRecord, ConfigRecord, MetricRecord, RecordDict

from edge_agent.client.state import saved_state
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import codec, digests
from federation.wire.streams import outbox

KEY = bytes(range(32))
EMPTY = RecordDict()


def reply(message_id: str, data: bytes = b"update") -> codec.OutgoingMessage:
    header = pb.MessageHeader(
        message_id=outbox.reply_id(message_id), reply_to_message_id=message_id, has_content=True
    )
    header.records.add(name="a").arrays.entries.add(
        name="w", digest=digests.digest(data), length_bytes=len(data)
    )
    return codec.OutgoingMessage(header, {digests.digest(data): data})


def counted(number: int) -> RecordDict:
    """A state with something of every kind."""
    values = np.arange(number, number + 5, dtype=np.float32)
    return RecordDict(
        {
            "arrays": ArrayRecord({"m": Array(values), "same": Array(values)}),
            "metrics": MetricRecord({"calls": number, "nan": float("nan")}),
            "config": ConfigRecord({"text": "x", "flags": [True, False], "none": b""}),
        }
    )


def bits(state: RecordDict) -> bytes:
    encoded = saved_state.flower_messages.content_to_wire(state)
    return b"".join(bytes(chunk) for chunk in encoded.chunks())


def stream(message: codec.OutgoingMessage) -> bytes:
    return b"".join(bytes(chunk) for chunk in message.chunks())


class Opened:
    """A Keep as the next process finds it; the disk is spared, but for those who look at it."""

    def __init__(
        self, directory: Path, key: bytes = KEY, sync: Callable[[int], None] = lambda _: None
    ) -> None:
        self.keep = saved_state.SavedState(directory, key, sync=sync)
        self.state = self.keep.open()
        self.replies = {
            saved.header.reply_to_message_id: stream(saved) for saved in self.keep.list_earlier_replies()
        }

    def close(self) -> None:
        self.keep.close()
