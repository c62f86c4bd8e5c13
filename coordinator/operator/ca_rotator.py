"""Carries out `enrollment.ca_rotation` on a running hub.

The CA's Secret is the only state. `hanse ca`, cert-manager and this module write it, and the hub uses a phase
only after it is stored. So each step can be repeated, by any replica.
"""

from __future__ import annotations

import asyncio
import dataclasses
from collections.abc import Awaitable, Callable
from datetime import datetime, timedelta

from cryptography import x509

from coordinator.operator import config
from coordinator.operator.controllers import controller
from coordinator.operator.enrollment import (
    authority,
    ca_rotation,
    ca_secrets,
    certificate_records,
    edge_clusters,
    token_store,
)
from coordinator.operator.enrollment.ca_rotation import Phase
from coordinator.operator.kube import events
from coordinator.operator.sessions import links
from coordinator.operator.storage import cluster_objects
from federation.kube import errors, object_watch, stores
from federation.runtime import interface as runtimes
from federation.system import tasks
from federation.telemetry import logs

_log = logs.get_logger(__name__)

STEP_SECONDS = 2.0
"""How often a rotation looks whether its holders have followed, and a failed step is repeated."""

REST_SECONDS = 3600.0
"""How often a stable CA is checked for its age. A change of its Secret is seen at once."""


def secret_key(settings: config.CoordinatorConfig) -> stores.Key:
    kubernetes = settings.kubernetes or config.KubernetesConfig()
    return stores.Key("Secret", kubernetes.ca_secret, kubernetes.namespace)


@dataclasses.dataclass(frozen=True)
class Hub:
    """The parts of a hub that a change of its CA concerns.

    use: makes the hub sign and trust as a keyring says. Raises: OSError.
    """

    settings: config.CoordinatorConfig
    store: stores.Store
    recorder: events.Recorder
    issuer: authority.Authority
    tokens: token_store.TokenStore
    clusters: edge_clusters.EdgeClusters
    aggregators: links.AggregatorLinks
    controller: controller.Controller
    restart_aggregators: Callable[[str], Awaitable[None]]
    use: Callable[[ca_rotation.Keyring], Awaitable[None]]
    now: Callable[[], datetime]


