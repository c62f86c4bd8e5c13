"""gRPC options that detect a dead connection, for example after a NAT dropped it or a cable was pulled.

gRPC has two time limits for the answer to a ping, and uses the longer one.
"""

from __future__ import annotations


def options(quiet_seconds: float, answer_seconds: float) -> tuple[tuple[str, int], ...]:
    """Return gRPC's options: after `quiet_seconds` without data a ping is sent, which must be answered in
    `answer_seconds`.

    A dead connection is detected after the sum of both.
    """
    answer_ms = round(answer_seconds * 1000)
    return (
        ("grpc.keepalive_time_ms", round(quiet_seconds * 1000)),
        ("grpc.keepalive_timeout_ms", answer_ms),
        # The default is a minute, and the option above has no effect before it has passed: grpc/grpc#34647.
        ("grpc.http2.ping_timeout_ms", answer_ms),
    )
