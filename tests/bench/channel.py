"""The bare channel: the bytes of a round over grpc.aio with mutual TLS, and nothing else.

It has one server process and two client processes. A round sends each client the model to train, takes a
model back, and sends the model again to be evaluated, which is what a host does that keeps nothing. Chunks
are raw bytes of one MiB: no protobuf, no checksum, no disk.

    python -m tests.bench.channel server CONFIG.json     prints a line of JSON for each round
    python -m tests.bench.channel client CONFIG.json
    python -m tests.bench.channel relay CONFIG.json      does the least that a gate must do
"""

from __future__ import annotations

import asyncio
import functools
import hashlib
import json
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from pathlib import Path
from typing import Any

from federation.system import allocator
from federation.trust import credentials
from federation.wire import limits

import grpc  # isort: skip  # after federation.trust, which decides what TLS gRPC speaks
import grpc.aio  # isort: skip

CHUNK_BYTES = 1024 * 1024
SERVICE, METHOD = "bench.Channel", "/bench.Channel/Session"
OPTIONS = (
    ("grpc.max_receive_message_length", limits.MAX_FRAME_BYTES),
    ("grpc.max_send_message_length", limits.MAX_FRAME_BYTES),
)
SERVER_NAME = "channel.bench.local"
ACKNOWLEDGED = b"\x01"

Handler = Callable[[AsyncIterator[bytes], Any], Awaitable[None]]
NewServer = Callable[[int, int, int], Handler]
"""Takes clients, rounds and model bytes. Returns the handler of each client's call."""
Client = Callable[[AsyncIterator[bytes], Any, int, int], Awaitable[None]]
"""Takes the server's frames, the call, rounds and model bytes."""


class _Server:
    """Holds rounds with a number of clients."""

    def __init__(self, clients: int, rounds: int, model_bytes: int) -> None:
        self._barrier = asyncio.Barrier(clients)
        self._rounds = rounds
        self._model = bytes(model_bytes)

    async def __call__(self, stream: AsyncIterator[bytes], context: Any) -> None:
        for _ in range(self._rounds):
            first = await self._barrier.wait() == 0
            began = time.perf_counter()
            await send(context.write, self._model)
            await _receive(stream, len(self._model))
            await self._barrier.wait()
            await send(context.write, self._model)
            await _receive(stream, len(ACKNOWLEDGED))
            await self._barrier.wait()
            if first:
                print(json.dumps({"seconds": time.perf_counter() - began}), flush=True)


async def send(write: Any, data: bytes) -> None:
    view = memoryview(data)
    for offset in range(0, len(view), CHUNK_BYTES):
        await write(bytes(view[offset : offset + CHUNK_BYTES]))


async def _receive(stream: AsyncIterator[bytes], length: int) -> None:
    while length > 0:
        length -= len(await anext(stream))


async def _client(stream: AsyncIterator[bytes], call: Any, rounds: int, model_bytes: int) -> None:
    model = bytes(model_bytes)
    for _ in range(rounds):
        await _receive(stream, len(model))
        await send(call.write, model)
        await _receive(stream, len(model))
        await call.write(ACKNOWLEDGED)


async def _serve(config: dict[str, Any], handle_call: Handler, calls: int) -> None:
    """Serve until this number of calls have ended."""
    server = grpc.aio.server(options=OPTIONS)
    finished = asyncio.Barrier(calls + 1)

    async def session(requests: AsyncIterator[bytes], context: Any) -> None:
        await handle_call(aiter(requests), context)
        await finished.wait()

    handler = grpc.stream_stream_rpc_method_handler(session)
    server.add_generic_rpc_handlers((grpc.method_handlers_generic_handler(SERVICE, {"Session": handler}),))
    own = credentials.CredentialDirectory(Path(config["credentials"]))
    port = server.add_secure_port("127.0.0.1:0", own.server_credentials())
    await server.start()
    await asyncio.to_thread(Path(config["port_file"]).write_text, str(port), encoding="ascii")
    await finished.wait()
    await server.stop(1.0)


async def _take_part(config: dict[str, Any], client: Client) -> None:
    own = credentials.CredentialDirectory(Path(config["credentials"]))
    async with own.channel(config["address"], SERVER_NAME, OPTIONS) as channel:
        call = channel.stream_stream(METHOD)(wait_for_ready=True)

        async def frames() -> AsyncIterator[bytes]:
            while (frame := await call.read()) is not grpc.aio.EOF:
                yield frame

        stream = frames()
        await client(stream, call, config["rounds"], config["model_bytes"])
        await call.done_writing()
        async for _ in stream:
            pass


async def _relay(config: dict[str, Any], requests: AsyncIterator[bytes], context: Any) -> None:
    """End one TLS connection and begin another. Hash what leaves, as an audit log needs it."""
    own = credentials.CredentialDirectory(Path(config["upstream_credentials"]))
    async with own.channel(config["address"], SERVER_NAME, OPTIONS) as channel:
        call = channel.stream_stream(METHOD)(wait_for_ready=True)

        async def pass_up() -> None:
            digest = hashlib.sha256()
            async for frame in requests:
                digest.update(frame)
                await call.write(frame)
            await call.done_writing()

        async def pass_down() -> None:
            while (frame := await call.read()) is not grpc.aio.EOF:
                await context.write(frame)

        await asyncio.gather(pass_up(), pass_down())


def main(new_server: NewServer, client: Client) -> None:
    role, config = sys.argv[1], json.loads(Path(sys.argv[2]).read_text(encoding="utf-8"))
    allocator.return_large_blocks()  # as Hanse's processes do; the default would make a floor too slow
    if role == "server":
        handler = new_server(config["clients"], config["rounds"], config["model_bytes"])
        asyncio.run(_serve(config, handler, config["clients"]))
    elif role == "relay":
        asyncio.run(_serve(config, functools.partial(_relay, config), 1))
    else:
        asyncio.run(_take_part(config, client))


if __name__ == "__main__":
    main(_Server, _client)
