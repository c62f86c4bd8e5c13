"""Connects the parts of a hub: its listeners, its controller, and its sessions.

`Parts` are the differences between a hub on local processes (`local_hub`) and on Kubernetes (`cluster_hub`):
where resources are stored and where aggregators run. Large libraries (flwr, numpy, torch) are not imported in
this process: it must start within a second, and a user's app must not be able to affect it.
"""

from __future__ import annotations

import asyncio
import dataclasses
import itertools
import random
import time
from collections.abc import Callable, Coroutine, Iterator, Mapping, Sequence
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

from coordinator.operator import ca_rotator, config, listeners, training_metrics
from coordinator.operator.aggregators import aggregator_workloads
from coordinator.operator.controllers import controller, wiring
from coordinator.operator.enrollment import authority, ca_rotation, edge_clusters, service, token_store
from coordinator.operator.kube import events
from coordinator.operator.planning import snapshot, status_metrics
from coordinator.operator.sessions import agents, aggregators, links
from coordinator.operator.storage import app_store, journal_claims, round_histories
from federation.kube import stores
from federation.runtime import interface as runtimes
from federation.runtime import processes
from federation.system import failpoints, tasks
from federation.telemetry import logs, metrics
from federation.trust import credentials, rotation
from federation.trust import identity as identities
from federation.wire import denials

if TYPE_CHECKING:  # importing aiohttp takes a fifth of a second
    from coordinator.operator.aggregators import index_fetches

_log = logs.get_logger(__name__)

COMPONENT = "hanse-coordinator"
"""The source of Events, and the manager of fields."""

ENDPOINTS = "endpoints.json"


Feed = Callable[[controller.Controller], Coroutine[Any, Any, None]]
NewLauncher = Callable[
    [config.CoordinatorConfig, authority.Authority, app_store.BundleDirectory, Callable[[], str]],
    aggregator_workloads.Launcher,
]
"""Its last argument returns the address of the hub's control listener."""


@dataclasses.dataclass(frozen=True)
class Parts:
    """The parts of a hub.

    keyring: the CAs at the start. The store has their Secret.
    assignment_settings: they apply to all assignments.
    feed: reports each change of a resource to the controller; None to let it watch the store.
    on_routes: called with the aggregators' addresses by server name at each change, and whether the list is
        complete.
    histories: where the rounds of trainings are stored.
    fetches: None if the hub has no package index.
    """

    keyring: ca_rotation.Keyring
    store: stores.Store
    runtime: runtimes.Runtime
    apps: app_store.Apps
    new_launcher: NewLauncher
    histories: round_histories.HistoryStorage
    assignment_settings: agents.AssignmentSettings = agents.ONE_ADDRESS_EACH
    feed: Feed | None = None
    on_routes: Callable[[Mapping[str, str], bool], None] = lambda routes, is_complete: None
    fetches: index_fetches.IndexFetches | None = None


