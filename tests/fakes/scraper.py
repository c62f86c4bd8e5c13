"""Reads metrics as Prometheus does: a GET request to a real listener."""

from __future__ import annotations

import asyncio

from federation.telemetry import metrics
from federation.wire.network import addresses


async def scrape(address: str) -> dict[str, float]:
    """Return every series of a listener with its value, as `name{label="value"}`."""
    reader, writer = await asyncio.open_connection(*addresses.split(address))
    writer.write(b"GET /metrics HTTP/1.1\r\nHost: pod\r\nAccept: text/plain\r\nConnection: close\r\n\r\n")
    head, _, body = (await reader.read()).decode().partition("\r\n\r\n")
    writer.close()
    assert head.startswith("HTTP/1.1 200 OK\r\n"), head
    assert f"Content-Type: {metrics.CONTENT_TYPE}\r\n" in head
    lines = (line.rsplit(" ", 1) for line in body.splitlines() if not line.startswith("#"))
    return {series: float(value) for series, value in lines}
