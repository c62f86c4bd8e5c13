"""Reads the CA when a hub on Kubernetes starts. It creates one only for a hub without members."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime

from coordinator.operator import config
from coordinator.operator.enrollment import (
    authority,
    ca_rotation,
    ca_secrets,
    certificate_records,
    edge_clusters,
)
from federation.api import cluster, meta, sentences
from federation.kube import stores
from federation.telemetry import logs
from federation.trust import bundle

_log = logs.get_logger(__name__)

_WAY_BACK = (
    "restore it from a backup, or with `hanse import`. If it is lost, run `hanse ca replace`; each owner "
    "then confirms the new CA with one command, without a token"
)


class NoAuthority(Exception):
    """The hub must not start. The text has the reason and the next step."""


async def load(
    store: stores.Store,
    empty_secret: stores.Object,
    kubernetes: config.KubernetesConfig,
    domain: str,
    now: datetime,
) -> ca_rotation.Keyring:
    """Return the CAs in the Secret. domain: the trust domain.

    Raises: NoAuthority; KubernetesError, also if another replica has just created the Secret.
    """
    title = f"Secret {kubernetes.namespace}/{kubernetes.ca_secret}"
    secret = await stores.find(store, *stores.key_of(empty_secret))
    members = list(filter(certificate_records.is_member, (await store.list(edge_clusters.KIND)).items))
    if secret is None:
        if members:
            raise NoAuthority(f"{title} is missing, and {_names(members)} depend on its CA; {_WAY_BACK}")
        if not kubernetes.create_ca:
            raise NoAuthority(
                f"{title} does not exist yet; cert-manager makes it from its Certificate, see "
                f"`kubectl describe certificate -n {kubernetes.namespace}`"
            )
        first = ca_rotation.Keyring(authority.generate(domain, now))
        secret = await store.create(ca_secrets.written(empty_secret, first, keeps_copy=False))
        _log.info("certificate authority made", name=title)
    try:
        stored = ca_secrets.read(secret.get("data") or {}, domain)
    except ValueError as error:
        next_step = _WAY_BACK if members else "delete it, and the hub creates one"
        raise NoAuthority(
            f"{title} is not a CA for the federation: {error}; put tls.crt (CA:TRUE) and tls.key (ECDSA "
            f"P-256) of trust domain {domain} there, or {next_step}"
        ) from error
    keyring = ca_rotation.adopt(stored.keyring, stored.supplied, now)
    if now >= (end := keyring.signer.certificate.not_valid_after_utc):
        raise NoAuthority(
            f"the CA in {title} expired at {meta.timestamp(end)}; renew its certificate with the same key, "
            "or run `hanse ca replace`"
        )
    if _is_of_another_hub(keyring, members, now):
        raise NoAuthority(f"{title} has another CA than {_names(members)} depend on; {_WAY_BACK}")
    return keyring


def _is_of_another_hub(keyring: ca_rotation.Keyring, members: Sequence[stores.Object], now: datetime) -> bool:
    """Whether valid certificates are recorded with their CA, and the keyring has none of these CAs."""
    records = [cluster.read_status(member).certificate for member in members]
    issuers = {record.ca_hash for record in records if record and record.ca_hash and now < record.expires_at}
    pins = {bundle.pin(trusted.certificate) for trusted in keyring.trusted}
    return bool(issuers) and not issuers & pins and keyring.phase is not ca_rotation.Phase.REPLACING


def _names(members: Sequence[stores.Object]) -> str:
    return f"the hub's clusters ({sentences.listed([member['metadata']['name'] for member in members])})"
