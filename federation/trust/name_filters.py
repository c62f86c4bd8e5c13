"""Finds out whether the way to a hub lets only its host name pass, and then uses `outer_tls`.

A probe is a TLS handshake that sends no data and trusts nothing. Its result only chooses the way. On either
way, gRPC verifies the hub as usual.

A process probes a hub before its first connection, and later in the background. Once it has needed the outer
connection, it keeps to it while that works, so that a firewall does not log a refused name again and again.

Under a bandwidth limit, either way leads through a pacing relay (`federation.wire.bandwidth`). It comes last,
so that it counts the bytes of the outer connection too.

TLS runs inside TLS because gRPC sends the name that it verifies. With the hub's host name in every
certificate, an aggregator could pose as the coordinator, so only the outer connection has that name.
"""

from __future__ import annotations

import asyncio
import contextlib
import enum
import functools
import os
import socket
import threading
import time
from collections.abc import Callable, Sequence
from typing import Final

import structlog
from cryptography import x509

from federation.trust import certificates, connection_errors, outer_tls
from federation.wire.bandwidth import relay, schedule, throttling
from federation.wire.network import addresses, proxies, tunnels

_log = structlog.get_logger(__name__)

PROBE_SECONDS: Final = 5.0
"""Some firewalls drop a refused connection without an answer."""

RECHECK_SECONDS: Final = 60.0
"""A connection that begins this long after the last successful probe starts another probe."""

RETRY_SECONDS: Final = 5.0
"""The same after a probe that has found no way."""


class Way(enum.Enum):
    """How connections reach the hub."""

    DIRECT = enum.auto()
    WRAPPED = enum.auto()
    UNKNOWN = enum.auto()
    """No hub answers."""


async def find_relay(
    address: str,
    server_name: str,
    ips: Sequence[str] = (),
    *,
    throttle: throttling.Throttle,
) -> str:
    """Return the gRPC target to use in place of the hub's host:port; empty if connections go directly.

    server_name: the name that the caller wants to reach there.
    ips: the only addresses to connect to; empty for all that the host has.
    Raises: proxies.ProxyUnusable; OSError if a pacing relay cannot start.
    """
    if not (throttle or _may_be_filtered(address)):
        return ""
    if not addresses.is_host_port(address):
        raise OSError(f"a bandwidth limit needs the hub's address as HOST:PORT, and not {address[:80]!r}")
    hub = _hub_at(address)
    hub.ips, hub.proxy = tuple(ips), proxies.choose(address, os.environ)
    if not _may_be_filtered(address):
        return hub.find_paced_target(throttle)
    if hub.probe_at is None:
        await asyncio.to_thread(hub.probe, server_name)
    elif hub.probe_at <= time.monotonic():
        hub.probe_at = time.monotonic() + RECHECK_SECONDS
        threading.Thread(target=hub.probe, args=(server_name,), name="probe", daemon=True).start()
    return hub.find_paced_target(throttle) if throttle else hub.relay_target


def explain_pacing_failure(address: str, throttle: throttling.Throttle) -> str:
    """Return why the pacing relay could not open its last connection; empty if it could, or if there is none.

    The hub may read the result, so it has no address of the owner's proxy.
    """
    pacing = _hub_at(address).pacing_relays.get(throttle)
    match pacing and pacing.failure:
        case relay.ScheduleUnreachable() as error:
            return f"{error}; ask the edge's owner to check the agent and the NetworkPolicy hanse-bandwidth"
        case tunnels.TunnelRefused():
            return connection_errors.explain_step(connection_errors.Step.TCP, "the proxy opens no tunnel")
        case socket.gaierror() as error:
            return connection_errors.explain_step(connection_errors.Step.NAME, error.strerror or "")
        case OSError() as error:
            return connection_errors.explain_step(connection_errors.Step.TCP, error.strerror or "")
    return ""


async def probe_now(address: str, server_name: str) -> None:
    """Find the way again without waiting for the next probe. Raises: proxies.ProxyUnusable."""
    if _may_be_filtered(address):
        hub = _hub_at(address)
        hub.proxy = proxies.choose(address, os.environ)
        await asyncio.to_thread(hub.probe, server_name)


def _may_be_filtered(address: str) -> bool:
    if not addresses.is_host_port(address):
        return False
    host, _ = addresses.split(address)
    try:
        return not addresses.ip(host).is_loopback
    except ValueError:
        return not addresses.service_namespace(host)


