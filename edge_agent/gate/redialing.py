"""Keeps one of the gate's own calls to the aggregator open."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import NoReturn

import grpc.aio
from google.protobuf import message as protobuf_message

from edge_agent.gate import upstream
from federation.system import backoff
from federation.telemetry import logs
from federation.wire.encoding import codec

_log = logs.get_logger(__name__)

FIRST_RETRY_SECONDS, LONGEST_RETRY_SECONDS = 0.1, 10.0

LINK_ERRORS = (
    grpc.aio.AioRpcError,
    asyncio.InvalidStateError,
    codec.WireError,
    protobuf_message.DecodeError,
)


class Redialer:
    """Reconnects after each end of a call, because a training can resume. `name` is for the log."""

    def __init__(self, aggregator: upstream.Upstream, name: str) -> None:
        self._aggregator, self._name = aggregator, name
        self._failures = 0

    def reset_backoff(self) -> None:
        self._failures = 0

    async def run(
        self,
        exchange: Callable[[grpc.aio.StreamStreamCall], Awaitable[None]],
        on_end: Callable[[Exception | None], None],
        transient_errors: tuple[type[Exception], ...] = LINK_ERRORS,
    ) -> NoReturn:
        """Pass each call to `exchange`, and then its transient error, if any, to `on_end`.

        Raises: all other errors, and those of `on_end`.
        """
        while True:
            try:
                async with self._aggregator.session() as call:
                    await exchange(call)
            except transient_errors as error:
                on_end(error)
                detail = error.details() if isinstance(error, grpc.aio.AioRpcError) else str(error)
                _log.warning("link lost", name=self._name, detail=detail)
            else:
                on_end(None)
            await asyncio.sleep(backoff.seconds(self._failures, FIRST_RETRY_SECONDS, LONGEST_RETRY_SECONDS))
            self._failures += 1
