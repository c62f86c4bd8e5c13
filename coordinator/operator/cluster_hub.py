"""The hub on Kubernetes: resources in the API server, aggregators as Jobs, and one leader among the replicas.

A replica waits until it holds the Lease. Then it opens its listeners, labels its pod so that the router's
Service forwards to it, and acts. If a replica loses the Lease to another one, it ends, and kubelet restarts
it as a waiting one. If a replica could not renew the Lease because the API server was unreachable, it stops
acting, but its router keeps forwarding to the aggregators. It becomes a candidate again, and ends if another
replica was faster. The pod's disk has no important data.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import itertools
import os
import random
import socket
import time
from collections.abc import Callable, Iterable
from datetime import UTC, datetime

from coordinator.operator import ca_rotator, config, health, listeners, server
from coordinator.operator.aggregators import index_fetches, pod_launcher
from coordinator.operator.controllers import informer
from coordinator.operator.enrollment import ca_start, token_store
from coordinator.operator.kube import leases
from coordinator.operator.model_services import reconciler, service_objects
from coordinator.operator.planning import prerequisites, status_metrics
from coordinator.operator.sessions import agents
from coordinator.operator.sni_router import envoy, files
from coordinator.operator.storage import app_store, cluster_objects, package_claims, round_histories
from federation.kube import client, errors
from federation.runtime import jobs, pods, processes
from federation.system import tasks
from federation.telemetry import logs, metrics
from federation.wire.network import addresses

_log = logs.get_logger(__name__)

LEADER_LABEL = "hanse.dev/leader"

LABEL_SECONDS = 3.0
"""How long a stopping replica tries to remove the leader's label. The next start removes it too."""

TOKEN_CLEANUP_SECONDS = 3600.0
"""How often expired and used join tokens are deleted."""


async def serve(
    settings: config.CoordinatorConfig,
    shutdown: asyncio.Event,
    *,
    on_leading: Callable[[server.Coordinator], object] = lambda leader: None,
) -> None:
    """Take part in the leader election and act as the leader, until `shutdown` is set.

    on_leading: called with the hub when it starts to act.

    Raises: StartError, LeaseLost, KubernetesError. An unreachable API server raises no error.
    """
    assert settings.kubernetes is not None
    if why := settings.kubernetes.unguarded(os.environ):
        raise listeners.StartError(why)
    settings = settings.model_copy(
        update={"kubernetes": settings.kubernetes.completed(os.environ, socket.gethostname())}
    )
    kubernetes = settings.kubernetes
    assert kubernetes is not None
    processes.make_private_directory(settings.state_directory.absolute())
    async with await client.Client.connect(kubernetes.kubeconfig, field_manager=server.COMPONENT) as api:
        elector = leases.Elector(
            api,
            kubernetes.namespace,
            kubernetes.lease,
            kubernetes.pod_name,
            now=lambda: datetime.now(UTC),
            monotonic=asyncio.get_running_loop().time,
            jitter=random.Random().random,  # noqa: S311  (not used for security)
            timing=leases.Timing(
                kubernetes.lease_seconds, kubernetes.renew_seconds, kubernetes.retry_seconds
            ),
        )
        replica = Replica(settings, kubernetes, elector, api, on_leading)
        probes = health.Health(
            kubernetes.health_listen, why_not_ready=replica.why_not_ready, read=replica.metric_samples
        )
        await probes.start()
        _log.info("probes answered", port=probes.port)
        try:
            await tasks.together(replica.run(), shutdown.wait())
        finally:
            await probes.stop()


