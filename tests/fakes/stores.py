"""One program's way to a store, which a test can cut, slow down or let fail."""

import asyncio
import inspect
from collections.abc import Awaitable, Callable
from typing import Any

from coordinator.operator.kube import memory
from federation.kube import errors


class Link:
    """A `stores.Store` without watches."""

    def __init__(self, store: memory.MemoryStore) -> None:
        self._store = store
        self.cut = False
        self.requests = 0
        self.answer_seconds = 0.0
        """How long after a write its answer comes."""

    def __getattr__(self, verb: str) -> Any:
        async def call(*arguments: Any, **options: Any) -> Any:
            self.requests += 1
            if self.cut:
                raise errors.Unreachable("the API server does not answer")
            answer = await getattr(self._store, verb)(*arguments, **options)
            if verb != "get":
                await asyncio.sleep(self.answer_seconds)
            return answer

        return call


async def _nothing(*_: Any) -> None:
    return None


class Intercepted:
    """Passes each request to a store or to a Kubernetes client.

    `before` and `after` get the verb and the positional arguments of each request. They can wait or raise.
    """

    def __init__(self, store: object) -> None:
        self._store = store
        self.before: Callable[..., Awaitable[None]] = _nothing
        self.after: Callable[..., Awaitable[None]] = _nothing

    def __getattr__(self, verb: str) -> Any:
        method = getattr(self._store, verb)
        if not inspect.iscoroutinefunction(method):
            return method

        async def call(*arguments: Any, **options: Any) -> Any:
            await self.before(verb, *arguments)
            answer = await method(*arguments, **options)
            await self.after(verb, *arguments)
            return answer

        return call
