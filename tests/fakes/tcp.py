"""A TCP server and a copy loop, from which tests build proxies."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Coroutine

PIECE_BYTES = 256 * 1024


async def serve(
    handle: Callable[[asyncio.StreamReader, asyncio.StreamWriter], Coroutine[None, None, None]],
    host: str | None,
    port: int,
    listening: asyncio.Future[int] | None = None,
) -> None:
    """Accept connections until cancelled. Each is closed when `handle` ends.

    host: None for every address.
    listening: receives the port.
    """
    open_connections: set[asyncio.Task[None]] = set()

    async def handle_and_close(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        try:
            await handle(reader, writer)
        finally:
            await close(writer)

    def accept(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        task = asyncio.create_task(handle_and_close(reader, writer))
        open_connections.add(task)
        task.add_done_callback(open_connections.discard)

    async with await asyncio.start_server(accept, host, port) as server:
        if listening is not None:
            listening.set_result(server.sockets[0].getsockname()[1])
        try:
            await server.serve_forever()
        finally:
            for task in open_connections:
                task.cancel()
            await asyncio.gather(*open_connections, return_exceptions=True)


async def close(writer: asyncio.StreamWriter) -> None:
    """Close a connection, even if it is broken."""
    writer.close()
    with contextlib.suppress(OSError):
        await writer.wait_closed()


async def pass_on(source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
    """Copy until the source ends, then close the target for writing."""
    while piece := await source.read(PIECE_BYTES):
        target.write(piece)
        await target.drain()
    with contextlib.suppress(OSError, RuntimeError):
        target.write_eof()
