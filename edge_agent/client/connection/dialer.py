"""Opens the client's calls of Exchange.Session, and connects again with backoff after a lost one."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Awaitable, Callable
from dataclasses import dataclass

from edge_agent.client import config
from federation.telemetry import logs
from federation.trust import calls, connection_errors, credentials, directory
from federation.wire import denials
from federation.wire.encoding import codec, frames
from federation.wire.streams import exchange_call

import grpc  # isort: skip  (after federation.trust, which sets gRPC's TLS versions)
import grpc.aio  # isort: skip


log = logs.get_logger(__name__)

FIRST_RETRY_SECONDS = 0.1
LONGEST_RETRY_SECONDS = 10.0

POLL_SECONDS = 5.0
"""How often a client that waits for admission checks for a new certificate. gRPC keeps connecting with the
old one.
"""

_RENEWED_BY_AGENT = frozenset({denials.Reason.CERTIFICATE_EXPIRED})
"""Denials that the aggregator does not withdraw, but that the edge agent resolves by itself."""


@dataclass(frozen=True)
class End:
    """Why the session has ended permanently."""

    reason: str
    message: str
    failed: bool = False

    @property
    def exit_status(self) -> int:
        """The exit status of the client. It tells the agent whether to start the client again."""
        if self.reason == denials.Reason.SESSION_REPLACED:
            return config.REPLACED
        return 1 if self.failed else 0


Session = Callable[[grpc.aio.StreamStreamCall], Awaitable[End | None]]
"""Uses an admitted call. It returns None to connect again."""


class Dialer:
    def __init__(
        self,
        address: str,
        server_name: str,
        credential_directory: credentials.CredentialDirectory,
        rng: random.Random,
    ) -> None:
        self._address = address
        self._server_name = server_name
        self._credentials = credential_directory
        self._rng = rng
        self._retry_seconds = FIRST_RETRY_SECONDS

    def reset_backoff(self) -> None:
        self._retry_seconds = FIRST_RETRY_SECONDS

    async def run(self, session: Session, on_link_lost: Callable[[], None]) -> End:
        """Run one session after another. Return why they have ended permanently."""
        while True:
            try:
                stamp = self._credentials.stamp()
                async with self._credentials.channel(
                    self._address, self._server_name, exchange_call.CHANNEL_OPTIONS
                ) as channel:
                    end = await self._call(channel, stamp, session)
                if end is not None:
                    return end
            except grpc.aio.AioRpcError as error:
                denied = denials.from_rpc_error(error)
                if denied is not None and not denied.may_retry and denied.reason not in _RENEWED_BY_AGENT:
                    return End(denied.reason, denied.message, failed=True)
                log.warning(
                    "link lost",
                    code=error.code().name,
                    detail=error.details(),
                    retry_seconds=self._retry_seconds,
                )
            except (codec.WireError, asyncio.InvalidStateError, directory.CredentialsUnusable) as error:
                # grpc.aio raises InvalidStateError for a write to a call that has ended.
                log.warning("link broken off", detail=str(error))
            finally:
                on_link_lost()
            await asyncio.sleep(self._retry_seconds * self._rng.uniform(0.5, 1.0))
            self._retry_seconds = min(self._retry_seconds * 2, LONGEST_RETRY_SECONDS)

    async def _call(
        self, channel: grpc.aio.Channel, stamp: tuple[object, ...], session: Session
    ) -> End | None:
        """Run one session. Return why it ended permanently, or None to connect again."""
        method = channel.stream_stream(
            exchange_call.METHOD,
            request_serializer=frames.serialise,
            response_deserializer=frames.aggregator_frames,
        )
        call = method(wait_for_ready=True)
        try:
            with connection_errors.report_failures(channel, lambda why: log.warning("no link", error=why)):
                if not await self._wait_for_admission(call, stamp):
                    return None
            return await session(call)
        finally:
            call.cancel()

    async def _wait_for_admission(self, call: grpc.aio.StreamStreamCall, stamp: tuple[object, ...]) -> bool:
        """Wait until the aggregator admits this call. False: there is a new certificate to connect with."""
        admitted = asyncio.ensure_future(calls.admitted(call))
        try:
            while not (await asyncio.wait({admitted}, timeout=POLL_SECONDS))[0]:
                if self._credentials.stamp() != stamp:
                    log.info("connecting with another certificate")
                    return False
            admitted.result()
            return True
        finally:
            admitted.cancel()
