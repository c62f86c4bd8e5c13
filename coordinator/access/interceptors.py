"""The guard: a gRPC server interceptor that authorises each call, and ends open calls when an identity is
revoked.

    server = grpc.aio.server(interceptors=[guard := Guard(scope)])
    guard.revoke(Revocations(clusters=frozenset({"zurich"})))     # ends zurich's open calls at once

The guard decides before the request is parsed and the handler runs. Handlers get the caller from
`peer_identity(context)` and deny a request with `raise Denied(...)`. TLS has verified the chain and its dates
at the handshake. The guard checks the dates again at each call, because a connection may outlive its
certificate. A call that is open when its certificate expires continues.
"""

from __future__ import annotations

import asyncio
import collections
import contextlib
import functools
import inspect
from collections.abc import Awaitable, Callable, Coroutine
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, NoReturn

import grpc
import grpc.aio
import structlog
from google.protobuf.message import DecodeError

from coordinator.access import authorisation
from federation.trust import calls, certificates
from federation.trust import identity as identities
from federation.wire import denials

_log = structlog.get_logger(__name__)


def peer(context: grpc.aio.ServicerContext) -> certificates.Summary | None:
    """Return the content of the caller's verified certificate; None if it has none.

    Raises: certificates.InvalidCertificate if the certificate contains no identity.
    """
    presented = context.auth_context().get("x509_pem_cert")
    if not presented:
        return None
    return certificates.summarise(bytes(presented[0]))


def peer_identity(context: grpc.aio.ServicerContext) -> identities.Identity:
    """Return the caller's identity. For handlers behind a `Guard`, where only Join has callers without one.

    Raises: Denied(UNKNOWN_IDENTITY).
    """
    try:
        caller = peer(context)
    except certificates.InvalidCertificate as error:
        raise denials.Denied(denials.Reason.UNKNOWN_IDENTITY, detail=str(error)) from error
    if caller is None:
        raise denials.Denied(denials.Reason.UNKNOWN_IDENTITY, detail="there is no client certificate")
    return caller.identity


def _utc_now() -> datetime:
    return datetime.now(UTC)


@dataclass(eq=False, slots=True)
class _OpenCall:
    method: str
    peer: certificates.Summary | None
    cut: asyncio.Future[denials.Denial]


