"""Connects to a hub that is known only by its address and the hash of its CA.

There are two steps. The first is a TLS handshake without verification, in which no data is sent. It only
returns the server's certificate chain, in which the CA certificate with the pinned key is searched. Then gRPC
connects again with that certificate as its only root, and TLS verifies as usual. An attacker in the middle
can send any chain in the first step, but needs the CA's key for the second.

Source: the discovery of `kubeadm join --discovery-token-ca-cert-hash`.
"""

from __future__ import annotations

import asyncio
import os
import socket
import ssl
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

import grpc.aio
from cryptography import x509

from federation.trust import bundle, certificates, connection_errors, credentials, name_filters, outer_tls
from federation.trust import identity as identities
from federation.wire.bandwidth import throttling
from federation.wire.network import addresses, proxies, tunnels

TIMEOUT_SECONDS = 10.0


class HubNotTrusted(Exception):
    """The server at this address does not have the pinned CA, or is not a hub."""


class HubUnreachable(Exception):
    """The server does not answer, or does not support TLS 1.3."""


class ProxyRefused(HubUnreachable):
    """The HTTP proxy does not connect to the hub. The text has the next step."""


@dataclass(frozen=True, slots=True)
class PinnedHub:
    """A channel to the enrollment listener, and what the first handshake revealed. Close the channel after
    use.
    """

    channel: grpc.aio.Channel
    authority_pem: bytes
    trust_domain: str


async def dial(address: str, pin: str, *other_pins: str, trust_domain: str | None) -> PinnedHub:
    """Open a channel to the enrollment listener at `address` (host:port), trusting only the CA with hash
    `pin`, or else the first of `other_pins` that the hub shows.

    `trust_domain` is needed only if the CA certificate does not contain one (the URI spiffe://TD).

    Raises: bundle.InvalidPin; HubNotTrusted (wrong pin); HubUnreachable.
    """
    accepted_pins = [bundle.check_pin(accepted) for accepted in (pin, *other_pins)]
    chain = await asyncio.to_thread(presented_chain, address, TIMEOUT_SECONDS)
    presented_pins = {bundle.pin(certificate) for certificate in chain}
    expected_pin = next(filter(presented_pins.__contains__, accepted_pins), accepted_pins[0])
    try:
        authority = bundle.find_pinned(chain, expected_pin)
    except bundle.PinNotFound as error:
        raise HubNotTrusted(not_a_hub(address, chain) or str(error)) from error
    domain = trust_domain or certificates.trust_domain_of(authority)
    if domain is None:
        raise HubNotTrusted(
            f"the CA certificate of {address} names no trust domain; give the trust domain too"
        )
    server_name = identities.CoordinatorIdentity(domain).enrollment_server_name
    authority_pem = certificates.to_pem(authority)
    await name_filters.probe_now(address, server_name)
    target = await name_filters.find_relay(address, server_name, throttle=throttling.UNLIMITED) or address
    channel = credentials.channel_to_authority(target, server_name, authority_pem)
    return PinnedHub(channel, authority_pem, domain)


def not_a_hub(address: str, chain: Sequence[x509.Certificate]) -> str:
    """Return a message if there are certificates and none belongs to a federation: then another pin would
    not help.
    """
    if not chain or any(certificates.trust_domain_of(certificate) for certificate in chain):
        return ""
    issuer = chain[-1].issuer.rfc4514_string()[:200]
    return (
        f"{address} shows a certificate of {issuer or 'an unnamed issuer'}, which is not a hub's. If the "
        "address is right, a proxy or firewall on the way opens TLS connections to inspect them: ask your "
        f"network administrator to let {address} pass without inspection"
    )


def presented_chain(address: str, timeout_seconds: float) -> list[x509.Certificate]:
    """Return the certificates that a server sends, leaf first, without verifying them. Blocks.

    Raises: HubUnreachable; HubNotTrusted if they cannot be read.
    """
    context = outer_tls.unverified_context("h2")  # see the module's docstring: nothing is sent or trusted
    step, proxy = connection_errors.Step.TCP, ""
    try:
        host, _ = addresses.split(address)
        proxy = proxies.choose(address, os.environ)
        with tunnels.connect(address, timeout_seconds, proxy) as connection:
            step = connection_errors.Step.TLS
            with context.wrap_socket(connection, server_hostname=host) as handshaken:
                chain = _unverified_chain(handshaken)
    except tunnels.TunnelRefused as error:
        raise ProxyRefused(str(error)) from error
    except OSError as error:
        if isinstance(error, socket.gaierror):
            step = connection_errors.Step.NAME
        route = f" through the proxy {addresses.join(*proxies.place(proxy))}" if proxy else ""
        cause = connection_errors.explain_step(step, "" if isinstance(error, TimeoutError) else str(error))
        raise HubUnreachable(f"no hub answers at {address}{route}: {cause}") from error
    except ValueError as error:
        raise HubUnreachable(
            f"no hub answers at {address}: {error}; check the address and the proxy"
        ) from error
    try:
        return [x509.load_der_x509_certificate(der) for der in chain[: certificates.MAXIMUM_CHAIN_LENGTH]]
    except ValueError as error:
        raise HubNotTrusted(f"the server at {address} shows certificates that cannot be read") from error


def _unverified_chain(handshaken: ssl.SSLSocket) -> list[bytes]:
    """Return the chain as DER. The function is public from Python 3.13; before, it is on the inner object."""
    public: Any = getattr(handshaken, "get_unverified_chain", None)
    if public is not None:
        return list(public())
    inner: Any = handshaken._sslobj  # type: ignore[attr-defined]
    return [
        ssl.PEM_cert_to_DER_cert(certificate.public_bytes())
        for certificate in inner.get_unverified_chain() or ()
    ]