class _Hub:
    """What this process knows of the way to one address.

    probe_at: when the next probe is due, on the monotonic clock; None before the first.
    relay_target: see `find_relay`.
    """

    def __init__(self, address: str) -> None:
        self.ips: tuple[str, ...] = ()
        self.proxy = self.relay_target = ""
        self.probe_at: float | None = None
        self._address = address
        self._host, self._port = addresses.split(address)
        self._lock = threading.Lock()
        self.pacing_relays: dict[throttling.Throttle, relay.Relay] = {}
        self._paced_outer_relays: dict[throttling.Throttle, outer_tls.Relay] = {}

    def find_paced_target(self, throttle: throttling.Throttle) -> str:
        """Return the gRPC target that takes the current way within a bandwidth limit. Raises: OSError."""
        if throttle not in self.pacing_relays:
            self.pacing_relays[throttle] = relay.Relay(throttle, self._connect)
        path = self.pacing_relays[throttle].path
        if not self.relay_target:
            return f"unix:{path}"
        if throttle not in self._paced_outer_relays:
            connect = functools.partial(schedule.connect_to_path, path)
            self._paced_outer_relays[throttle] = outer_tls.Relay(self._host, connect)
        return f"unix:{self._paced_outer_relays[throttle].path}"

    def probe(self, server_name: str) -> Way:
        """Find the way, and use it from now on. Blocks."""
        with self._lock:
            way = self._find_way(server_name)
            if way is Way.WRAPPED and not self.relay_target:
                _log.info("only the hub's host name passes; connections are wrapped", address=self._address)
                self.relay_target = f"unix:{self._relay.path}"
            elif way is Way.DIRECT:
                self.relay_target = ""
            is_found = way in (Way.DIRECT, Way.WRAPPED)
            self.probe_at = time.monotonic() + (RECHECK_SECONDS if is_found else RETRY_SECONDS)
            return way

    def _find_way(self, server_name: str) -> Way:
        if self.relay_target and _reaches_hub(self._connect_to_relay, server_name):
            return Way.WRAPPED
        try:
            first_connection = self._connect()
        except OSError:  # no server name was sent yet
            return Way.UNKNOWN
        if _reaches_hub(lambda: first_connection, server_name):
            return Way.DIRECT
        way = self._find_outer_way(server_name)
        # The hub or an aggregator may have started between the two probes.
        return Way.DIRECT if way is not Way.UNKNOWN and _reaches_hub(self._connect, server_name) else way

    def _find_outer_way(self, server_name: str) -> Way:
        context = outer_tls.unverified_context(addresses.OUTER_TLS_PROTOCOL, "h2")
        try:
            with self._connect() as tcp, context.wrap_socket(tcp, server_hostname=self._host) as outer:
                protocol = outer.selected_alpn_protocol()
        except (OSError, ValueError):
            return Way.UNKNOWN
        if protocol != addresses.OUTER_TLS_PROTOCOL:
            return Way.UNKNOWN
        return Way.WRAPPED if _reaches_hub(self._connect_to_relay, server_name) else Way.UNKNOWN

    @functools.cached_property
    def _relay(self) -> outer_tls.Relay:
        return outer_tls.Relay(self._host, self._connect)

    def _connect(self, buffer_bytes: int = 0) -> socket.socket:
        *others, last = [addresses.join(ip, self._port) for ip in self.ips] or [self._address]
        for address in others:
            with contextlib.suppress(OSError):
                return tunnels.connect(address, PROBE_SECONDS, self.proxy, buffer_bytes)
        return tunnels.connect(last, PROBE_SECONDS, self.proxy, buffer_bytes)

    def _connect_to_relay(self) -> socket.socket:
        try:
            path = self._relay.path
        except OSError as error:
            _log.warning("relay not started", error=str(error), detail="it needs a socket in TMPDIR")
            raise
        connection = schedule.connect_to_path(path)
        connection.settimeout(2 * PROBE_SECONDS)
        return connection


@functools.cache
def _hub_at(address: str) -> _Hub:
    return _Hub(address)


def _reaches_hub(connect: Callable[[], socket.socket], server_name: str) -> bool:
    """A Route or an Ingress answers an unknown name itself, so a handshake alone proves nothing."""
    context = outer_tls.unverified_context("h2")
    try:
        with connect() as tcp, context.wrap_socket(tcp, server_hostname=server_name) as handshaken:
            return _is_of_a_federation(handshaken.getpeercert(binary_form=True))
    except (OSError, ValueError):
        return False


def _is_of_a_federation(der: bytes | None) -> bool:
    try:
        certificates.identity_of(x509.load_der_x509_certificate(der or b""))
    except (ValueError, certificates.InvalidCertificate):
        return False
    return True
