"""Finds the messages and the complete replies in the frames of a route without filters."""

from __future__ import annotations

from collections.abc import Sequence

from edge_agent.gate import activity, stream_audit
from federation.wire import hanse_pb2 as pb
from federation.wire import limits
from federation.wire.encoding import frames
from federation.wire.streams import outbox


class StreamProgress:
    """Tells a tracker about them. It outlives a connection, because transfers resume."""

    def __init__(self, tracker: activity.Tracker) -> None:
        self._tracker = tracker
        self._arriving_id = self._leaving_id = self._good_reply_id = ""
        self._leaving_bytes = 0

    def on_incoming(self, frame: pb.AggregatorFrame | frames.Chunk) -> None:
        if isinstance(frame, frames.Chunk):
            if frame.offset == 0:
                self._tracker.on_message(self._arriving_id, stream_audit.read_header(frame.data).message_type)
        elif frame.HasField("begin"):
            self._arriving_id = frame.begin.transfer_id[: limits.MAX_ID_CHARACTERS]
        elif frame.HasField("withdrawn"):
            self._tracker.on_withdrawn(frame.withdrawn.message_id)

    def on_outgoing(self, together: Sequence[pb.ClientFrame | frames.Chunk]) -> None:
        for frame in together:
            if isinstance(frame, frames.Chunk):
                self._on_reply_chunk(frame)
            elif frame.HasField("begin"):
                self._leaving_id, self._leaving_bytes = frame.begin.transfer_id, frame.begin.total_bytes

    def _on_reply_chunk(self, chunk: frames.Chunk) -> None:
        if chunk.offset == 0:
            has_error = stream_audit.read_header(chunk.data).HasField("error")
            self._good_reply_id = "" if has_error else self._leaving_id
        if chunk.end == self._leaving_bytes:
            message_id = outbox.answered_by(self._leaving_id) or ""
            self._tracker.on_reply(message_id, has_error=self._good_reply_id != self._leaving_id)