class Rotator:
    """`run` runs it until it is cancelled."""

    def __init__(self, hub: Hub) -> None:
        self._hub = hub
        self._key = secret_key(hub.settings)
        self._owns_ca = (hub.settings.kubernetes or config.KubernetesConfig()).create_ca
        self._started_at = hub.now()
        self._changed = asyncio.Event()

    async def run(self) -> None:
        await tasks.together(self._watch(), self._work())

    async def _watch(self) -> None:
        selector = f"metadata.name={self._key.name}"
        while True:
            try:
                async for _ in object_watch.follow(
                    self._hub.store, "Secret", self._key.namespace, fields=selector
                ):
                    self._changed.set()
            except errors.KubernetesError as error:
                _log.warning("the CA's Secret is not watched", error=str(error))
                self._changed.set()
                await asyncio.sleep(STEP_SECONDS)

    async def _work(self) -> None:
        await self._hub.aggregators.completed()  # before that, a holder would be overlooked
        while True:
            self._changed.clear()
            try:
                await self._step()
                is_stable = self._hub.issuer.keyring.phase is Phase.STABLE
                delay_seconds = REST_SECONDS if is_stable else STEP_SECONDS
            except (errors.KubernetesError, runtimes.RuntimeFailure, OSError) as error:
                _log.warning("step of the CA is tried again", error=str(error))
                delay_seconds = STEP_SECONDS
            await tasks.at_most(delay_seconds, self._changed.wait())

    async def _step(self) -> None:
        hub = self._hub
        # 1. Use what is stored.
        secret = await stores.find(hub.store, *self._key)
        if secret is None:
            return await self._restore()
        if (keyring := self._read(secret)) is None:
            return None
        secret = await self._store(secret, keyring)
        await hub.use(keyring)
        # 2. Do the phase's work.
        if keyring.phase is Phase.REPLACING:
            await self._end_forgeries()
        # 3. Store the next phase. The watch reports that, and the next step uses it.
        now = hub.now()
        if keyring.phase is Phase.STABLE and self._owns_ca and now >= ca_rotation.due_at(keyring):
            following = ca_rotation.prepare(keyring, authority.successor(keyring.current, now), now)
        else:
            behind = await self._behind(keyring)
            following = ca_rotation.advance(keyring, behind, now, x509.random_serial_number())
        if following is not keyring:
            await self._store(secret, following)
        return None

    def _read(self, secret: stores.Object) -> ca_rotation.Keyring | None:
        """Return the keyring that the Secret asks for; None if the hub has to keep the one that it has."""
        in_use, now = self._hub.issuer.keyring, self._hub.now()
        try:
            stored = ca_secrets.read(secret.get("data") or {}, self._hub.settings.trust_domain)
        except ValueError as error:
            _log.error("the CA's Secret is unusable; restore it before the hub restarts", error=str(error))
            return None
        keyring = stored.keyring
        if keyring.phase is not Phase.REPLACING and not in_use.has(keyring.current):
            if ca_rotation.is_older(keyring.current, in_use.current):
                _log.error("the Secret has an earlier CA, which the hub takes only when it restarts")
                return None
            keyring = in_use  # the Secret has lost the CA that the holders know
        return ca_rotation.adopt(keyring, stored.supplied, now)

    async def _store(self, secret: stores.Object, keyring: ca_rotation.Keyring) -> stores.Object:
        """Write the CAs into their Secret. Raises: Conflict if the Secret has changed since it was read."""
        trainings = [holder.name for holder in self._aggregators_behind(keyring)]
        new_secret = ca_secrets.written(secret, keyring, trainings, keeps_copy=not self._owns_ca)
        return (
            secret if new_secret["data"] == secret.get("data") else await self._hub.store.replace(new_secret)
        )

    async def _restore(self) -> None:
        if not self._owns_ca:
            _log.warning("the CA's Secret was deleted; the hub waits for cert-manager's next one")
            return
        empty = cluster_objects.manifest(self._key)
        secret = await self._hub.store.create(
            ca_secrets.written(empty, self._hub.issuer.keyring, keeps_copy=False)
        )
        _log.warning("the CA's Secret was deleted, and is written again; `hanse ca replace` makes a new CA")
        message = (
            "This Secret was deleted, and the hub has written it again. `hanse ca replace` makes a new CA."
        )
        await self._hub.recorder.record(
            self._key, secret["metadata"]["uid"], "Warning", "CaRestored", message
        )

    async def _end_forgeries(self) -> None:
        """End what the old key can have gained. Nobody joins meanwhile."""
        hub = self._hub
        # An aggregator trusts the old CA until it ends. The next one resumes from its journal.
        await hub.restart_aggregators("the hub's CA was replaced")
        # Whoever posed as the hub may have collected tokens, and their lines have the old hash anyway.
        await hub.tokens.delete_all()
        for edge_cluster in (await hub.store.list(edge_clusters.KIND)).items:
            name = edge_cluster["metadata"]["name"]
            await hub.clusters.update(name, lambda status: certificate_records.revoke(status, hub.now()))

    async def _behind(self, keyring: ca_rotation.Keyring) -> list[ca_rotation.Holder]:
        if keyring.phase not in (Phase.PUBLISHED, Phase.SIGNING):
            return []
        hub, now = self._hub, self._hub.now()
        cached = hub.controller.list_cached(edge_clusters.KIND)
        behind = [holder for entry in cached if (holder := certificate_records.holder(entry, keyring, now))]
        behind += self._aggregators_behind(keyring)
        if not behind and keyring.phase is Phase.SIGNING:
            # A cluster that has just joined may not be in the cache yet, so ask again, after the tokens.
            behind = await hub.tokens.holders(keyring, now)
            listed = () if behind else (await hub.store.list(edge_clusters.KIND)).items
            behind += filter(None, (certificate_records.holder(entry, keyring, now) for entry in listed))
        return behind

    def _aggregators_behind(self, keyring: ca_rotation.Keyring) -> list[ca_rotation.Holder]:
        if keyring.phase not in (Phase.PUBLISHED, Phase.SIGNING):
            return []
        # This process does not know which certificates an earlier leader has issued in this phase.
        since = max(keyring.since or self._started_at, self._started_at)
        until = since + timedelta(seconds=self._hub.settings.certificate_lifetimes.aggregator_seconds)
        behind = (
            self._hub.aggregators.without_bundle(keyring.bundle_sha256) if self._hub.now() < until else {}
        )
        return [ca_rotation.Holder(name, is_told, until) for name, is_told in sorted(behind.items())]