class Guard(grpc.aio.ServerInterceptor):  # type: ignore[misc]  # grpc has no types
    """Authorises each call of one server, and keeps a list of open calls.

    Use it only on the server's event loop.
    """

    def __init__(
        self,
        scope: authorisation.Scope,
        *,
        now: Callable[[], datetime] = _utc_now,
    ) -> None:
        self._scope = scope
        self._revocations = authorisation.NONE_REVOKED
        self._now = now
        self._open: set[_OpenCall] = set()
        self.denied: collections.Counter[denials.Reason] = collections.Counter()
        """How many calls were denied or ended, for each reason."""

    def revoke(self, revocations: authorisation.Revocations) -> int:
        """Replace the current revocations, and end the open calls that they affect.

        Returns the number of ended calls.
        """
        self._revocations = revocations
        count = 0
        for call in tuple(self._open):
            if call.peer is not None:
                denied = revocations.find(call.peer.identity, certificates.issued_at(call.peer))
                count += denied is not None and _cut(call, denied)
        return count

    def open_calls(self) -> list[tuple[str, identities.Identity | None]]:
        return [(call.method, call.peer.identity if call.peer else None) for call in self._open]

    async def intercept_service(
        self,
        continuation: Callable[[grpc.HandlerCallDetails], Awaitable[grpc.RpcMethodHandler | None]],
        handler_call_details: grpc.HandlerCallDetails,
    ) -> grpc.RpcMethodHandler | None:
        method = handler_call_details.method
        handler = await continuation(handler_call_details)
        if handler is None:
            # A method that another listener serves is denied here. gRPC itself answers UNIMPLEMENTED for a
            # method that this listener should serve but does not.
            return grpc.stream_stream_rpc_method_handler(functools.partial(self._refuse, method))
        if handler.request_streaming:
            return self._stream_in(method, handler)
        return self._unary_in(method, handler)

    def _unary_in(self, method: str, handler: grpc.RpcMethodHandler) -> grpc.RpcMethodHandler:
        """Take the request as raw bytes, and parse it after the caller was admitted."""
        parse = _parser(method, handler.request_deserializer)

        async def behaviour(raw: bytes, context: grpc.aio.ServicerContext) -> Any:
            called = handler.unary_stream if handler.response_streaming else handler.unary_unary
            return await self._serve(method, context, lambda: _run(called, parse(raw), context))

        make = (
            grpc.unary_stream_rpc_method_handler
            if handler.response_streaming
            else grpc.unary_unary_rpc_method_handler
        )
        return make(behaviour, None, handler.response_serializer)

    def _stream_in(self, method: str, handler: grpc.RpcMethodHandler) -> grpc.RpcMethodHandler:
        """Requests are parsed one by one when the handler reads them, so none is parsed before it runs."""

        async def behaviour(requests: Any, context: grpc.aio.ServicerContext) -> Any:
            called = handler.stream_stream if handler.response_streaming else handler.stream_unary
            return await self._serve(method, context, lambda: _run(called, requests, context), greet=True)

        make = (
            grpc.stream_stream_rpc_method_handler
            if handler.response_streaming
            else grpc.stream_unary_rpc_method_handler
        )
        return make(behaviour, _parser(method, handler.request_deserializer), handler.response_serializer)

    async def _refuse(self, method: str, _requests: object, context: grpc.aio.ServicerContext) -> None:
        try:
            self.admit(method, context)
        except denials.Denied as denied:
            await self._abort(context, denied.denial)
        await context.abort(grpc.StatusCode.UNIMPLEMENTED, f"{method} is not served here")

    def admit(self, method: str, context: grpc.aio.ServicerContext) -> certificates.Summary | None:
        """Admit the caller. Raises: Denied."""
        for version in context.auth_context().get("ssl_tls_version", ()):
            if version != b"TLSv1.3":
                raise denials.Denied(denials.Reason.TLS_TOO_OLD, version=version.decode("ascii", "replace"))
        try:
            caller = peer(context)
        except certificates.InvalidCertificate as error:
            raise denials.Denied(denials.Reason.UNKNOWN_IDENTITY, detail=str(error)) from error
        denied = authorisation.authorise(
            method,
            caller.identity if caller else None,
            self._revocations,
            self._scope,
            certificates.issued_at(caller) if caller else 0.0,
        )
        if denied is not None:
            raise denials.Denied(denied)
        if caller is not None and self._now() >= caller.not_after:
            raise denials.Denied(
                denials.Reason.CERTIFICATE_EXPIRED,
                identity=caller.identity.uri,
                expired_at=caller.not_after.isoformat(),
            )
        return caller

    async def _serve(
        self,
        method: str,
        context: grpc.aio.ServicerContext,
        run: Callable[[], Coroutine[Any, Any, Any]],
        *,
        greet: bool = False,
    ) -> Any:
        """Run a handler for an admitted caller until it returns or the call is ended.

        greet: send the initial metadata first, because the client waits for it before it writes (see
            `calls`). Handlers of client streams send none themselves.
        The handler runs in a separate task, so that a call ends at once, even if the handler ignores its
        cancellation.
        """
        try:
            caller = self.admit(method, context)
        except denials.Denied as denied:
            await self._abort(context, denied.denial)
        if greet:
            await context.send_initial_metadata(((calls.ADMITTED_KEY, "1"),))
        call = _OpenCall(method, caller, asyncio.get_running_loop().create_future())
        work = asyncio.ensure_future(_started(run))
        self._open.add(call)
        try:
            await asyncio.wait({work, call.cut}, return_when=asyncio.FIRST_COMPLETED)
            if call.cut.done():
                work.cancel()
                await self._abort(context, call.cut.result())
            try:
                return await work
            except denials.Denied as denied:
                await self._abort(context, denied.denial)
            except grpc.aio.AbortError:
                raise
            except Exception:
                _log.exception("rpc_failed", method=method)
                await self._abort(context, denials.denial(denials.Reason.INTERNAL, method=method))
        finally:
            self._open.discard(call)
            call.cut.cancel()
            await _end(work)

    async def _abort(self, context: grpc.aio.ServicerContext, denied: denials.Denial) -> NoReturn:
        self.denied[denied.reason] += 1
        await context.abort(grpc.StatusCode[denied.status], denied.message, denials.trailing_metadata(denied))
        raise AssertionError("abort always raises")


def _cut(call: _OpenCall, denied: denials.Denial) -> bool:
    if call.cut.done():
        return False
    call.cut.set_result(denied)
    return True


async def _started(run: Callable[[], Coroutine[Any, Any, Any]]) -> Any:
    """Call `run` within the task, so that the task gets its exception."""
    return await run()


async def _end(work: asyncio.Future[Any]) -> None:
    """Wait until the handler has ended, and ignore its result."""
    work.cancel()
    with contextlib.suppress(asyncio.CancelledError, Exception):
        await work


def _parser(method: str, deserialise: Callable[[bytes], Any] | None) -> Callable[[bytes], Any]:
    rule = authorisation.TABLE.get(method)

    def parse(raw: bytes) -> Any:
        if rule is not None and len(raw) > rule.request_bytes:
            detail = f"it has {len(raw)} bytes, and {method} takes at most {rule.request_bytes}"
            raise denials.Denied(denials.Reason.BAD_MESSAGE, detail=detail)
        if deserialise is None:
            return raw
        try:
            return deserialise(raw)
        except DecodeError as error:
            raise denials.Denied(
                denials.Reason.BAD_MESSAGE, detail="not a message of this protocol"
            ) from error

    return parse


async def _run(called: Callable[..., Any], request: Any, context: grpc.aio.ServicerContext) -> Any:
    """Call a handler of either style: one that yields its responses, or one that returns or writes them."""
    outcome = called(request, context)
    if inspect.isasyncgen(outcome):
        async with contextlib.aclosing(outcome):
            async for response in outcome:
                await context.write(response)
        return None
    return await outcome
