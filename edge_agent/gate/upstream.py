"""Connects a route to its aggregator, directly or through an HTTP proxy.

The hub chooses the aggregator's address, and the owner of a name chooses what it resolves to. Either could
point into the edge's own network. So the gate resolves the name itself, checks the addresses, and connects to
exactly those.
"""

from __future__ import annotations

import asyncio
import contextlib
import gc
import os
from collections.abc import AsyncIterator, Awaitable, Sequence
from typing import TypeVar

import grpc.aio

from edge_agent.gate import attestation, holds, routes
from edge_agent.gate import config as configs
from federation.api.statuses.cluster_reasons import ClusterReason
from federation.attestation import snp
from federation.telemetry import logs
from federation.trust import calls, connection_errors, credentials, directory, name_filters
from federation.wire.bandwidth import rates
from federation.wire.network import addresses, cloud_metadata, name_resolution, proxies
from federation.wire.streams import exchange_call

_log = logs.get_logger(__name__)

WINDOW_BYTES = 8 * 1024 * 1024
"""What an aggregator may send ahead of the client's reading. It fills a link of 1 Gbit/s and 60 ms."""

CHANNEL_OPTIONS = (
    *exchange_call.CHANNEL_OPTIONS,
    ("grpc.http2.bdp_probe", 0),
    ("grpc.http2.lookahead_bytes", WINDOW_BYTES),
    ("grpc.enable_retries", 0),
)

POLL_SECONDS = 2.0
"""How often a route that waits for its aggregator checks for other addresses and a new certificate."""

_Result = TypeVar("_Result")


class _Changed(Exception):
    """There are other addresses or another certificate to try."""


class _NoDestination(Exception):
    """The gate cannot or must not connect. The text is a sentence for users."""


def find_closed_reason(ips: Sequence[str], port: int, closed_addresses: Sequence[str]) -> str:
    """Return why the gate must not connect to a name with these IP addresses; empty if it may."""
    for ip in map(addresses.ip, ips):
        place = addresses.join(str(ip), port)
        if cloud_metadata.is_no_peer(ip) or place in closed_addresses:
            return (
                f"the aggregator's address is {place}, which cannot belong to a hub; ask the hub "
                "administrator to which address its name resolves"
            )
    return ""


async def close_unused_connections() -> None:
    """Collect garbage until cancelled.

    A closed channel keeps its connection until its calls are freed. A call that has ended with an exception
    is part of a cycle, and nothing in an idle gate would start the collector.
    """
    while True:
        await asyncio.sleep(POLL_SECONDS)
        gc.collect()


