"""Applies the manifests of an edge or a hub as `kubectl apply --server-side` does, and keeps owners' changes.

`hanse join --apply` has kubectl's field manager. So the printed manifests can be applied afterwards without a
conflict, and the other way round.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Collection, Sequence
from typing import Any

from federation.api.statuses import conditions
from federation.kube import client, errors, object_watch
from federation.runtime import pod_defaults, pod_environments, pods
from federation.wire.network import proxies
from hanse.common.api_server import kube_api
from hanse.installation import edge_manifests

FIELD_MANAGER = "kubectl"

_OF_THE_OWNER = (
    "affinity", "dnsConfig", "dnsPolicy", "hostAliases", "imagePullSecrets", "nodeSelector",
    "priorityClassName", "runtimeClassName", "tolerations", "topologySpreadConstraints",
)  # fmt: skip
"""Fields of the agent's pod that Hanse's manifests leave to the owner."""


async def as_owner_has_it(
    api: client.Client, manifest: edge_manifests.Manifest, replaced: Collection[str] = ()
) -> edge_manifests.Manifest:
    """Return a manifest with the settings that the owner changed on the cluster.

    These are a NetworkPolicy, and the resources and the place of the agent's pod. replaced: names of
    NetworkPolicies that must be as in the manifest, because the address of the hub or proxy is another.
    """
    metadata = manifest["metadata"]
    if manifest["kind"] not in ("Deployment", "NetworkPolicy") or metadata["name"] in replaced:
        return manifest
    if manifest["kind"] == "Deployment":
        manifest = await _with_pod_defaults(api, manifest)
    live = await kube_api.absent_is_none(api.get(manifest["kind"], metadata["name"], metadata["namespace"]))
    if live is None:
        return manifest
    if manifest["kind"] == "Deployment":
        manifest = _with_probes_of_others(manifest, live)
    changed = await _changed_by_others(api, manifest)
    if manifest["kind"] == "NetworkPolicy":
        return {**manifest, "spec": live["spec"]} if changed else manifest
    return _with_pod(manifest, _merged(manifest, live, changed))


async def _with_pod_defaults(
    api: client.Client, deployment: edge_manifests.Manifest
) -> edge_manifests.Manifest:
    """Give the agent's pod the labels, annotations and SELinux level that the owner wants on every pod."""
    defaults = await pod_environments.read_defaults(api, deployment["metadata"]["namespace"])
    template = deployment["spec"]["template"]
    metadata = {
        **template["metadata"],
        "labels": {**defaults.labels, **template["metadata"]["labels"]},
        "annotations": {**defaults.annotations, **template["metadata"]["annotations"]},
    }
    pod = dict(template["spec"])
    pod_defaults.apply_selinux_level(pod, defaults)
    return {**deployment, "spec": {**deployment["spec"], "template": {"metadata": metadata, "spec": pod}}}


def _with_probes_of_others(manifest: edge_manifests.Manifest, live: client.Object) -> edge_manifests.Manifest:
    """Keep the agent's earlier readiness probe if another field manager owns its command.

    An apply cannot remove that command, and the API server refuses a probe with both a command and a port.
    """
    path = ("f:spec", "f:template", "f:spec", "f:containers", 'k:{"name":"agent"}', "f:readinessProbe")
    for entry in live["metadata"].get("managedFields") or ():
        fields = entry.get("fieldsV1") or {}
        for key in path:
            fields = fields.get(key) or {}
        if "f:exec" in fields and (entry["manager"], entry["operation"]) != (FIELD_MANAGER, "Apply"):
            break
    else:
        return manifest
    pod, live_pod = (deployment["spec"]["template"]["spec"] for deployment in (manifest, live))
    probes = {container["name"]: container.get("readinessProbe") for container in live_pod["containers"]}
    containers = [
        {**container, "readinessProbe": probes["agent"]} if container["name"] == "agent" else container
        for container in pod["containers"]
    ]
    return _with_pod(manifest, {**pod, "containers": containers})


def _with_pod(manifest: edge_manifests.Manifest, pod: dict[str, Any]) -> edge_manifests.Manifest:
    template = {**manifest["spec"]["template"], "spec": pod}
    return {**manifest, "spec": {**manifest["spec"], "template": template}}


def _merged(
    manifest: edge_manifests.Manifest, live: client.Object, changed: Collection[str]
) -> dict[str, Any]:
    pod, live_pod = (deployment["spec"]["template"]["spec"] for deployment in (manifest, live))
    resources = {container["name"]: container.get("resources") for container in live_pod["containers"]}
    containers = [
        {**container, "resources": resources[container["name"]]}
        if any(f'containers[name="{container["name"]}"].resources' in field for field in changed)
        else container
        for container in pod["containers"]
    ]
    owner_fields = {name: live_pod[name] for name in _OF_THE_OWNER if name in live_pod and name not in pod}
    if tolerations := live_pod.get("tolerations"):  # one list has the owner's and Hanse's
        owner_fields["tolerations"] = list(pods.leaving_lost_nodes(tolerations))
    return {**pod, **owner_fields, "containers": containers}


async def _changed_by_others(api: client.Client, manifest: edge_manifests.Manifest) -> list[str]:
    """Return the fields with another value that neither `hanse join` nor `kubectl apply` has set."""
    try:
        await api.apply(manifest, force=False, dry_run=True, field_manager=FIELD_MANAGER)
    except errors.Conflict as conflict:
        return [cause.field for cause in conflict.causes]
    return []


async def remove_proxy_login(api: client.Client, namespace: str) -> None:
    """Delete the proxy's Secret, unless the owner made it."""
    secret = await kube_api.absent_is_none(api.get("Secret", proxies.LOGIN_SECRET, namespace))
    if secret and edge_manifests.MANAGED.items() <= (secret["metadata"].get("labels") or {}).items():
        await kube_api.existed(api.delete("Secret", proxies.LOGIN_SECRET, namespace))


async def apply(api: client.Client, manifest: edge_manifests.Manifest) -> None:
    """Apply one object. After a resource definition, wait until objects of its kind can be created."""
    if manifest["kind"] == "Namespace":
        # The owner may have changed its labels, for example to let pods mount a directory of the node.
        with contextlib.suppress(errors.AlreadyExists):
            await api.create(manifest)
        return
    await api.apply(manifest, field_manager=FIELD_MANAGER)
    if manifest["kind"] == "CustomResourceDefinition":
        await _wait_until_served(api, manifest["metadata"]["name"])


async def _wait_until_served(api: client.Client, name: str) -> None:
    """Wait until the API server accepts resources of a CustomResourceDefinition."""
    kind, selector = "CustomResourceDefinition", f"metadata.name={name}"
    async with object_watch.following(api, kind, fields=selector) as changes:
        async for present in changes:
            if any(conditions.is_true(definition, "Established") for definition in present.values()):
                return


async def describe_missing_permissions(
    api: client.Client, manifests: Sequence[edge_manifests.Manifest]
) -> str:
    """Return what the user may not apply of these manifests, with the next step; otherwise ""."""
    permissions = dict.fromkeys(
        (verb, manifest["kind"], manifest["metadata"].get("namespace", ""))
        for manifest in manifests
        for verb in (("create",) if manifest["kind"] == "Namespace" else ("create", "patch"))
    )
    answers = await asyncio.gather(*(api.may(*permission) for permission in permissions))
    lacking = [
        f"{verb} {kind}" for (verb, kind, _), allowed in zip(permissions, answers, strict=True) if not allowed
    ]
    return f"you may not {', '.join(lacking)}; ask the cluster's administrator to run this" if lacking else ""
