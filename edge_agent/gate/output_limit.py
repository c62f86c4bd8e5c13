"""Decides which of an app's printed lines leave on a route without filters. Pure.

None leaves unless the route has `sends_output`. Lines that leave are counted and audited like all other
bytes. Their own limit keeps an app that prints much from using up the day's bytes, which its training needs.
"""

from __future__ import annotations

import datetime as dt
from collections.abc import Sequence

from edge_agent.gate import routes
from federation.wire import hanse_pb2 as pb
from federation.wire.encoding import frames

SHARE = 20
"""The lines of one route take at most this fraction of `limits.egressBytesPerDay`."""

Frame = pb.ClientFrame | frames.Chunk


class OutputLimit:
    """Counts the lines of one route."""

    def __init__(self, route: routes.Route) -> None:
        self._is_closed = not route.sends_output
        daily_bytes = route.egress_bytes_per_day
        self._limit_bytes = None if daily_bytes is None else daily_bytes // SHARE
        self._day, self._counted_bytes = dt.date.min, 0

    def filter(self, together: Sequence[Frame], today: dt.date) -> list[Frame]:
        """Return the frames without the lines that may not leave. One frame a day says that lines stay."""
        if today > self._day:
            self._day, self._counted_bytes = today, 0
        passed: list[Frame] = []
        for frame in together:
            if isinstance(frame, frames.Chunk):
                passed.append(frame)
            elif frame.HasField("output"):
                if (output := self._apply_limit(frame.output)) is not None:
                    passed.append(pb.ClientFrame(output=output))
            elif frame.HasField("failure"):
                failure = pb.ClientFailure(reason=frame.failure.reason, message=frame.failure.message)
                if not self._is_closed:
                    failure.log_tail.extend(frame.failure.log_tail)
                if frame.failure.HasField("output") and (output := self._apply_limit(frame.failure.output)):
                    failure.output.CopyFrom(output)
                passed.append(pb.ClientFrame(failure=failure))
            elif self._is_closed and frame.hello.output_offer == pb.OUTPUT_OFFER_LINES:
                # The aggregator then asks for no lines, and tells the data scientist why.
                hello = pb.ClientFrame(hello=frame.hello)
                hello.hello.output_offer = pb.OUTPUT_OFFER_NOT_ALLOWED
                passed.append(hello)
            else:
                passed.append(frame)
        return passed

    def _apply_limit(self, output: pb.AppOutput) -> pb.AppOutput | None:
        if self._is_closed:
            return None
        if self._limit_bytes is None:
            return output
        if self._counted_bytes > self._limit_bytes:
            return None
        self._counted_bytes += output.ByteSize()
        return output if self._counted_bytes <= self._limit_bytes else pb.AppOutput(is_over_limit=True)
