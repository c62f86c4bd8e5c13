"""Receives a request's body and sends a file, in chunks. Either may take any time, unless it stalls."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

from aiohttp import hdrs, http, web

from federation.serving import file_requests, request_limits
from federation.serving.protocol import RequestRefused

_CHUNK_BYTES = 2**20


async def defer_continue(_: web.Request) -> None:
    """Leave `Expect: 100-continue` to `receive`, so that a client does not send a body that is refused."""


async def receive(
    request: web.Request,
    write: Callable[[bytes], object],
    reserve: Callable[[int], None],
    limits: request_limits.Limits,
) -> None:
    """Pass each chunk of a body to `write`, after `reserve` has accepted the decompressed size so far.

    Raises: RequestRefused, and what these functions raise.
    """
    size_bytes = 0
    try:
        if request.headers.get(hdrs.EXPECT, "").lower() == "100-continue" and request.version >= (1, 1):
            await request.writer.write(b"HTTP/1.1 100 Continue\r\n\r\n")
            request.writer.output_size = 0  # aiohttp would take it for the beginning of the answer
        while not request.content.at_eof():
            async with asyncio.timeout(limits.stall_seconds):
                chunk = await request.content.readany()
            size_bytes += len(chunk)
            reserve(size_bytes)
            write(chunk)
    except TimeoutError:
        raise RequestRefused(408, f"the body has stalled for {limits.stall_seconds:g} s") from None
    except (web.RequestPayloadError, http.HttpProcessingError, ConnectionError):
        request.content.feed_eof()  # otherwise aiohttp reads on after the answer, and logs a traceback
        reason = "the body is incomplete, or not encoded as Content-Encoding and Transfer-Encoding say"
        raise RequestRefused(400, reason, closes=True) from None


def refuse_size(limits: request_limits.Limits) -> RequestRefused:
    return RequestRefused(
        413,
        f"a request may have at most {limits.body_bytes} bytes; send less at once, or raise "
        "maximum_request_bytes of the predictor",
    )


async def send(
    request: web.Request, download: file_requests.Download, limits: request_limits.Limits, *, closes: bool
) -> web.StreamResponse:
    """Answer with files, which may be removed afterwards. A client that stalls loses its connection."""
    response = web.StreamResponse(headers={hdrs.CONTENT_TYPE: "application/octet-stream", **download.headers})
    response.content_length = sum(
        len(part) if isinstance(part, bytes) else part.stat().st_size for part in download.parts
    )
    if closes:
        response.force_close()
    try:
        with contextlib.suppress(ConnectionError):
            await response.prepare(request)
            for chunk in _read_chunks(download.parts):
                async with asyncio.timeout(limits.stall_seconds):
                    await response.write(chunk)
    except TimeoutError:
        if request.transport is not None:
            request.transport.abort()
    return response


def _read_chunks(parts: Iterable[bytes | Path]) -> Iterator[bytes]:
    for part in parts:
        if isinstance(part, bytes):
            yield part
            continue
        with part.open("rb") as file:
            while chunk := file.read(_CHUNK_BYTES):
                yield chunk
