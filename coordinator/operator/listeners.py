"""The coordinator's two gRPC listeners: one for edges that join, and one with mTLS for all other calls.

A cluster that joins has no certificate yet, and gRPC's Python server either requires client certificates or
does not ask for them. So one listener serves only `Join`, and the other requires a certificate.
"""

from __future__ import annotations

import asyncio
import collections

from federation.trust import tls  # noqa: F401  # before grpc

import grpc  # isort: skip
import grpc.aio  # isort: skip

from coordinator.access import authorisation, interceptors
from coordinator.operator import config
from coordinator.operator.enrollment import service
from coordinator.operator.sessions import agents, aggregators
from federation.trust import credentials
from federation.wire import denials
from federation.wire import hanse_pb2_grpc as pb_grpc
from federation.wire import limits as wire_limits
from federation.wire.network import addresses

SERVER_OPTIONS = (
    ("grpc.server_handshake_timeout_ms", wire_limits.HANDSHAKE_SECONDS * 1000),
    ("grpc.max_receive_message_length", wire_limits.MAX_REPORT_BYTES),
    # An agent behind a NAT keeps its connection open with pings, which the hub must not treat as an attack.
    ("grpc.http2.min_ping_interval_without_data_ms", 5_000),
    ("grpc.keepalive_permit_without_calls", 1),
    # Fail if another hub already uses this port.
    ("grpc.so_reuseport", 0),
    # An agent or an aggregator has one session, and a few short calls besides.
    ("grpc.max_concurrent_streams", 64),
    # After a restart all agents call at once. By default gRPC cancels calls at random once 1,000 are waiting.
    ("grpc.server.max_pending_requests", 10_000),
    ("grpc.server.max_pending_requests_hard_limit", 12_000),
)

ENROLLMENT_OPTIONS = (
    ("grpc.server_handshake_timeout_ms", wire_limits.HANDSHAKE_SECONDS * 1000),
    # Every client can connect here, so messages are limited: a token and a certificate request are small.
    ("grpc.max_receive_message_length", 64 * 1024),
    ("grpc.so_reuseport", 0),
    ("grpc.max_concurrent_streams", 4),
    ("grpc.max_connection_idle_ms", 10_000),
    ("grpc.max_connection_age_ms", 60_000),
)

CLOSE_GRACE_SECONDS = 1.0
"""How long open sessions may take to end. They reconnect anyway."""


class StartError(Exception):
    """The coordinator cannot start. The text is one sentence for the hub's administrator."""


class Listeners:
    """Opens and closes both listeners. After a leak of the CA they are opened again, at the same ports."""

    def __init__(
        self,
        settings: config.CoordinatorConfig,
        own_credentials: credentials.CredentialDirectory,
        enrollment: service.Enrollment,
        control: agents.Control,
        progress: aggregators.Progress,
    ) -> None:
        self._credentials = own_credentials
        self._enrollment, self._control, self._progress = enrollment, control, progress
        self._advertised_host = settings.advertised_host
        self._enrollment_listen, self._control_listen = settings.enrollment_listen, settings.control_listen
        self._enrollment_guard = interceptors.Guard(authorisation.enrollment_scope(settings.trust_domain))
        self.control_guard = interceptors.Guard(authorisation.control_scope(settings.trust_domain))
        self._servers: list[grpc.aio.Server] = []

    @property
    def enrollment_address(self) -> str:
        return self._advertise(self._enrollment_listen)

    @property
    def control_address(self) -> str:
        return self._advertise(self._control_listen)

    def count_denials(self) -> collections.Counter[denials.Reason]:
        return self.control_guard.denied + self._enrollment_guard.denied

    async def open(self) -> None:
        """Begin to listen, unless the listeners are open. Raises: StartError."""
        if self._servers:
            return
        self._enrollment_listen = await self._listen(
            self._enrollment_listen, self._enrollment_guard, require_clients=False
        )
        self._control_listen = await self._listen(
            self._control_listen, self.control_guard, require_clients=True
        )

    async def close(self, grace_seconds: float | None = CLOSE_GRACE_SECONDS) -> None:
        """Close all connections; without a grace period, at once."""
        await asyncio.gather(*(server.stop(grace_seconds) for server in self._servers))
        self._servers.clear()

    def _advertise(self, listen_address: str) -> str:
        host, port = addresses.split(listen_address)
        return addresses.join(self._advertised_host or host, port)

    async def _listen(self, address: str, guard: interceptors.Guard, *, require_clients: bool) -> str:
        options = SERVER_OPTIONS if require_clients else ENROLLMENT_OPTIONS
        server = grpc.aio.server(interceptors=[guard], options=options)
        pb_grpc.add_EnrollmentServicer_to_server(self._enrollment, server)
        if require_clients:
            pb_grpc.add_ControlServicer_to_server(self._control, server)
            pb_grpc.add_ProgressServicer_to_server(self._progress, server)
        server_credentials = self._credentials.server_credentials(require_clients=require_clients)
        self._servers.append(server)
        try:
            port = server.add_secure_port(address, server_credentials)
        except RuntimeError as error:
            raise StartError(
                f"cannot listen at {address}; the port is in use or the address is not ours"
            ) from error
        await server.start()
        return addresses.join(addresses.split(address)[0], port)
