"""The agent's schedule for a bandwidth limit, without an agent."""

from __future__ import annotations

import contextlib
import socket
from collections.abc import Iterator

from federation.wire.bandwidth import rates, schedule, throttling


@contextlib.contextmanager
def running(limit: rates.Limit) -> Iterator[throttling.Throttle]:
    listener = socket.create_server(("127.0.0.1", 0))
    throttle = throttling.Throttle(limit, f"127.0.0.1:{listener.getsockname()[1]}")
    with schedule.serving(limit, listener):
        yield throttle
