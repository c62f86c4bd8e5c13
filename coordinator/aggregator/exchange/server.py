"""The gRPC server to which a training's clients connect: its port, its limits, and who may call it."""

from __future__ import annotations

import contextlib
import functools
import zlib
from collections.abc import Callable, Sequence

from coordinator.access import authorisation, interceptors
from coordinator.aggregator import config as aggregator_config
from coordinator.aggregator import hosts, progress_collector
from coordinator.aggregator.driver import core
from coordinator.aggregator.exchange import admission, chunk_sizes, client_output, servicer, traffic
from coordinator.aggregator.journal import database, schema
from coordinator.aggregator.packages import sending
from coordinator.aggregator.updates import checks, verification
from federation.api import training
from federation.flower import node_ids
from federation.system import durable
from federation.wire import hanse_pb2 as pb
from federation.wire import limits as wire_limits
from federation.wire.network import addresses, keepalive
from federation.wire.streams import exchange_call

import grpc.aio  # isort: skip  (after federation.trust, which sets gRPC's TLS versions)

SHUTDOWN_GRACE_SECONDS = 2.0
QUIET_SECONDS, PING_ANSWER_SECONDS = 20, 10
"""A client that is quiet for this time gets a ping, and has this time to answer it."""

WINDOWS_BYTES = 8 * 1024 * 1024
"""How many bytes a few clients together may send ahead. By default, gRPC increases each client's window to
many megabytes. A window takes memory only while the aggregator reads more slowly than its client sends.
Many clients stay far below their windows, because they pace uploads (federation/wire/streams/pacing.py).
"""

WIDEST_WINDOW_BYTES = 4 * 1024 * 1024
NARROWEST_WINDOW_BYTES = 1536 * 1024
"""The limits for one client's share. A round trip carries little more than half a window: at 120 ms,
1 MiB gives 39 Mbit/s.
"""


MOST_CLUSTERS_WITHOUT_WAIT, WAIT_SECONDS_PER_CLUSTER = 16, 0.05
"""With more clusters, a short confirmation waits about as long as a round of a small model takes."""


def short_wait_seconds(clusters: int) -> float:
    """Return how long the confirmation of a short transfer may wait; see
    federation/wire/streams/acknowledgements.py.
    """
    return WAIT_SECONDS_PER_CLUSTER * clusters if clusters > MOST_CLUSTERS_WITHOUT_WAIT else 0.0


