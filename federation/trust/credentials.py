"""Mutual TLS for gRPC servers and channels, with certificates from a directory whose files may change.

A server reads the files at each handshake (gRPC's dynamic server credentials). So a renewed certificate or
trust bundle applies to the next connection, and open connections are not affected. A channel keeps its
certificate. `ReloadingChannel` creates a new channel after the files have changed, and closes the old one
when its last user has finished.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import Any

import grpc
import grpc.aio
import structlog

from federation.trust import bundle, certificates, directory, name_filters, tls
from federation.trust import identity as identities
from federation.wire import limits
from federation.wire.bandwidth import rates, throttling
from federation.wire.network import addresses, proxies

_log = structlog.get_logger(__name__)

Options = Sequence[tuple[str, Any]]

FIRST_DIAL_DELAY_MS, LONGEST_DIAL_DELAY_MS = 200, 8_000
"""The delay between gRPC's connection attempts, plus or minus a fifth. An attempt without an answer takes 20
s.
"""


class CredentialDirectory:
    """The credentials of one peer, as files. `directory` describes the layout and the rules for writing."""

    def __init__(self, path: Path) -> None:
        self.path = Path(path)

    def __repr__(self) -> str:
        return f"CredentialDirectory({str(self.path)!r})"

    def exists(self) -> bool:
        """Return whether there are usable credentials. They may have expired."""
        try:
            directory.read(self.path)
        except directory.CredentialsUnusable:
            return False
        return True

    def write(self, key_pem: bytes, chain_pem: bytes, bundle_pem: bytes) -> None:
        """Replace the credentials atomically, as files with mode 0600 in a directory with mode 0700.

        Raises: directory.CredentialsUnusable if the key does not belong to the certificate; OSError.
        """
        directory.write(self.path, directory.Material(key_pem, chain_pem, bundle_pem))

    def read(self) -> directory.Material:
        """Return the current credentials. All files are of the same version.

        Raises: directory.CredentialsUnusable.
        """
        return directory.read(self.path)

    def summary(self) -> certificates.Summary:
        """Return the content of the current certificate.

        Raises: directory.CredentialsUnusable; certificates.InvalidCertificate.
        """
        return certificates.summarise(self.read().chain_pem)

    def identity(self) -> identities.Identity:
        """Return the identity of the current certificate. Raises: as `summary`."""
        return self.summary().identity

    def expires_at(self) -> datetime:
        """Return when the current certificate expires, in UTC. Raises: as `summary`."""
        return self.summary().not_after

    def bundle_sha256(self) -> str:
        """Return the hash of the current trust bundle. Raises: directory.CredentialsUnusable."""
        return bundle.sha256(self.read().bundle_pem)

    def stamp(self) -> tuple[object, ...]:
        """Return a value that changes whenever the credentials change."""
        return directory.stamp(self.path)

    def server_credentials(self, *, require_clients: bool = True) -> grpc.ServerCredentials:
        """Return the credentials for a server. They follow changes of the files.

        With `require_clients`, a client needs a certificate from the trust bundle. Without it, no client
        certificate is requested, and the server also sends its CA certificate, so that a joining edge can
        compare it with its pin.

        Raises: directory.CredentialsUnusable if there are none yet.
        """
        _warn_unless_tls13()
        source = _ServerConfigurations(self, require_clients)
        return grpc.dynamic_ssl_server_credentials(
            source.first(), source.if_changed, require_client_authentication=require_clients
        )

    def channel(
        self, address: str, server_name: str, options: Options = (), *, pinned_pem: bytes | None = None
    ) -> grpc.aio.Channel:
        """Open a channel with the current credentials, to a server whose certificate contains `server_name`.

        `address` is host:port. The channel does not share connections with other channels.
        pinned_pem: the server's own certificate, which is then trusted instead of the bundle.

        Raises: directory.CredentialsUnusable.
        """
        material = self.read()
        roots = material.bundle_pem if pinned_pem is None else pinned_pem
        return _dial(
            address,
            server_name,
            grpc.ssl_channel_credentials(roots, material.key_pem, material.chain_pem),
            options,
        )

    def reloading_channel(
        self,
        address: str,
        server_name: str,
        options: Options = (),
        *,
        throttle: throttling.Throttle,
    ) -> ReloadingChannel:
        """Return a channel that follows changes of the files. See `ReloadingChannel`."""
        return ReloadingChannel(self, address, server_name, options, throttle=throttle)


class ReloadingChannel:
    """Channels to one server, each with the credentials that are current when its use begins. They pass
    a filter of server names, and keep to the throttle's bandwidth limit; see `name_filters`.

        async with reloading.use() as channel:      # checks whether the files have changed
            ...one call, or one long stream...      # keeps its channel

    A use that began before a renewal keeps the old certificate until it ends.
    """

    def __init__(
        self,
        credentials: CredentialDirectory,
        address: str,
        server_name: str,
        options: Options = (),
        *,
        throttle: throttling.Throttle,
    ) -> None:
        self._credentials = credentials
        self._address = address
        self._server_name = server_name
        self._options = rates.adapt_options(options, throttle.limit)
        self._throttle = throttle
        self._current: _Counted | None = None

    @property
    def address(self) -> str:
        return self._address

    @property
    def chunk_wait_seconds(self) -> float:
        """How much longer the next chunk of a download may take because of the bandwidth limit."""
        return rates.longest_wait_seconds(limits.FILE_CHUNK_BYTES, self._throttle.limit.download)

    def explain_pacing_failure(self) -> str:
        """See `name_filters.explain_pacing_failure`."""
        return name_filters.explain_pacing_failure(self._address, self._throttle) if self._throttle else ""

    @contextlib.asynccontextmanager
    async def use(self) -> AsyncIterator[grpc.aio.Channel]:
        """Return a channel with the current credentials.

        Raises: directory.CredentialsUnusable; under a bandwidth limit also OSError.
        """
        relay = await name_filters.find_relay(self._address, self._server_name, throttle=self._throttle)
        counted, replaced = self._newest(relay or self._address)
        counted.users += 1
        try:
            if replaced is not None and replaced.users == 0:
                await replaced.channel.close()
            yield counted.channel
        finally:
            counted.users -= 1
            if counted.users == 0 and counted is not self._current:
                await counted.channel.close()

    async def close(self) -> None:
        """Close the current channel, or let its last user close it."""
        current, self._current = self._current, None
        if current is not None and current.users == 0:
            await current.channel.close()

    def _newest(self, target: str) -> tuple[_Counted, _Counted | None]:
        """Return the channel with the current credentials, and the old channel if it was just replaced."""
        stamp = (target, *self._credentials.stamp())
        current = self._current
        if current is not None and current.stamp == stamp:
            return current, None
        channel = self._credentials.channel(target, self._server_name, self._options)
        self._current = _Counted(channel, stamp)
        return self._current, current


@dataclass(eq=False, slots=True)
class _Counted:
    channel: grpc.aio.Channel
    stamp: tuple[object, ...]
    users: int = 0


class _ServerConfigurations:
    """Called by gRPC at each handshake, on one of its threads. It is fast while nothing has changed."""

    def __init__(self, credentials: CredentialDirectory, require_clients: bool) -> None:
        self._credentials = credentials
        self._require_clients = require_clients
        self._stamp: tuple[object, ...] = ()

    def first(self) -> grpc.ServerCertificateConfiguration:
        self._stamp = self._credentials.stamp()
        return self._load()

    def if_changed(self) -> grpc.ServerCertificateConfiguration | None:
        """Return None to keep the current certificates, also while the files cannot be used."""
        stamp = self._credentials.stamp()
        if stamp == self._stamp:
            return None
        try:
            configuration = self._load()
        except Exception as error:  # an exception must not reach gRPC's core
            _log.warning("credentials_not_reloaded", path=str(self._credentials.path), error=str(error))
            return None
        self._stamp = stamp
        return configuration

    def _load(self) -> grpc.ServerCertificateConfiguration:
        material = self._credentials.read()
        if self._require_clients:
            chain, roots = material.chain_pem, material.bundle_pem
        else:
            chain, roots = _with_bundle(material), None
        return grpc.ssl_server_certificate_configuration([(material.key_pem, chain)], roots)


def _with_bundle(material: directory.Material) -> bytes:
    """Return the chain, followed by each CA of the trust bundle that verifies it."""
    chain = certificates.load(material.chain_pem)
    issuers = [
        authority
        for authority in certificates.load(material.bundle_pem)
        if authority not in chain and any(certificates.is_issued_by(link, authority) for link in chain)
    ]
    return certificates.to_pem(*chain, *issuers)


def _dial(
    address: str, server_name: str, channel_credentials: grpc.ChannelCredentials, options: Options
) -> grpc.aio.Channel:
    _warn_unless_tls13()
    proxy = proxies.choose(address, os.environ) if addresses.is_host_port(address) else ""
    base_options = (
        # gRPC itself reads only lower-case variables, and supports no networks in no_proxy.
        *proxies.grpc_options(proxy),
        ("grpc.ssl_target_name_override", server_name),
        # A new channel after a renewal must not reuse a connection with the old certificate.
        ("grpc.use_local_subchannel_pool", 1),
        # gRPC's default is up to two minutes, which is longer than some callers wait.
        ("grpc.initial_reconnect_backoff_ms", FIRST_DIAL_DELAY_MS),
        ("grpc.max_reconnect_backoff_ms", LONGEST_DIAL_DELAY_MS),
    )
    return grpc.aio.secure_channel(address, channel_credentials, options=(*base_options, *options))


def _warn_unless_tls13() -> None:
    if not tls.EXCLUDED:
        _log.warning("tls_1_2_not_excluded", detail="grpc was imported before federation.trust")


def channel_to_authority(address: str, server_name: str, authority_pem: bytes) -> grpc.aio.Channel:
    """Open a channel without a client certificate, to a server whose certificate was issued by exactly this
    CA.
    """
    return _dial(address, server_name, grpc.ssl_channel_credentials(authority_pem), ())
