"""Tests that gRPC notices a connection that was cut without a FIN or RST."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator

from federation.trust import tls  # noqa: F401  # before grpc

import grpc  # isort: skip
import grpc.aio  # isort: skip

from federation.wire.network import keepalive
from tests.chaos import proxy as proxies


async def says_one_word(requests: AsyncIterator[bytes], context: object) -> AsyncIterator[bytes]:
    del requests, context
    yield b"hello"
    await asyncio.Event().wait()


async def test_a_link_that_is_silent_is_given_up_in_time() -> None:
    """After the quiet and the time for an answer: long before one that waits for as long as gRPC does."""
    server = grpc.aio.server(options=(("grpc.http2.max_ping_strikes", 0),))
    method = grpc.stream_stream_rpc_method_handler(says_one_word)
    server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("test", {"Open": method})])
    port = server.add_insecure_port("127.0.0.1:0")
    await server.start()
    proxy = await proxies.Proxy("127.0.0.1", port).start()
    try:
        async with (
            grpc.aio.insecure_channel(proxy.address, options=keepalive.options(0.5, 0.5)) as channel,
            grpc.aio.insecure_channel(proxy.address, options=keepalive.options(30, 30)) as patient,
        ):
            calls = [connection.stream_stream("/test/Open")() for connection in (channel, patient)]
            for call in calls:
                assert await call.read() == b"hello"
            proxy.forget()
            quick, slow = (asyncio.ensure_future(call.read()) for call in calls)
            await asyncio.wait({quick, slow}, return_when=asyncio.FIRST_COMPLETED)
            assert isinstance(quick.exception(), grpc.aio.AioRpcError)
            slow.cancel()
    finally:
        await proxy.stop()
        await server.stop(None)
