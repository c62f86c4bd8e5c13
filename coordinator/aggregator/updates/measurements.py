"""What the aggregator measures about a reply, for the record of its round."""

from __future__ import annotations

import contextlib
import dataclasses
from collections.abc import Callable

from coordinator.aggregator.updates import drift
from federation.wire import hanse_pb2 as pb


@dataclasses.dataclass(slots=True)
class Transfer:
    """How a reply was received.

    Attributes:
        began_at, ended_at: When its first and its last byte arrived, in seconds.
        checks_seconds: How long its checks took after that.
        read_sketch: Reads the sketch from which `drift` computes the update's direction. The recorder calls
            it through `finish` while the next round runs.
        is_echo, digests: See `echoes`.
    """

    header: pb.MessageHeader
    began_at: float
    ended_at: float
    checks_seconds: float = 0.0
    read_sketch: Callable[[], drift.Sums | None] | None = None
    sketch: drift.Sums | None = None
    is_echo: bool = False
    digests: frozenset[bytes] = frozenset()

    def finish(self) -> None:
        """Read the sketch if the update is still readable, and drop the references to update and model."""
        if self.read_sketch is not None:
            with contextlib.suppress(OSError, ValueError, EOFError):
                self.sketch = self.read_sketch()
            self.read_sketch = None