class Coordinator:
    """One active hub. Call `start`, then `run` until it is cancelled, then `stop`."""

    def __init__(
        self,
        settings: config.CoordinatorConfig,
        *,
        parts: Parts,
        publish: Callable[[Mapping[str, Any]], None] | None = None,
    ) -> None:
        """Connect all parts, without opening a port.

        Args:
            settings: the coordinator's configuration.
            parts: where resources are stored and aggregators run.
            publish: called with the log lines of trainings.
        """
        self.settings = settings
        self._publish = publish
        self._parts = parts
        self._state = state = settings.state_directory.absolute()
        self.authority = authority.Authority(
            parts.keyring.current, now=_utc_now, lifetimes=settings.certificate_lifetimes
        )
        self.authority.keyring = parts.keyring
        self.identity = identities.CoordinatorIdentity(settings.trust_domain)
        self.credentials = credentials.CredentialDirectory(state / "credentials")
        self.store, self.runtime = parts.store, parts.runtime
        self._wire()

    def _wire(self) -> None:
        settings, parts = self.settings, self._parts
        kubernetes = settings.kubernetes or config.KubernetesConfig()
        self.tokens = token_store.TokenStore(self.store, kubernetes.namespace)
        cluster_store = edge_clusters.EdgeClusters(self.store, time.time)
        limits = snapshot.GracePeriods(
            settings.link_grace_seconds,
            settings.start_grace_seconds,
            pauses_for_lost_edges=settings.kubernetes is not None and kubernetes.pauses_for_lost_edges,
            retries_failed_trainings=settings.kubernetes is not None or settings.retries_failed_trainings,
        )
        self.agents = links.AgentLinks(
            time.time,
            lambda cluster: self.controller.notify_cluster(cluster),
            lambda uid: self.controller.notify_report(uid),
            self._publish_routes,
        )
        self.aggregators = links.AggregatorLinks(self._on_aggregator_change, time.time)
        self.histories = round_histories.Histories(parts.histories)
        self._training_metrics = training_metrics.TrainingMetrics(self.histories.newest)
        self.listeners = self._build_listeners(cluster_store)
        lifetimes = settings.certificate_lifetimes
        recorder = events.Recorder(self.store, COMPONENT, _utc_now, kubernetes.pod_name)
        operator = wiring.build_operator(
            wiring.Settings(
                limits=limits,
                stop_grace_seconds=settings.stop_grace_seconds,
                certificate_seconds=max(lifetimes.aggregator_seconds, lifetimes.client_seconds),
                finished_kept=settings.finished_trainings_kept,
                hub_namespace=kubernetes.namespace,
                journal_claim=lambda spec: journal_claims.claim_of(spec, settings),
            ),
            store=self.store,
            recorder=recorder,
            runtime=self.runtime,
            agents=self.agents,
            aggregator_sessions=self.aggregators,
            apps=parts.apps,
            launcher=parts.new_launcher(
                settings, self.authority, parts.apps.bundles, lambda: self.listeners.control_address
            ),
            revoke=self.listeners.control_guard.revoke,
            cluster_store=cluster_store,
            now=time.time,
            fetches=parts.fetches,
        )
        self.controller, self.models_in_use = operator.controller, operator.models_in_use
        self._ca_rotator = ca_rotator.Rotator(
            ca_rotator.Hub(
                settings=settings,
                store=self.store,
                recorder=recorder,
                issuer=self.authority,
                tokens=self.tokens,
                clusters=cluster_store,
                aggregators=self.aggregators,
                controller=self.controller,
                restart_aggregators=operator.aggregators.restart_all,
                use=self._apply_keyring,
                now=_utc_now,
            )
        )

    def _build_listeners(self, cluster_store: edge_clusters.EdgeClusters) -> listeners.Listeners:
        settings, parts = self.settings, self._parts
        enrollment = service.Enrollment(
            self.tokens,
            self.authority,
            cluster_store,
            lambda: "" if parts.assignment_settings.same_address else self.listeners.control_address,
            _utc_now,
            self.aggregators.find,
        )
        control = agents.Control(
            hub=settings.hub or settings.trust_domain,
            registry=self.agents,
            cluster_store=cluster_store,
            issuer=self.authority,
            bundles=parts.apps.bundles,
            on_log=self._on_log,
            now=time.time,
            heartbeat_interval_seconds=settings.heartbeat_interval_seconds,
            link_grace_seconds=settings.link_grace_seconds,
            assignment_settings=parts.assignment_settings,
        )
        progress = aggregators.Progress(self.aggregators, self._on_log, self.histories, self.authority)
        return listeners.Listeners(settings, self.credentials, enrollment, control, progress)

    def _on_aggregator_change(self, uid: str) -> None:
        self.controller.notify(uid)
        self._publish_routes()

    def _publish_routes(self) -> None:
        self._parts.on_routes(self.aggregators.addresses(), self.agents.is_released)

    async def start(self) -> config.Endpoints:
        """Open both listeners and write `endpoints.json`. Raises: StartError."""
        (self._state / ENDPOINTS).unlink(missing_ok=True)  # a hub that was killed may have left it
        self.authority.write_credentials(self.credentials.path, self.identity)
        await self.listeners.open()
        endpoints = config.Endpoints(
            trust_domain=self.settings.trust_domain,
            enrollment_address=self.listeners.enrollment_address,
            control_address=self.listeners.control_address,
            control_server_name=self.identity.server_name,
            ca_pin=self.authority.pin,
            ready_at=_utc_now(),
        )
        processes.write_private_file(self._state / ENDPOINTS, endpoints.model_dump_json(indent=1).encode())
        failpoints.reach("coordinator.ready")
        _log.info("coordinator ready", address=self.listeners.control_address)
        return endpoints

    async def run(self) -> None:
        """Plan trainings and renew certificates until cancelled."""
        async with asyncio.TaskGroup() as group:
            group.create_task(self.controller.run(self.store if self._parts.feed is None else None))
            if self._parts.feed is not None:
                group.create_task(self._parts.feed(self.controller))
            group.create_task(self._renew_certificate())
            group.create_task(self._ca_rotator.run())

    async def stop(self) -> None:
        """End all sessions, end the aggregators, and close the listeners."""
        over = denials.denial(denials.Reason.SHUTTING_DOWN)
        self.agents.end_all(over)
        self.aggregators.end_all(over)
        await asyncio.gather(
            self.listeners.close(),
            self.runtime.close(self.settings.stop_grace_seconds),
        )
        (self._state / ENDPOINTS).unlink(missing_ok=True)

    def metric_samples(self) -> Iterator[metrics.Sample | metrics.Lines]:
        """Return the current metrics of this hub for Prometheus.

        The call only copies references. Another thread may consume the iterator, which does the work.
        """
        clusters = list(self.controller.list_cached(edge_clusters.KIND))
        trainings = list(self.controller.list_cached(controller.TRAINING))
        return itertools.chain(
            status_metrics.of_clusters(clusters, self.agents.connected, self.settings.trust_domain),
            self._training_metrics.render(trainings),
            journal_claims.samples(trainings, self.aggregators.disk_of, self.settings),
            list(self._sample_process()),
        )

    def _sample_process(self) -> Iterator[metrics.Sample]:
        for uri, ends in (
            (f"spiffe://{self.settings.trust_domain}", self.authority.expires_at),
            (self.identity.uri, self.credentials.expires_at()),
        ):
            yield metrics.Sample(metrics.CERTIFICATE_EXPIRY, ends.timestamp(), (uri,))
        for kind, count in sorted(self.authority.issued.items()):
            yield metrics.Sample(metrics.CERTIFICATES_ISSUED, count, (kind,))
        for reason, count in sorted(self.listeners.count_denials().items()):
            yield metrics.Sample(metrics.DENIALS, count, (reason.value,))
        yield metrics.Sample(metrics.RECONCILES, self.controller.passes)
        yield metrics.Sample(metrics.RECONCILE_SECONDS, self.controller.pass_seconds)

    async def _apply_keyring(self, keyring: ca_rotation.Keyring) -> None:
        """Sign and trust as this keyring says, and tell the peers. Raises: OSError, StartError."""
        before = self.authority.keyring
        if keyring.phase is ca_rotation.Phase.REPLACING and keyring.pin != before.pin:
            # TLS has verified the open connections with the leaked CA.
            await self.listeners.close(grace_seconds=None)
        self.authority.keyring = keyring
        # No call is served between these lines: the listeners trust a CA before a certificate of it leaves.
        if self.credentials.bundle_sha256() != keyring.bundle_sha256:
            self.authority.write_credentials(self.credentials.path, self.identity)
            self.agents.wake_all()
            self.aggregators.wake_all()
        await self.listeners.open()
        if (keyring.phase, keyring.bundle_sha256) != (before.phase, before.bundle_sha256):
            _log.info("CA changed", state=keyring.phase, previous=before.phase, sha256=keyring.pin)

    async def _renew_certificate(self) -> None:
        """Renew the hub's server certificate at two thirds of its lifetime. The listeners use the
        new files.
        """
        chance = random.SystemRandom()
        while True:
            summary = self.credentials.summary()
            due = rotation.renew_at(summary.not_before, summary.not_after, jitter=chance.random())
            await asyncio.sleep(1.0)
            await tasks.sleep_until(due, _utc_now)
            # Not in a thread: `_apply_keyring` writes the same files.
            self.authority.write_credentials(self.credentials.path, self.identity)
            _log.info("certificate renewed", identity=self.identity.uri)

    def _on_log(self, uid: str, source: str, lines: Sequence[str]) -> None:
        if self._publish is not None:
            self._publish({"type": "LOG", "object": {"uid": uid, "source": source, "lines": list(lines)}})


def _utc_now() -> datetime:
    return datetime.now(UTC)
