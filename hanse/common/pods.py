"""Runs pods for a short time, waits for them, and explains why they are not running."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncIterator, Iterator
from typing import TYPE_CHECKING

from federation.api.statuses import conditions
from federation.kube import object_watch
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Failed

if TYPE_CHECKING:  # importing aiohttp takes a fifth of a second
    from federation.kube import client

# Reasons of a waiting container that are temporary.
_TRANSIENT = frozenset({"", "ContainerCreating", "PodInitializing"})
_IMAGE = frozenset({"ErrImagePull", "ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull"})


def obstacle(pod: client.Object) -> str:
    """Return what prevents a pod from running; empty if nothing does."""
    status = pod.get("status") or {}
    if (scheduled := conditions.get(status, "PodScheduled"))["status"] == "False":
        return f"the pod cannot be scheduled: {scheduled['message']}"
    for container, waiting in _waiting(pod):
        reason = str(waiting.get("reason", ""))
        if reason in _IMAGE:
            return (
                f"the image {container['image']} cannot be pulled ({reason}); check its name and its "
                "registry, and the pod's imagePullSecrets if the registry needs a password"
            )
        if reason not in _TRANSIENT:
            return f"the container waits: {reason} {waiting.get('message', '')}".strip()
    return ""


def _waiting(pod: client.Object) -> Iterator[tuple[client.Object, client.Object]]:
    """Yield the status of each container, with why it waits."""
    for group in ("initContainerStatuses", "containerStatuses"):
        for container in (pod.get("status") or {}).get(group) or ():
            yield container, (container.get("state") or {}).get("waiting") or {}


def is_running(pod: client.Object) -> bool:
    """Return whether one of its containers is running."""
    statuses = (pod.get("status") or {}).get("containerStatuses") or ()
    return any("running" in (container.get("state") or {}) for container in statuses)


@contextlib.asynccontextmanager
async def temporary(
    api: client.Client,
    pod: client.Object,
    seconds: float,
    *,
    home_namespace: str,
    retries_pull: bool = True,
    awaits_end: bool = False,
) -> AsyncIterator[str]:
    """Create a pod, yield its name once it is running, and delete it afterwards. Raises: Refused.

    home_namespace: that of the coordinator or the agent, which has the owner's settings for all pods.
    awaits_end: let it end gracefully, and wait until its volumes are unmounted.
    """
    from federation.runtime import pod_defaults, pod_environments  # they import aiohttp

    environment = await pod_environments.read(api, home_namespace, pod["metadata"]["namespace"])
    metadata = (await api.create(pod_defaults.apply(pod, environment)))["metadata"]
    name, namespace = str(metadata["name"]), str(metadata["namespace"])
    try:
        await wait_until_running(api, namespace, name, seconds, retries_pull=retries_pull)
        yield name
        if awaits_end:
            await _end_gracefully(api, namespace, name, seconds)
    finally:
        await kube_api.existed(api.delete("Pod", name, namespace, uid=metadata["uid"], grace_seconds=0))


async def _end_gracefully(api: client.Client, namespace: str, name: str, seconds: float) -> None:
    await kube_api.existed(api.delete("Pod", name, namespace))
    try:
        async with asyncio.timeout(seconds):
            await wait_until_gone(api, namespace, fields=f"metadata.name={name}")
    except TimeoutError as error:
        raise Failed(f"Pod {namespace}/{name} has not ended after {seconds:g} s; check its node") from error


async def _read_mount_failure(api: client.Client, namespace: str, name: str) -> str:
    """Return why the pod's volume cannot be mounted, which only its Events say; empty if they say nothing."""
    from federation.kube import errors  # it imports aiohttp

    with contextlib.suppress(errors.KubernetesError):
        for event in (await api.list("Event", namespace, fields=f"involvedObject.name={name}")).items:
            if event.get("reason") in ("FailedMount", "FailedAttachVolume"):
                return f"its volume cannot be mounted: {event.get('message', '')}"
    return ""


async def wait_until_running(
    api: client.Client, namespace: str, name: str, seconds: float, *, retries_pull: bool = True
) -> None:
    """Wait until the pod is running. Raises: Refused if it has ended, or is not running in time."""
    last: client.Object = {}
    try:
        async with (
            asyncio.timeout(seconds),
            object_watch.following(api, "Pod", namespace, fields=f"metadata.name={name}") as changes,
        ):
            async for present in changes:
                last = present.get(name, {})
                if _has_started(last, name):
                    return
                if not retries_pull and any(waiting.get("reason") in _IMAGE for _, waiting in _waiting(last)):
                    raise Failed(obstacle(last))
    except TimeoutError as error:
        why = obstacle(last) or await _read_mount_failure(api, namespace, name)
        why = why or "no node has started it; see `kubectl get nodes`"
        raise Failed(f"Pod {namespace}/{name} does not run after {seconds:g} s: {why}") from error


def _has_started(pod: client.Object, name: str) -> bool:
    if (pod.get("status") or {}).get("phase") in ("Succeeded", "Failed"):
        raise Failed(f"Pod {name} exited immediately: {pod['status'].get('message', 'see its log')}")
    return is_running(pod)


async def wait_until_gone(api: client.Client, namespace: str, labels: str = "", *, fields: str = "") -> None:
    async with object_watch.following(api, "Pod", namespace, labels=labels, fields=fields) as changes:
        async for present in changes:
            if not present:
                return