class Upstream:
    """Opens the sessions of one route."""

    def __init__(
        self,
        route: routes.Route,
        config: configs.GateConfig,
        hold_file: holds.HoldFile,
        verifier: attestation.Verifier | None,
    ) -> None:
        self._verifier = verifier
        self._route = route
        self._config = config
        self._holds = hold_file
        self._credentials = credentials.CredentialDirectory(route.credential_directory)
        self._ips: Sequence[str] = ()

    @contextlib.asynccontextmanager
    async def session(self) -> AsyncIterator[grpc.aio.StreamStreamCall]:
        """Wait, without a time limit, until the aggregator admits a call. Its messages are bytes.

        Raises: grpc.aio.AioRpcError if the aggregator denies the call, or the connection breaks; OSError and
            AuditError if an attestation cannot be recorded.
        """
        while True:
            async with contextlib.AsyncExitStack() as opened:
                try:
                    call = await self._call(opened)
                except _Changed:
                    continue
                except (_NoDestination, proxies.ProxyUnusable) as error:
                    self._holds.show(holds.Hold(ClusterReason.NETWORK_NOT_READY, str(error)))
                except directory.CredentialsUnusable as error:  # a new agent has not received it yet
                    _log.info("waiting for the certificate", name=self._route.name, error=str(error))
                except snp.NotAttested as error:
                    assert self._verifier is not None
                    await self._verifier.refuse(error)
                else:
                    yield call
                    return
            await asyncio.sleep(POLL_SECONDS)

    async def _call(self, opened: contextlib.AsyncExitStack) -> grpc.aio.StreamStreamCall:
        stamp, target = self._credentials.stamp(), await self._find_target()
        options = rates.adapt_options(CHANNEL_OPTIONS, self._config.throttle.limit)
        destination = (target, self._route.aggregator_server_name, options)
        channel = await opened.enter_async_context(self._credentials.channel(*destination))
        self._holds.clear(ClusterReason.NETWORK_NOT_READY)
        if self._verifier is not None:
            attested = await self._await_unless_changed(
                self._verifier.challenge(channel), channel, target, stamp
            )
            await channel.close()
            pinned = self._credentials.channel(*destination, pinned_pem=attested.certificate_pem)
            channel = await opened.enter_async_context(pinned)
            await self._verifier.introduce(channel, attested)
        # An attested call does not wait for the next aggregator, which needs a new challenge.
        call = channel.stream_stream(exchange_call.METHOD)(wait_for_ready=self._verifier is None)
        opened.callback(call.cancel)
        await self._await_unless_changed(calls.admitted(call), channel, target, stamp)
        return call

    async def _await_unless_changed(
        self, answer: Awaitable[_Result], channel: grpc.aio.Channel, target: str, stamp: tuple[object, ...]
    ) -> _Result:
        """Wait for the aggregator. Raises: _Changed."""
        waiting = asyncio.ensure_future(answer)
        change = asyncio.create_task(self._until_changed(target, stamp))
        try:
            with connection_errors.report_failures(channel, self._show_failure):
                await asyncio.wait({waiting, change}, return_when=asyncio.FIRST_COMPLETED)
            if not waiting.done():
                raise _Changed
            return waiting.result()
        finally:
            waiting.cancel()
            change.cancel()
            self._holds.clear(ClusterReason.AGGREGATOR_UNREACHABLE)

    def _show_failure(self, explanation: str) -> None:
        reason, earlier = ClusterReason.AGGREGATOR_UNREACHABLE, self._holds.read()
        if earlier is None or earlier.reason == reason:  # any other hold says more
            cluster, address = self._config.cluster, self._route.aggregator_address
            if throttle := self._config.throttle:
                explanation = name_filters.explain_pacing_failure(address, throttle) or explanation
            message = f"the gate of {cluster} cannot connect to the aggregator at {address}: {explanation}"
            self._holds.show(holds.Hold(reason, message))

    async def _until_changed(self, target: str, stamp: tuple[object, ...]) -> None:
        with contextlib.suppress(_NoDestination):
            while True:
                await asyncio.sleep(POLL_SECONDS)
                if self._credentials.stamp() != stamp or await self._find_target() != target:
                    return

    async def _find_target(self) -> str:
        """Return the gRPC target. Raises: _NoDestination, proxies.ProxyUnusable."""
        address, hub = self._route.aggregator_address, self._config.hub_address
        if not addresses.is_host_port(address):
            raise _NoDestination("the aggregator's address is not HOST:PORT; ask the hub administrator")
        host, port = addresses.split(address)
        has_proxy = bool(proxies.choose(address, os.environ))
        if hub:
            hub_host, hub_port = addresses.split(hub)
            if host.lower() != hub_host.lower() or (has_proxy and port != hub_port):
                raise _NoDestination(
                    f"the hub sends clients to {address}, and {self._config.cluster} connects only to "
                    f"{hub if has_proxy else hub_host}, with which it joined; ask the hub administrator to "
                    "make aggregators reachable there"
                )
        ips = () if has_proxy else await self._find_ips(address)  # a proxy resolves the name itself
        try:
            server_name, throttle = self._route.aggregator_server_name, self._config.throttle
            relay = await name_filters.find_relay(address, server_name, ips, throttle=throttle)
        except OSError as error:
            raise _NoDestination(
                f"the gate cannot keep the edge's bandwidth limit, because it cannot create a socket in its "
                f"temporary directory ({error.strerror}); ask the edge's owner to check that directory"
            ) from error
        if relay:
            return relay
        if has_proxy:
            return address
        scheme = "ipv6" if ":" in ips[0] else "ipv4"
        return f"{scheme}:" + ",".join(addresses.join(ip, port) for ip in ips)

    async def _find_ips(self, address: str) -> Sequence[str]:
        """Return the checked IP addresses of host:port. Raises: _NoDestination."""
        host, port = addresses.split(address)
        try:
            ips = await name_resolution.ips(host, port)
        except (OSError, UnicodeError) as error:
            if self._ips:  # a training outlasts an outage of the name server
                return self._ips
            raise _NoDestination(
                f"the aggregator's address {address} cannot be found: {error}; check the edge's name server"
            ) from error
        if refusal := find_closed_reason(ips, port, self._config.closed_addresses):
            raise _NoDestination(refusal)
        self._ips = ips
        return ips
