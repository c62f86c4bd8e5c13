"""The gate's listener: serves Exchange.Session, and nothing else, to clients that have a pass."""

from __future__ import annotations

import asyncio
import functools
from collections.abc import Awaitable, Callable

import grpc
import grpc.aio

from edge_agent.gate import local_certificates, sessions
from federation.telemetry import logs
from federation.trust import credentials
from federation.wire import denials, limits
from federation.wire.network import keepalive

_log = logs.get_logger(__name__)

WINDOW_BYTES = 2 * 1024 * 1024
"""What a client may send ahead of the aggregator's reading. gRPC's own estimate grows with the model."""

OPTIONS = (
    ("grpc.max_receive_message_length", limits.MAX_FRAME_BYTES),
    ("grpc.max_send_message_length", limits.MAX_FRAME_BYTES),
    *keepalive.options(20, 10),
    ("grpc.http2.min_ping_interval_without_data_ms", 5_000),
    ("grpc.http2.max_ping_strikes", 0),
    ("grpc.server_handshake_timeout_ms", limits.HANDSHAKE_SECONDS * 1000),
    ("grpc.max_concurrent_streams", 2),
    ("grpc.http2.bdp_probe", 0),
    ("grpc.http2.lookahead_bytes", WINDOW_BYTES),
    ("grpc.so_reuseport", 1),  # in a simulation, the agent keeps the port for the next gate
)

Serve = Callable[[local_certificates.Pass, sessions.ClientCall], Awaitable[None]]


async def listen(
    address: str, certificate: credentials.CredentialDirectory, serve: Serve
) -> tuple[grpc.aio.Server, int]:
    """Start a server, and return it with its port. Raises: OSError."""
    methods = {"Session": grpc.stream_stream_rpc_method_handler(functools.partial(_handle_session, serve))}
    server = grpc.aio.server(
        handlers=[grpc.method_handlers_generic_handler("hanse.v1.Exchange", methods)], options=OPTIONS
    )
    try:
        port = server.add_secure_port(address, certificate.server_credentials())
    except RuntimeError as error:
        raise OSError(f"the gate cannot listen at {address}; choose another listen_address") from error
    await server.start()
    return server, port


async def _handle_session(serve: Serve, _requests: object, context: grpc.aio.ServicerContext) -> None:
    denial, detail = None, ""
    try:
        client = local_certificates.read(bytes(context.auth_context()["x509_pem_cert"][0]))
        if client is None:
            raise denials.Denied(denials.Reason.UNKNOWN_IDENTITY, detail="it is not a pass")
        await serve(client, sessions.ClientCall(context, client.copy))
    except denials.Denied as error:
        denial = error.denial
    except grpc.aio.AioRpcError as error:
        denial, detail = denials.from_rpc_error(error), f"the gate lost the aggregator: {error.details()}"
    except (sessions.Interrupted, asyncio.InvalidStateError, grpc.aio.InternalError) as error:
        detail = str(error)  # grpc.aio raises the last two for a write to a call that has ended
    except Exception:
        _log.exception("session failed")
        detail = "the gate failed; see its log"
    else:
        return
    if denial is not None:
        await context.abort(grpc.StatusCode[denial.status], denial.message, denials.trailing_metadata(denial))
    await context.abort(grpc.StatusCode.UNAVAILABLE, detail)
