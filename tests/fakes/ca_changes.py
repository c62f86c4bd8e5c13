"""Changes the CA of a local hub as `hanse ca` does, and signs with a key that has leaked."""

from __future__ import annotations

import datetime as dt
import pathlib
from collections.abc import Callable

from coordinator.operator import ca_rotator, config, server
from coordinator.operator.enrollment import authority, ca_rotation, ca_secrets, certificate_authority
from federation.trust import credentials
from federation.trust import identity as identities


async def rotate(hub: server.Coordinator) -> None:
    await _write(hub, lambda old, now: ca_rotation.prepare(old, authority.successor(old.current, now), now))


async def replace(hub: server.Coordinator) -> None:
    await _write(hub, lambda old, now: ca_rotation.replace(authority.successor(old.current, now), now))


async def _write(
    hub: server.Coordinator, change: Callable[[ca_rotation.Keyring, dt.datetime], ca_rotation.Keyring]
) -> None:
    secret = await hub.store.get(*ca_rotator.secret_key(hub.settings))
    keyring = ca_secrets.read(secret["data"], hub.settings.trust_domain).keyring
    await hub.store.replace(
        ca_secrets.written(secret, change(keyring, dt.datetime.now(dt.UTC)), keeps_copy=False)
    )


def forged(
    leaked: certificate_authority.CertificateAuthority, cluster: str, bundle_pem: bytes, path: pathlib.Path
) -> credentials.CredentialDirectory:
    """Return a cluster's credentials from a leaked CA. They trust the bundle, so only the hub can refuse."""
    issuer = authority.Authority(
        leaked, now=lambda: dt.datetime.now(dt.UTC), lifetimes=config.CertificateLifetimes()
    )
    material = issuer.material(identities.ClusterIdentity(leaked.trust_domain, cluster))
    directory = credentials.CredentialDirectory(path)
    directory.write(material.key_pem, material.chain_pem, bundle_pem)
    return directory
