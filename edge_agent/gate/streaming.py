"""The handler of a route without filters: passes the bytes of a session on as they arrive."""

from __future__ import annotations

import asyncio

import grpc.aio

from edge_agent.gate import sessions
from federation.runtime import tasks
from federation.trust import calls


class Streaming:
    def __init__(self, outlet: sessions.Outlet) -> None:
        self._outlet = outlet

    async def run(self) -> None:
        """Do nothing: a session with the aggregator lasts as long as the client's call."""

    async def serve(self, client: sessions.ClientCall) -> None:
        async with self._outlet.upstream.session() as aggregator:
            await client.admit()
            await tasks.together(self._pass_down(aggregator, client), self._pass_up(client, aggregator))

    async def _pass_down(self, aggregator: grpc.aio.StreamStreamCall, client: sessions.ClientCall) -> None:
        while (message := await aggregator.read()) is not grpc.aio.EOF:
            await client.write(message)

    async def _pass_up(self, client: sessions.ClientCall, aggregator: grpc.aio.StreamStreamCall) -> None:
        while (message := await client.read()) is not None:
            await self._outlet.egress.spend(len(message))
            await calls.write(aggregator, message)
        await aggregator.done_writing()
        await asyncio.Event().wait()  # the aggregator ends the session
