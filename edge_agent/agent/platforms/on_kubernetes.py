"""Runs the agent in a cluster. Clients are Jobs that outlive the agent, the owner's resources are watched,
and the agent's identity is stored in a Secret.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import datetime as dt
import functools
import math
import os
import pathlib
import random
from collections.abc import Callable, Sequence

from edge_agent.agent import bandwidth, credentials, membership
from edge_agent.agent import config as configs
from edge_agent.agent import hub_link as links
from edge_agent.agent.clients import client_workloads, environments, kept_logs, state_claims
from edge_agent.agent.datasets import bucket_claims
from edge_agent.agent.gate_control import gate_claim
from edge_agent.agent.owner import owner_events, owner_metrics, owner_watch, owner_webhook
from edge_agent.agent.platforms import (
    departure,
    identity_secret,
    kubernetes_backend,
    lost_agents,
    ownership,
    readiness,
)
from edge_agent.agent.sample_and_aggregate import budget_backup
from edge_agent.agent.serving import model_servers
from edge_agent.gate import config as gate_config
from federation.kube import client, connection, errors
from federation.runtime import interface, jobs, processes
from federation.runtime import pods as runtime_pods
from federation.system import tasks
from federation.telemetry import logs
from federation.trust import credentials as trust
from federation.wire import denials
from federation.wire.bandwidth import throttling
from federation.wire.network import addresses, proxies

_log = logs.get_logger(__name__)

OWNER = "edge-agent"
"""The owner label of the agent's Jobs. It separates them from Hanse's other Jobs in the namespace."""

_NO_API_SERVER = (
    "the agent cannot start clients, because its pod has no Kubernetes API server (KUBERNETES_SERVICE_HOST "
    "is not set), as on a KubeEdge node; run `hanse leave`, and join that host as a standalone edge with "
    "`hanse join --machine`"
)

RESOLV_CONF = pathlib.Path("/etc/resolv.conf")

KEEP_THE_MEMBERSHIP = frozenset(
    {denials.Reason.SESSION_REPLACED.value, denials.Reason.UNSUPPORTED_PROTOCOL.value}
)
"""Denials after which the membership continues, so clients keep running: another agent has taken over
the session, or hub and agent have incompatible versions until one of them is upgraded.
"""


async def run(
    config: configs.AgentConfig,
    kubernetes: configs.KubernetesConfig,
    stop: asyncio.Event,
    now: Callable[[], dt.datetime] = membership.utc_now,
) -> None:
    """Run until `stop`. Clients keep running, unless the cluster's membership has ended or its
    owner leaves.
    """
    gate_volume = pathlib.Path(kubernetes.gate_directory) if kubernetes.gate_directory else None
    paths = client_workloads.AgentPaths(config.state_directory.absolute(), gate_volume)
    await asyncio.to_thread(processes.make_private_directory, paths.state_directory)
    leaving, evicted = asyncio.Event(), asyncio.Event()
    try:
        # Clients and aggregators work without the API server. `patient` retries for ever, for calls that have
        # to succeed. `api` gives up after a while, for callers that report the error or have other work.
        # The gate needs the schedule even while a restarted agent waits for the API server.
        with bandwidth.share(config) as throttle:
            async with await _connect(kubernetes, math.inf) as patient, await _connect(kubernetes) as api:
                await tasks.together(
                    _run(config, kubernetes, paths, patient, api, leaving, evicted, now, throttle),
                    _until_stopped(kubernetes, paths, api, stop, leaving, evicted),
                )
    except links.PermanentlyDeniedError as error:
        if not departure.has_left(error, leaving):
            raise
        _log.info("left the federation", cluster=config.cluster)
    except errors.KubernetesError as error:
        is_unconfigured = isinstance(error, errors.NotConfigured) and kubernetes.kubeconfig is None
        if is_unconfigured and not os.environ.get("KUBERNETES_SERVICE_HOST"):
            raise interface.RuntimeFailure(_NO_API_SERVER) from error
        raise interface.RuntimeFailure(str(error)) from error


async def _until_stopped(
    kubernetes: configs.KubernetesConfig,
    paths: client_workloads.AgentPaths,
    api: client.Client,
    stop: asyncio.Event,
    leaving: asyncio.Event,
    evicted: asyncio.Event,
) -> None:
    """Wait until the agent is to stop. If the owner leaves the federation, also wait for the hub to confirm
    it.
    """
    await stop.wait()
    cause = await departure.cause(api, kubernetes.namespace, kubernetes.pod)
    if cause is departure.Cause.EVICTED:
        evicted.set()
        await asyncio.sleep(departure.EVICTION_SECONDS)
    if cause is not departure.Cause.LEAVES:
        return
    if not await asyncio.to_thread(trust.CredentialDirectory(paths.identity).exists):
        return  # this edge never joined
    leaving.set()
    await asyncio.sleep(departure.NOTIFY_SECONDS)
    _log.warning("hub not told that this edge leaves")


def _membership_has_ended(error: Exception) -> bool:
    """Whether the cluster's membership has ended, so that aggregators reject its clients. Other errors, such
    as a wrong CA pin, do not show that.
    """
    if isinstance(error, links.PermanentlyDeniedError):
        return error.reason not in KEEP_THE_MEMBERSHIP
    return isinstance(error, credentials.MembershipEnded)


async def _connect(
    kubernetes: configs.KubernetesConfig, patience_seconds: float = connection.PATIENCE_SECONDS
) -> client.Client:
    return await client.Client.connect(
        kubernetes.kubeconfig,
        field_manager="hanse-agent",
        user_agent="hanse-agent",
        patience_seconds=patience_seconds,
    )


async def _run(
    config: configs.AgentConfig,
    kubernetes: configs.KubernetesConfig,
    paths: client_workloads.AgentPaths,
    patient: client.Client,
    api: client.Client,
    leaving: asyncio.Event,
    evicted: asyncio.Event,
    now: Callable[[], dt.datetime],
    throttle: throttling.Throttle,
) -> None:
    tolerations = runtime_pods.leaving_lost_nodes(
        [toleration.model_dump(exclude_defaults=True) for toleration in kubernetes.tolerations]
    )
    inside = client_workloads.list_closed_addresses(os.environ, _resolv_conf())
    platform = runtime_pods.Platform(
        runtime_class=kubernetes.runtime_class,
        priority_class=kubernetes.priority_class,
        image_pull_secrets=kubernetes.image_pull_secrets,
        home_namespace=kubernetes.namespace,
        owner=await ownership.claim_workloads(
            patient, kubernetes.namespace, (OWNER, bucket_claims.OWNER, environments.OWNER)
        ),
    )
    runtime = jobs.Jobs(patient, [kubernetes.namespace], owner=OWNER, platform=platform)
    fetching = jobs.Jobs(patient, [kubernetes.namespace], owner=bucket_claims.OWNER, platform=platform)
    building = jobs.Jobs(patient, [kubernetes.namespace], owner=environments.OWNER, platform=platform)
    owner = owner_watch.Owner(
        api,
        kubernetes.namespace,
        buckets=bucket_claims.BucketClaims(
            api,
            fetching,
            bucket_claims.FetchSettings(
                kubernetes.namespace,
                kubernetes.agent_image,
                kubernetes.node_selector,
                tolerations,
                os.environ,
            ),
            random.Random(),  # noqa: S311  (spreads retries, not used for security)
        ),
        now=now,
    )
    hub = config.enrollment_address
    proxy = proxies.choose(hub, os.environ)
    settings = client_workloads.ClientSettings(
        cluster=config.cluster,
        namespace=kubernetes.namespace,
        default_image=kubernetes.client_image,
        log_level=config.log_level,
        node_selector=kubernetes.node_selector,
        tolerations=tolerations,
        closed_addresses=(*inside, *kubernetes.closed_addresses),
        open_addresses=kubernetes.open_addresses,
        node_addresses=await _api_server_node(api, inside),
        agent_image=kubernetes.agent_image,
        scratch_size=kubernetes.scratch_size,
        exit_address=addresses.join(*proxies.place(proxy)) if proxy else hub,
        hub_address=hub,
        package_mirrors=kubernetes.package_mirrors,
        package_mirror_fallback=kubernetes.package_mirror_fallback,
        runtime_class=kubernetes.runtime_class,
        package_throttle=bandwidth.reach_from_pods(throttle, kubernetes.pod_ip),
    )
    claims = _claim_settings(kubernetes)
    servers = (
        None
        if claims is None
        else model_servers.ModelServers(api, settings, platform, claims, owner.declared, now)
    )
    packages = (
        None
        if claims is None or servers is None
        else environments.Environments(
            api,
            building,
            settings,
            dataclasses.replace(claims, size=kubernetes.packages_size),
            servers.environment_keys,
        )
    )
    backend = kubernetes_backend.KubernetesBackend(
        patient,
        runtime=runtime,
        owner=owner,
        paths=paths,
        settings=settings,
        claims=None if claims is None else state_claims.StateClaims(patient, claims),
        stop_grace_seconds=config.stop_grace_seconds,
        servers=servers,
        packages=packages,
    )
    backend.is_simulated = config.is_simulated
    identity = identity_secret.IdentitySecret(patient, kubernetes.namespace, paths.identity)
    await identity.fetch()
    backend.witnessed_budgets.update(await budget_backup.read(patient, kubernetes.namespace))
    backend.gate_storage_problem = await gate_claim.attach(
        patient, kubernetes.namespace, kubernetes.pod, claims
    )
    await lost_agents.remove(api, kubernetes.namespace, kubernetes.pod)

    def show_storage(problem: str) -> None:
        owner.audit_storage = problem or "the audit log is on a volume that outlives the agent's pod"

    show_storage(backend.gate_storage_problem)
    gate = gate_config.GateConfig(
        cluster=config.cluster,
        routes_directory=paths.routes,
        state_directory=paths.gate_state,
        hub_address=hub,
        closed_addresses=settings.closed_addresses,
        proxy=proxy or "",
        throttle=throttle,
        audit_to_stdout=kubernetes.audit_to_stdout,
        log_level=config.log_level,
    )
    await _start_gate(patient, kubernetes.namespace, backend, gate)

    async def end_clients(*, keeps_state: bool) -> None:
        """Stop all clients, because aggregators reject them."""
        await _end_all(runtime, config.stop_grace_seconds)
        if not keeps_state:
            await backend.prune(lambda _: False)

    if await asyncio.to_thread(credentials.has_expired, paths.identity, now()):
        # The certificate expired while no agent was running. The hub may never return, so clients are stopped
        # now. Their trainings may still wait, so the hub's next list decides which state stays.
        _log.warning("membership lapsed", cluster=config.cluster)
        long_ago = now() - dt.timedelta(days=config.kept_state_days)
        is_long_over = await asyncio.to_thread(credentials.has_expired, paths.identity, long_ago)
        has_owners_limit = "kept_state_days" in config.model_fields_set
        await end_clients(keeps_state=not (has_owners_limit and is_long_over))
    events = owner_events.OwnerEvents(api, kubernetes.namespace, paths.gate_state, owner.read_state, now)
    ready = readiness.Readiness(paths.session_open, int(os.environ.get(readiness.PORT_VARIABLE, 0)))
    metrics_port = kubernetes.metrics_port
    try:
        await tasks.together(
            owner.run(),
            events.run(),
            ready.run(),
            _webhook(api, config.cluster, kubernetes.namespace, paths, owner, now).run(),
            *([owner_metrics.serve(metrics_port, lambda: events.samples)] if metrics_port else []),
            *([] if packages is None else [packages.run()]),
            budget_backup.keep(api, kubernetes.namespace, backend.witnessed_budgets),
            kept_logs.run(api, kubernetes.namespace),
            owner.follow_audit_log(paths.gate_state),
            *(
                [gate_claim.keep_trying(api, kubernetes.namespace, kubernetes.pod, claims, show_storage)]
                if backend.gate_storage_problem
                else []
            ),
            membership.take_part(
                config,
                backend,
                backup=identity.backup,
                on_connection=ready.show,
                on_connection_error=owner.set_connection_error,
                on_copy=lambda: events.report_copy(links.HAS_COPY),
                leaving=leaving,
                evicted=evicted,
                now=now,
                throttle=throttle,
            ),
        )
    except (credentials.NotEnrolled, links.PermanentlyDeniedError) as error:
        if departure.has_left(error, leaving):
            await departure.leave_receipt(api, kubernetes.namespace)
        if _membership_has_ended(error):
            await end_clients(keeps_state=membership.has_only_expired(error))
            if servers is not None and not membership.has_only_expired(error):
                await servers.remove_all()
        raise
    finally:
        if leaving.is_set():
            backend.gate.prune(lambda _: False)  # the claim stays, and must not keep models or replies
            await owner.read_audit_head(paths.gate_state)
            await tasks.at_most(departure.API_TIMEOUT_SECONDS, owner.report_leaving())
        await runtime.close(0)
        await fetching.close(0)
        await building.close(0)


def _webhook(
    api: client.Client,
    cluster: str,
    namespace: str,
    paths: client_workloads.AgentPaths,
    owner: owner_watch.Owner,
    now: Callable[[], dt.datetime],
) -> owner_webhook.Webhook:
    def facts() -> owner_webhook.Facts:
        owner_state = owner.read_state()
        datasets = [
            item for item in owner_state.owned.datasets if item.name not in owner_state.owned.shadowed
        ]
        return owner_webhook.Facts(owner_state.waiting, datasets, owner_state.budgets)

    read_url = functools.partial(owner_webhook.url_in_secret, api, namespace)
    return owner_webhook.Webhook(cluster, paths.gate_state, facts, read_url, now)


async def _start_gate(
    api: client.Client,
    namespace: str,
    backend: kubernetes_backend.KubernetesBackend,
    gate: gate_config.GateConfig,
) -> None:
    """Write the files for which the gate's container waits. Raises: interface.RuntimeFailure."""
    paths = backend.paths
    authority = identity_secret.IdentitySecret(
        api, namespace, paths.pass_authority, identity_secret.AUTHORITY_NAME
    )
    try:
        await authority.fetch()
        processes.make_private_directory(paths.gate_state)
        backend.gate.certify_gate()
        await authority.backup()
        processes.write_private_file(paths.routes.with_name("config.json"), gate.model_dump_json().encode())
    except OSError as error:
        raise interface.RuntimeFailure(f"the gate cannot be started: {error}") from error


async def _api_server_node(api: client.Client, inside: Sequence[str]) -> dict[str, str]:
    """Return the IP address of the node on which the API server runs, keyed by the address of its Service.

    inside: the cluster's own addresses. The first is that of this Service.
    """
    if not inside:
        return {}
    try:
        server_address = await api.own_address()
        return {inside[0]: addresses.split(server_address)[0]} if server_address else {}
    except (errors.KubernetesError, ValueError) as error:
        _log.warning("API server's node not known", error=str(error))
        return {}


def _claim_settings(kubernetes: configs.KubernetesConfig) -> state_claims.ClaimSettings | None:
    """Return the settings of claims for clients' state and for models; None on a cluster without storage."""
    if kubernetes.client_state == "pod":
        return None
    return state_claims.ClaimSettings(
        kubernetes.namespace, kubernetes.scratch_size, kubernetes.client_state_class
    )


async def _end_all(runtime: interface.Runtime, grace_seconds: float) -> None:
    running = await runtime.list()
    _log.warning("ending all clients", count=len(running))
    await asyncio.gather(*(runtime.stop(workload.name, grace_seconds) for workload in running))


def _resolv_conf() -> str:
    with contextlib.suppress(OSError):
        return RESOLV_CONF.read_text()
    return ""
