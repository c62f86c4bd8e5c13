"""Reads a hub's CAs from their Secret, and says which holders are behind."""

from __future__ import annotations

import dataclasses
from datetime import UTC, datetime
from typing import Any

from coordinator.operator import config
from coordinator.operator.enrollment import ca_rotation, ca_secrets, certificate_records, token_store
from coordinator.operator.enrollment.certificate_records import Standing
from federation.api import cluster as cluster_api
from federation.api import meta
from federation.kube import client, stores
from federation.trust import bundle
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.hub import hub_settings
from hanse.hub.administration import clusters

WAY_BACK = "restore it from a backup, or run `hanse ca replace`, after which each owner confirms the new CA"


@dataclasses.dataclass(frozen=True)
class CaLocation:
    """Where a hub keeps its CA. rotates_itself: false if cert-manager renews the CA."""

    secret: stores.Key
    trust_domain: str
    rotates_itself: bool

    def read(self, secret: client.Object | None) -> ca_secrets.Stored:
        """Return the CAs in their Secret. Raises: Refused."""
        _, name, namespace = self.secret
        if secret is None:
            raise Refused(
                f"the hub has no CA yet (Secret {name} in {namespace}); it makes one at its first start: "
                f"see `kubectl -n {namespace} get pods`. If it had one, {WAY_BACK}"
            )
        try:
            return ca_secrets.read(secret.get("data") or {}, self.trust_domain)
        except ValueError as error:
            raise Refused(f"Secret {name} in {namespace} holds no CA certificate: {error}") from error


@dataclasses.dataclass(frozen=True)
class Member:
    """Describes which CA an edge trusts.

    needs_token_after_leak: the hub cannot trace its newest key back to its join.
    """

    name: str
    standing: Standing
    needs_token_after_leak: bool
    expires_at: datetime


@dataclasses.dataclass(frozen=True)
class Status:
    """Describes the CAs, and who is behind.

    trainings, tokens: those for which the present phase waits.
    """

    place: CaLocation
    keyring: ca_rotation.Keyring
    members: tuple[Member, ...]
    trainings: tuple[str, ...]
    tokens: tuple[str, ...]

    @property
    def behind(self) -> list[Member]:
        return [member for member in self.members if member.standing is not Standing.CURRENT]

    @property
    def confirmation(self) -> str:
        """The line with which an owner confirms the CA."""
        return f"hanse join --ca-hash {self.keyring.pin} --apply"

    def document(self) -> dict[str, Any]:
        """Return the fields of `-o json`."""
        keyring = self.keyring
        is_planned = self.place.rotates_itself and keyring.successor is None
        return {
            "phase": str(keyring.phase),
            "since": keyring.since and meta.timestamp(keyring.since),
            "caHash": keyring.pin,
            "expiresAt": meta.timestamp(keyring.signer.certificate.not_valid_after_utc),
            "rotatesAt": meta.timestamp(ca_rotation.due_at(keyring)) if is_planned else None,
            "trusted": bundle.pins(keyring.bundle_pem),
            "command": self.confirmation,
            "clusters": [
                {
                    "name": member.name,
                    "state": str(member.standing),
                    "needsTokenAfterLeak": member.needs_token_after_leak,
                    "certificateExpiresAt": meta.timestamp(member.expires_at),
                }
                for member in self.members
            ],
            "trainingsBehind": list(self.trainings),
            "tokensBehind": list(self.tokens),
        }


async def place_of(api: client.Client, namespace: str) -> CaLocation:
    """Return where a hub keeps its CAs. Raises: Refused if the hub's settings cannot be read."""
    has_settings = await stores.find(api, "ConfigMap", kube_api.COORDINATOR, namespace) is not None
    settings = await hub_settings.read(api, namespace) if has_settings else {}
    return CaLocation(
        stores.Key("Secret", hub_settings.kubernetes_setting(settings, "ca_secret"), namespace),
        settings.get("trust_domain", config.CoordinatorConfig.model_fields["trust_domain"].default),
        hub_settings.kubernetes_setting(settings, "create_ca"),
    )


async def keyring(api: client.Client, namespace: str) -> ca_rotation.Keyring:
    """Read a hub's CAs. Raises: Refused."""
    place = await place_of(api, namespace)
    return place.read(await stores.find(api, *place.secret)).keyring


async def members(session: Session, current: ca_rotation.Keyring) -> tuple[Member, ...]:
    now = datetime.now(UTC)
    edge_clusters = filter(certificate_records.is_member, await clusters.listed(session))
    statuses = {entry["metadata"]["name"]: cluster_api.read_status(entry) for entry in edge_clusters}
    return tuple(
        Member(
            name=name,
            standing=certificate_records.standing(status, current, now),
            needs_token_after_leak=not certificate_records.is_proven(status.certificate),
            expires_at=certificate_records.ends_at(status, current, now),
        )
        for name, status in statuses.items()
    )


async def status(session: Session, namespace: str) -> Status:
    """Read the CAs and the state of each holder. Raises: Refused."""
    place = await place_of(session.api, namespace)
    stored = place.read(await stores.find(session.api, *place.secret))
    tokens = await token_store.TokenStore(session.api, namespace).holders(stored.keyring, datetime.now(UTC))
    return Status(
        place,
        stored.keyring,
        await members(session, stored.keyring),
        stored.trainings,
        tuple(token.name for token in tokens),
    )
