"""The requests with which `reconciler` applies, scales and deletes single objects of a model server.

All functions raise KubernetesError.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterable, Sequence

from federation.api.statuses import conditions
from federation.kube import client, errors, stores
from federation.runtime import pods
from federation.serving import copy_credentials, server_objects

RETRY_ANNOTATION = "hanse.dev/retried-at"
RETRY_SECONDS = 10


class NameTakenError(Exception):
    """Somebody else's object has the name. The text has the next step."""


async def check_name(api: stores.Store, manifest: client.Object) -> None:
    """Raise NameTakenError if applying the manifest would overwrite an object of somebody else."""
    key = stores.key_of(manifest)
    existing = await _find_if_readable(api, key)
    if existing is None:
        return
    labels = existing["metadata"].get("labels") or {}
    has_our_labels = all(
        labels.get(label) == manifest["metadata"]["labels"][label]
        for label in (pods.MANAGED_BY, server_objects.SERVICE_LABEL)
    )
    owners = _list_owning_services(existing)
    # Objects at an edge have no ModelService as their owner, nor have those that a backup has restored.
    is_ours = owners == _list_owning_services(manifest) if owners else has_our_labels
    if not is_ours:
        raise NameTakenError(
            f"{key.kind} {key.name} exists in this namespace and does not belong to this service; delete "
            "it, or give the service another name."
        )


def _list_owning_services(resource: client.Object) -> list[str]:
    owners = resource["metadata"].get("ownerReferences") or ()
    return [owner["uid"] for owner in owners if owner["kind"] == "ModelService"]


async def apply(api: stores.Store, manifest: client.Object) -> client.Object:
    """Apply an object. A Deployment with a fixed number of pods loses the autoscaler that it had."""
    if manifest["kind"] == "Secret":
        await _ensure_credentials(api, manifest)
        return manifest
    if manifest["kind"] != "Deployment" or "replicas" not in manifest["spec"]:
        return await api.apply(manifest)
    # A field that is applied once and left out later returns to its default. So a service that gets an
    # autoscaler would shrink to one pod.
    spec = dict(manifest["spec"])
    replicas = spec.pop("replicas")
    deployment = await api.apply({**manifest, "spec": spec})
    with contextlib.suppress(errors.NotFound):
        metadata = manifest["metadata"]
        await api.delete("HorizontalPodAutoscaler", metadata["name"], metadata["namespace"])
    return await scale(api, deployment, replicas)


async def scale(api: stores.Store, deployment: client.Object, replicas: int) -> client.Object:
    if deployment["spec"].get("replicas") == replicas:
        return deployment
    metadata = deployment["metadata"]
    return await api.patch(
        "Deployment", metadata["name"], metadata["namespace"], {"spec": {"replicas": replicas}}
    )


async def retry_refused_pods(api: stores.Store, deployment: client.Object, now: float) -> None:
    """Have refused pods requested again. After a quota has room, a ReplicaSet would wait up to 17 minutes."""
    if conditions.is_true(deployment, "ReplicaFailure"):
        # Kubernetes copies the annotation to the ReplicaSet, which reacts to each change.
        annotations = {RETRY_ANNOTATION: str(int(now - now % RETRY_SECONDS))}
        await api.patch(*stores.key_of(deployment), {"metadata": {"annotations": annotations}})


async def _ensure_credentials(api: stores.Store, secret: client.Object) -> None:
    """Create a source's Secret with a new key. One that exists keeps its key."""
    try:
        await api.patch(*stores.key_of(secret), {"metadata": secret["metadata"]})
    except errors.NotFound:
        await api.create(secret | {"data": pods.secret_data(copy_credentials.generate())})


async def list_pods(api: stores.Store, namespace: str, deployment: str) -> Sequence[client.Object]:
    return (await api.list("Pod", namespace, labels=f"{server_objects.SERVICE_LABEL}={deployment}")).items


async def remove(api: stores.Store, namespace: str, name: str, kinds: Iterable[str]) -> None:
    """Delete a server's objects of these kinds. Somebody else's object with that name stays."""
    for kind in kinds:
        key = stores.Key(kind, name, namespace)
        existing = await _find_if_readable(api, key)
        if existing is None or server_objects.SERVICE_LABEL in (existing["metadata"].get("labels") or {}):
            await delete(api, [key])


async def _find_if_readable(api: stores.Store, key: stores.Key) -> client.Object | None:
    if key.kind == "Secret":  # a hub may not read Secrets, and the name has a hash
        return None
    return await stores.find(api, *key)


async def delete(api: stores.Store, keys: Iterable[stores.Key]) -> None:
    for key in keys:
        with contextlib.suppress(errors.NotFound):
            await api.delete(*key)