def server_options(clusters: int) -> list[tuple[str, int]]:
    """Return gRPC's options for a server with this number of clients.

    They limit the size of frames, detect half-open connections, and prevent another process from using the
    port.
    """
    window = min(max(WINDOWS_BYTES // clusters, NARROWEST_WINDOW_BYTES), WIDEST_WINDOW_BYTES)
    return [
        ("grpc.max_receive_message_length", wire_limits.MAX_FRAME_BYTES),
        ("grpc.max_send_message_length", wire_limits.MAX_FRAME_BYTES),
        *keepalive.options(QUIET_SECONDS, PING_ANSWER_SECONDS),
        ("grpc.http2.min_ping_interval_without_data_ms", 5_000),
        ("grpc.http2.max_ping_strikes", 0),
        ("grpc.so_reuseport", 0),
        ("grpc.server_handshake_timeout_ms", wire_limits.HANDSHAKE_SECONDS * 1000),
        ("grpc.http2.bdp_probe", 0),
        ("grpc.http2.lookahead_bytes", window),
        ("grpc.experimental.tcp_max_read_chunk_size", 256 * 1024),
        exchange_call.READ_BUFFER_OPTION,
    ]


def is_local(listen_address: str, advertised_host: str) -> bool:
    """Whether the clients connect over loopback."""
    host = addresses.split(listen_address)[0]
    return host in ("127.0.0.1", "::1", "localhost") and advertised_host in ("", host)


def traffic_settings(
    communication: training.Communication, listen_address: str, advertised_host: str
) -> traffic.TrafficSettings:
    """Auto is Plain for clients that connect over loopback. A busy machine would look like a slow line."""
    encoding = communication.encoding or training.Encoding.AUTO
    if encoding is training.Encoding.AUTO and is_local(listen_address, advertised_host):
        encoding = training.Encoding.PLAIN
    return traffic.TrafficSettings(
        encoding, communication.update_precision is training.UpdatePrecision.ROUNDED
    )


def _keep_unchecked(
    progress: progress_collector.Collector, journal: database.Journal
) -> Callable[[str], None]:
    """Return the receiver of sentences about skipped checks. A replay checks nothing, so they are stored."""
    progress.unchecked = tuple(
        text for name, text in journal.facts.items() if name.startswith(schema.UNCHECKED)
    )

    def note(sentence: str) -> None:
        if sentence not in progress.unchecked:
            journal.append_fact(f"{schema.UNCHECKED}{zlib.crc32(sentence.encode())}", sentence)
            progress.note_unchecked(sentence)

    return note


class ExchangeServer:
    """Create and use it on the driver's event loop."""

    def __init__(
        self,
        config: aggregator_config.AggregatorConfig,
        spec: training.FederatedTrainingSpec,
        driver: core.Driver,
        progress: progress_collector.Collector,
        journal: database.Journal,
        aggregator_host: hosts.Host,
    ) -> None:
        self._config = config
        output = client_output.ClientOutput(
            f"{config.namespace}/{config.name}",
            is_protected=client_output.is_protected(spec),
            log_level=config.log_level,
        )
        self._exchange = servicer.Exchange(
            driver,
            progress,
            verification.Verifier(
                checks.read_limits(spec, hides_values=aggregator_host.hides_updates),
                _keep_unchecked(progress, journal),
            ),
            node_of=functools.partial(node_ids.node_id, config.namespace, config.name),
            run_id=node_ids.run_id(config.namespace, config.name),
            journal=journal,
            message_limits=wire_limits.MessageLimits(message_bytes=spec.communication.maximum_message_bytes),
            chunk_bytes=chunk_sizes.divide(config.expected_clusters),
            is_local=is_local(config.listen_address, config.advertised_host),
            short_wait_seconds=short_wait_seconds(config.expected_clusters),
            certified_since=config.certified_since,
            settings=traffic_settings(spec.communication, config.listen_address, config.advertised_host),
            aggregator_host=aggregator_host,
            output=output if config.logs_client_output else None,
            blobs=None
            if config.package_store is None or config.app_bundle is None
            else sending.Blobs(config.package_store, config.app_bundle, config.app_digest),
        )
        scope = authorisation.exchange_scope(config.trust_domain, config.namespace, config.name)
        self._guard = interceptors.Guard(scope)
        self._server = grpc.aio.server(
            interceptors=[self._guard], options=server_options(config.expected_clusters)
        )
        self._exchange.add_to_server(self._server)

    async def start(self, certificate: grpc.ServerCredentials) -> int:
        """Begin to serve, and return the port."""
        port = self._bind(certificate)
        await self._server.start()
        return port

    def apply_roster(self, roster: Sequence[pb.RosterMember]) -> None:
        """Admit the expected clusters, and revoke the certificates of those that were removed."""
        self._exchange.expect(entry.cluster for entry in roster if entry.expected)
        self._guard.revoke(admission.revocations(roster))

    async def stop(self) -> None:
        await self._server.stop(SHUTDOWN_GRACE_SECONDS)

    def _bind(self, certificate: grpc.ServerCredentials) -> int:
        """Listen on the same port as an earlier process, if that was chosen freely, because clients reconnect
        there.
        """
        host, requested_port = addresses.split(self._config.listen_address)
        remembered = self._config.work_directory / "port"
        if not requested_port and remembered.exists():
            with contextlib.suppress(RuntimeError, ValueError):
                port = int(remembered.read_text())
                return int(self._server.add_secure_port(addresses.join(host, port), certificate))
        port = int(self._server.add_secure_port(self._config.listen_address, certificate))
        durable.replace(remembered, str(port).encode())
        return port
