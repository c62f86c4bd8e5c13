"""Sends edges the app's wheels while the hub still unpacks its own, so that both work at the same time.

The init container takes the aggregator's place: it has its port and its certificate, tells the coordinator
its address, and admits the clusters of the roster. Edges resume their fetch at the aggregator.
"""

from __future__ import annotations

import asyncio
import contextlib
import pathlib
import random
from collections.abc import AsyncIterator, Callable
from typing import Any

from coordinator.access import authorisation, interceptors
from coordinator.aggregator import config as aggregator_config
from coordinator.aggregator import coordinator_link, hub_messages
from coordinator.aggregator.exchange import admission
from coordinator.aggregator.packages import sending
from federation.telemetry import logs
from federation.trust import credentials, tls
from federation.trust import identity as identities
from federation.wire import denials
from federation.wire import hanse_pb2 as pb

import grpc.aio  # isort: skip  (after federation.trust, which sets gRPC's TLS versions)

from federation.wire import hanse_pb2_grpc as pb_grpc  # isort: skip

log = logs.get_logger(__name__)

_OPTIONS = (("grpc.http2.max_ping_strikes", 0), ("grpc.so_reuseport", 0))


class _Exchange(pb_grpc.ExchangeServicer):
    def __init__(self, blobs: sending.Blobs, roster: admission.Roster, guard: interceptors.Guard) -> None:
        self._blobs, self._roster, self._guard = blobs, roster, guard
        self._has_roster = asyncio.Event()

    def handle(self, directive: pb.AggregatorDirective) -> None:
        if directive.HasField("roster"):
            self._roster.expect(entry.cluster for entry in directive.roster.members if entry.expected)
            self._guard.revoke(admission.revocations(directive.roster.members))
            self._has_roster.set()

    async def FetchBlob(self, request: pb.FetchBlobRequest, context: Any) -> None:
        await self._has_roster.wait()
        self._roster.admit(context)
        await self._blobs.send(request, context)

    async def Session(self, requests: object, context: Any) -> None:
        """Keep an early client waiting. A refusal would lengthen its delays, and so the first round."""
        await asyncio.Event().wait()


def during(work: Callable[[], pathlib.Path], config_file: pathlib.Path) -> pathlib.Path:
    """Serve until `work` returns. config_file: the aggregator's."""
    config = aggregator_config.AggregatorConfig.read(config_file.read_bytes())
    assert config.package_store is not None
    assert config.app_bundle is not None
    blobs = sending.Blobs(config.package_store, config.app_bundle, config.app_digest)

    async def both() -> pathlib.Path:
        async with _serving(config, blobs):
            return await asyncio.to_thread(work)

    return asyncio.run(both())


@contextlib.asynccontextmanager
async def _serving(config: aggregator_config.AggregatorConfig, blobs: sending.Blobs) -> AsyncIterator[None]:
    tls.require()
    credential_directory = credentials.CredentialDirectory(
        config.initial_credentials or config.credential_directory
    )
    scope = authorisation.exchange_scope(config.trust_domain, config.namespace, config.name)
    guard = interceptors.Guard(scope)
    exchange = _Exchange(blobs, admission.Roster(config.certified_since), guard)
    server = grpc.aio.server(interceptors=[guard], options=_OPTIONS)
    pb_grpc.add_ExchangeServicer_to_server(exchange, server)
    port = server.add_secure_port(config.listen_address, credential_directory.server_credentials())
    await server.start()

    async def announce() -> None:
        identity = identities.AggregatorIdentity(config.trust_domain, config.namespace, config.name)
        try:
            await coordinator_link.CoordinatorLink(
                config.hub_address,
                config.hub_server_name,
                credential_directory,
                hello=coordinator_link.hello(
                    coordinator_link.advertised_address(config, port), identity.server_name
                ),
                report=lambda _: hub_messages.Progress(),
                on_directive=exchange.handle,
                rng=random.Random(),  # noqa: S311  (spreads retries)
            ).run()
        except (denials.Denied, OSError) as error:
            log.warning("edges wait for the aggregator", error=str(error))

    link = asyncio.create_task(announce())
    try:
        yield
    finally:
        link.cancel()
        await asyncio.wait([link])
        await server.stop(0)
