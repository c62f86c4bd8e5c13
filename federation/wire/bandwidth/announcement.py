"""Tells an aggregator the edge's limit, so that it sends short chunks and can warn of a deadline."""

from __future__ import annotations

from federation.wire import hanse_pb2 as pb
from federation.wire.bandwidth import rates


def add_to(hello: pb.ClientHello, limit: rates.Limit) -> pb.ClientHello:
    """Return a copy of a hello with the gate's limit instead of any that a client has claimed."""
    announced = pb.ClientHello()
    announced.CopyFrom(hello)
    announced.upload_limit, announced.download_limit = limit.upload, limit.download
    return announced


def read(hello: pb.ClientHello) -> rates.Limit:
    return rates.Limit(hello.upload_limit, hello.download_limit)
