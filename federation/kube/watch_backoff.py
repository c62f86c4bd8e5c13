"""The delays between watches that fail, with the numbers of client-go's reflector."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Hashable

import aiohttp

from federation.system import backoff

FIRST_SECONDS = 0.8
LONGEST_SECONDS = 30.0
SHORT_WATCH_SECONDS = 1.0
"""A watch that ends sooner, and without an event, has failed."""


class Backoff:
    """Counts the failures in a row of each watch."""

    def __init__(self, rng: random.Random) -> None:
        self._rng = rng
        self._failures: dict[Hashable, int] = {}

    async def wait(self, watch: Hashable) -> None:
        failures = self._failures.get(watch, 0)
        self._failures[watch] = failures + 1
        await asyncio.sleep(
            backoff.seconds(failures, FIRST_SECONDS, LONGEST_SECONDS) * self._rng.uniform(0.5, 1)
        )

    def reset(self, watch: Hashable) -> None:
        self._failures.pop(watch, None)


def create_middleware(rng: random.Random) -> aiohttp.ClientMiddlewareType:
    """Return a middleware for kopf's session, because kopf repeats an ended watch at once."""
    delays = Backoff(rng)
    began_at: dict[str, float] = {}

    async def delay_watch(
        request: aiohttp.ClientRequest, send: aiohttp.ClientHandlerType
    ) -> aiohttp.ClientResponse:
        if "watch" in request.url.query:
            path, clock = request.url.path, asyncio.get_running_loop().time
            if path in began_at and clock() - began_at[path] < SHORT_WATCH_SECONDS:
                await delays.wait(path)
            else:
                delays.reset(path)
            began_at[path] = clock()
        return await send(request)

    return delay_watch
