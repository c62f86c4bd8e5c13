"""Gives a model's source a pod while a server waits for it, and clears that pod's way."""

from __future__ import annotations

import contextlib
import dataclasses
from collections.abc import Sequence

from federation.api.statuses import conditions, server_pods
from federation.kube import client, errors, stores
from federation.serving import deployments, model_sources


@dataclasses.dataclass(frozen=True)
class SourcesState:
    """fault: why a source that must run does not start; empty if none is known.

    lacks_quota: a ResourceQuota has no room for such a source.
    """

    fault: str = ""
    lacks_quota: bool = False


async def scale_sources(
    api: stores.Store, namespace: str, server_name: str, servers: Sequence[client.Object], now: float
) -> SourcesState:
    """Start and stop the sources of one model server, or raise KubernetesError.

    servers: its pods. now: Unix seconds.
    """
    labels = f"{model_sources.SERVER_LABEL}={server_name}"
    states = []
    for source in (await api.list("Deployment", namespace, labels=labels)).items:
        must_run = model_sources.must_run(source, servers, now)
        with contextlib.suppress(errors.NotFound):
            await deployments.scale(api, source, 1 if must_run else 0)
            if must_run:
                states.append(await _help_to_start(api, source, now))
    return next((state for state in states if state.fault), SourcesState())


async def _help_to_start(api: stores.Store, source: client.Object, now: float) -> SourcesState:
    key = stores.key_of(source)
    pods = await deployments.list_pods(api, key.namespace, key.name)
    for pod in pods:
        if model_sources.is_stuck(pod, now):
            await api.delete(*stores.key_of(pod))
    failure = conditions.get(source.get("status"), "ReplicaFailure")
    if failure["status"] != "True":
        return SourcesState(server_pods.fault_of(pods))
    await deployments.retry_refused_pods(api, source, now)
    fault = f"The cluster does not create the pod of {key.name}: {failure['message']}."
    if "exceeded quota" not in failure["message"]:  # Kubernetes has no typed reason for it
        return SourcesState(fault)
    return SourcesState(f"{fault} If that lasts, raise the quota by this pod.", lacks_quota=True)
