"""What the hub records of a cluster's certificate, in `status.certificate` of its EdgeCluster. Pure.

Whoever has the CA's key can forge a cluster's certificate, and renew it for a key of their own. So the newest
key proves nothing after a leak. A cluster's *own keys* descend from the key with which it redeemed its token:
each was requested over a connection that the one before had opened. There are two, because the answer to a
renewal may be lost.

Any valid certificate may still connect, because a restored hub's record is older than the edges' keys. A key
that is not an own key loses only its right to a certificate after a leak.

Releases up to 0.2.0 replace the whole record, so no field outlives the certificate that it describes.

Law: only a token, or a caller with an own key, changes the own keys.
"""

from __future__ import annotations

import enum
import re
from collections.abc import Mapping
from datetime import datetime, timedelta
from typing import Any

from coordinator.operator.enrollment import ca_rotation
from coordinator.operator.planning import snapshot
from federation.api import cluster, conditions, meta, reasons
from federation.trust import certificates

Record = dict[str, Any]

_SHA256 = re.compile(r"[0-9a-f]{64}")

UNRECORDED_LIFETIME = timedelta(days=7)
"""How long a phase waits for a member whose record was lost: the default lifetime of its certificate."""


class Standing(enum.StrEnum):
    """Where a member stands with the hub's CAs."""

    CURRENT = "Current"
    RENEWING = "Renewing"
    DISCONNECTED = "Disconnected"
    OLDER_RELEASE = "OlderRelease"
    EXPIRED = "Expired"
    UNCONFIRMED = "Unconfirmed"


def read_status(status: Mapping[str, Any]) -> Record:
    return dict(status.get("certificate") or {})


def own_keys(record: Mapping[str, Any]) -> list[str]:
    """Return the SHA-256 of each own key, the newest first. An earlier release's record is believed."""
    if "ownKeys" in record:
        return list(record["ownKeys"])
    return [record["keySha256"]] if record.get("keySha256") else []


def knows(record: Mapping[str, Any], key_sha256: str) -> bool:
    """Whether the holder of this key gets a certificate without a token.

    The key before the newest counts only after a leak. Otherwise a renewal would not end a stolen key's use.
    """
    keys = own_keys(record) if "revokedAt" in record else own_keys(record)[:1]
    return key_sha256 == record.get("keySha256") or key_sha256 in keys


def is_proven(record: Mapping[str, Any]) -> bool:
    """Whether the newest certificate is for an own key, so that the cluster needs no token after a leak."""
    return record.get("keySha256") in own_keys(record)


def issued(
    before: Mapping[str, Any],
    certificate: certificates.Summary,
    keyring: ca_rotation.Keyring,
    *,
    caller_key_sha256: str | None,
    client_lifetime: timedelta,
) -> Record:
    """Return the record of a new certificate.

    caller_key_sha256: the key with which the caller has identified itself; None if it has used a token.
    client_lifetime: after this time, the cluster's clients have no earlier certificates either.
    """
    owner_keys = own_keys(before)
    is_of_first_release = bool(before) and not before.keys() & {"keySha256", "ownKeys"}
    if caller_key_sha256 is None:
        owner_keys = [certificate.key_sha256]
    elif caller_key_sha256 in owner_keys or is_of_first_release:
        owner_keys = list(dict.fromkeys((certificate.key_sha256, caller_key_sha256)))
    followed_at = snapshot.timestamp(certificates.issued_at(certificate) + client_lifetime.total_seconds())
    if before.get("bundleSha256") == keyring.bundle_sha256:
        followed_at = before.get("followedAt", followed_at)
    return {
        "sha256": certificate.fingerprint.removeprefix("sha256:"),
        "expiresAt": meta.timestamp(certificate.not_after),
        "keySha256": certificate.key_sha256,
        "ownKeys": owner_keys,
        "caHash": keyring.pin,
        "bundleSha256": keyring.bundle_sha256,
        "followedAt": followed_at,
    }


def confirm(status: dict[str, Any], bundle_sha256: str, now: float) -> None:
    """Record that the agent and all its clients have this bundle. now: Unix seconds."""
    record = read_status(status)
    if not record or "revokedAt" in record or not _SHA256.fullmatch(bundle_sha256):
        return
    if record.get("bundleSha256") != bundle_sha256 or snapshot.moment(record["followedAt"]) > now:
        status["certificate"] = record | {
            "bundleSha256": bundle_sha256,
            "followedAt": snapshot.timestamp(now),
        }


def vouch(status: dict[str, Any], key_sha256: str) -> None:
    """Record that the holder of this key had a token for the cluster's name."""
    if (record := read_status(status)) and key_sha256 not in own_keys(record):
        status["certificate"] = record | {"ownKeys": [key_sha256]}


def revoke(status: dict[str, Any], now: datetime) -> None:
    """Keep only what a leaked CA key cannot have forged."""
    if record := read_status(status):
        owner_keys = own_keys(record)
        identity = {name: record[name] for name in ("sha256", "expiresAt")}
        newest = {"keySha256": owner_keys[0]} if owner_keys else {}
        status["certificate"] = identity | newest | {"ownKeys": owner_keys, "revokedAt": meta.timestamp(now)}


def is_member(edge_cluster: Mapping[str, Any]) -> bool:
    """Whether the cluster has joined, and has neither left nor been expelled."""
    status = edge_cluster.get("status") or {}
    is_expelled = edge_cluster["spec"].get("acceptance") == cluster.Acceptance.EXPELLED
    return bool(status.get("joinedAt")) and not is_expelled and not snapshot.has_left(status)


def is_of_older_release(status: Mapping[str, Any]) -> bool:
    """Whether the agent that was connected last learns of another CA only when it renews."""
    return "agent" in status and not status["agent"].get("followsCa")


def standing(status: Mapping[str, Any], keyring: ca_rotation.Keyring, now: datetime) -> Standing:
    record = read_status(status)
    if "revokedAt" in record:
        return Standing.UNCONFIRMED
    if now >= ends_at(status, keyring, now):
        return Standing.EXPIRED
    if record.get("bundleSha256") == keyring.bundle_sha256:
        if keyring.successor is None or now >= datetime.fromisoformat(record["followedAt"]):
            return Standing.CURRENT
    elif "bundleSha256" not in record and keyring.since is None:
        return Standing.CURRENT  # an earlier release has issued it, with the only CA that there was
    if is_of_older_release(status):
        return Standing.OLDER_RELEASE
    is_connected = conditions.get(status, reasons.EdgeClusterCondition.CONNECTED)["status"] == "True"
    return Standing.RENEWING if is_connected else Standing.DISCONNECTED


def ends_at(status: Mapping[str, Any], keyring: ca_rotation.Keyring, now: datetime) -> datetime:
    """Return when the cluster's certificate expires."""
    if expires := read_status(status).get("expiresAt"):
        return datetime.fromisoformat(expires)
    return (keyring.since or now) + UNRECORDED_LIFETIME


def holder(
    edge_cluster: Mapping[str, Any], keyring: ca_rotation.Keyring, now: datetime
) -> ca_rotation.Holder | None:
    """Return the cluster if a rotation has to wait for it."""
    status = edge_cluster.get("status") or {}
    place = standing(status, keyring, now) if is_member(edge_cluster) else None
    if place not in (Standing.RENEWING, Standing.DISCONNECTED, Standing.OLDER_RELEASE):
        return None
    name = edge_cluster["metadata"]["name"]
    return ca_rotation.Holder(name, place is Standing.RENEWING, ends_at(status, keyring, now))