class Replica:
    """One replica of the coordinator."""

    def __init__(
        self,
        settings: config.CoordinatorConfig,
        kubernetes: config.KubernetesConfig,
        elector: leases.Elector,
        api: client.Client,
        on_leading: Callable[[server.Coordinator], object],
    ) -> None:
        """`kubernetes` is the complete Kubernetes part of the settings.

        api: changes the pod's label, also while this replica is not the leader.
        """
        self._settings = settings
        self._kubernetes = kubernetes
        self._elector = elector
        self._api = api
        self._images = prerequisites.ServerImages(kubernetes.aggregator_image, kubernetes.aggregator_images)
        self._on_leading = on_leading
        self._leader: server.Coordinator | None = None
        self._services: reconciler.ModelServices | None = None
        self._refusal = ""
        """Why the API server refused this replica at its last attempt; empty if it did not."""
        self._router: files.RouterFiles | None = None
        if kubernetes.door_directory is not None:
            host, port = addresses.split(kubernetes.door_listen)
            self._router = files.RouterFiles(
                kubernetes.door_directory,
                envoy.Address(health.listening_host(host), port),
                aggregator_port=pod_launcher.PORT,
                own_host=False,
            )

    async def run(self) -> None:
        """Act as the leader whenever possible, until cancelled.

        Raises: StartError, KubernetesError; LeaseLost if another replica has become the leader.
        """
        await self._remove_stale_label()
        # This is the previous leader's label. It is not removed earlier, because without an API server no
        # other replica has routes.
        self._close()
        has_led = False
        try:
            while True:
                try:
                    await self._elector.lead(self._run_as_leader, unless_taken=has_led)
                except (leases.RenewalTimeout, errors.KubernetesError) as error:
                    if isinstance(error, errors.KubernetesError):
                        if error.lasting:
                            raise
                        self._refusal = _refusal(error)
                    # No replica can act now, so the label and the routes to aggregators stay correct.
                    _log.warning("acting no more until the API server lets it", error=str(error))
                    has_led = True
                    await asyncio.sleep(self._kubernetes.retry_seconds)
        finally:
            self._close()
            with contextlib.suppress(errors.KubernetesError, TimeoutError):
                async with asyncio.timeout(LABEL_SECONDS):
                    await self._label(leads=False)

    def why_not_ready(self) -> str:
        """Return why this replica cannot become or remain the leader now; empty if it can."""
        return self._refusal or self._elector.unreachable()

    def metric_samples(self) -> Iterable[metrics.Sample | metrics.Lines]:
        """Return the metrics for Prometheus: whether this replica is the leader and, if so, those
        of the hub.
        """
        leads = [metrics.Sample(metrics.LEADER, float(self._leader is not None))]
        if self._leader is None or self._services is None:
            return leads
        of_services = status_metrics.of_services(list(self._services.cached()))
        return itertools.chain(leads, self._leader.metric_samples(), of_services)

    async def _run_as_leader(self) -> None:
        """Act as the hub until cancelled."""
        # Requests that began while this replica was the leader are cancelled when it stops leading.
        async with await client.Client.connect(
            self._kubernetes.kubeconfig,
            field_manager=server.COMPONENT,
            allowed=lambda: self._elector.is_leader,
        ) as api:
            services = self._services = self._model_services(api)
            leader = server.Coordinator(self._settings, parts=await self._gather(api, services))
            services.use(leader.agents)
            services.report_use_to(leader.models_in_use)
            try:
                endpoints = await leader.start()
                if self._router is not None:
                    self._router.open(
                        endpoints.control_server_name,
                        _local_address(leader.listeners.control_address),
                        _local_address(leader.listeners.enrollment_address),
                    )
                await self._label(leads=True)
                self._leader, self._refusal = leader, ""
                self._on_leading(leader)
                await tasks.together(leader.run(), self._delete_expired_tokens(leader.tokens), services.run())
            finally:
                self._leader = None
                await leader.stop()

    def _model_services(self, api: client.Client) -> reconciler.ModelServices:
        kubernetes = self._kubernetes
        settings = service_objects.ServiceSettings(
            _platform(kubernetes),
            cluster_objects.AGGREGATOR_ACCOUNT,
            kubernetes.aggregator_image,
            kubernetes.namespace,
        )
        return reconciler.ModelServices(api, self._images, settings, client_image=kubernetes.client_image)

    async def _gather(self, api: client.Client, services: reconciler.ModelServices) -> server.Parts:
        kubernetes = self._kubernetes
        ca_secret = cluster_objects.manifest(ca_rotator.secret_key(self._settings))
        try:
            keyring = await ca_start.load(
                api, ca_secret, kubernetes, self._settings.trust_domain, datetime.now(UTC)
            )
        except ca_start.NoAuthority as error:
            raise listeners.StartError(str(error)) from error
        runtime = jobs.Jobs(api, None, owner="coordinator", platform=_platform(kubernetes))
        bundles = app_store.BundleDirectory(self._settings.state_directory.absolute() / "bundles")
        fetches = index_fetches.IndexFetches(api, runtime, kubernetes, bundles, time.time)
        return server.Parts(
            keyring=keyring,
            store=api,
            runtime=runtime,
            fetches=fetches,
            apps=app_store.Apps(
                bundles,
                functools.partial(cluster_objects.config_map, api),
                self._images.refusal,
                functools.partial(pod_launcher.app_of_aggregator, api),
                package_store_of=functools.partial(package_claims.store_of, api, self._settings),
            ),
            histories=round_histories.ConfigMaps(api),
            new_launcher=functools.partial(
                pod_launcher.PodLauncher, kubernetes=kubernetes, api=api, images=self._images
            ),
            assignment_settings=agents.AssignmentSettings(self._router is not None, kubernetes.client_image),
            feed=lambda controller: informer.Informer(
                api, controller.observe, services.observe, kubeconfig=kubernetes.kubeconfig
            ).run(),
            on_routes=self._router.set_routes if self._router else lambda routes, is_complete: None,
        )

    async def _remove_stale_label(self) -> None:
        """Remove the label that an earlier container of this pod has set, as soon as the API server allows
        it.
        """
        while True:
            try:
                await self._label(leads=False)
                self._refusal = ""
                return
            except errors.KubernetesError as error:
                if error.lasting:
                    raise
                self._refusal = _refusal(error)
                _log.warning("waiting for the API server", error=str(error))
                await asyncio.sleep(self._kubernetes.retry_seconds)

    def _close(self) -> None:
        if self._router is not None:
            self._router.close()

    async def _label(self, leads: bool) -> None:
        pod, namespace = self._kubernetes.pod_name, self._kubernetes.namespace
        labels = {LEADER_LABEL: "true" if leads else None}
        try:
            await self._api.patch("Pod", pod, namespace, {"metadata": {"labels": labels}})
        except errors.NotFound:
            _log.warning("no such pod, so no Service leads here", name=f"{namespace}/{pod}")

    async def _delete_expired_tokens(self, tokens: token_store.TokenStore) -> None:
        while True:
            try:
                if removed := await tokens.delete_expired(datetime.now(UTC)):
                    _log.info("join tokens removed", count=removed)
            except errors.KubernetesError as error:
                _log.warning("join tokens not tidied", error=str(error))
            await asyncio.sleep(TOKEN_CLEANUP_SECONDS)


def _platform(kubernetes: config.KubernetesConfig) -> pods.Platform:
    return pods.Platform(
        runtime_class=kubernetes.runtime_class,
        priority_class=kubernetes.priority_class,
        image_pull_secrets=kubernetes.image_pull_secrets,
        home_namespace=kubernetes.namespace,
    )


def _refusal(error: errors.KubernetesError) -> str:
    """Return the API server's error. The elector decides how long the API server may be unreachable."""
    return "" if isinstance(error, errors.Unreachable) else str(error)


def _local_address(address: str) -> envoy.Address:
    """Return a listener of this pod at the address that Envoy, in the same pod, uses."""
    host, port = addresses.split(address)
    loopbacks = {"0.0.0.0": "127.0.0.1", "::": "::1"}  # noqa: S104
    return envoy.Address(loopbacks.get(host, host), port)
