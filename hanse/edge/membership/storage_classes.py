"""Finds out before a join whether the gate's PVC can get a volume, without which trainings wait."""

from __future__ import annotations

from federation.api import sentences
from federation.kube import client, errors
from hanse.common.api_server import kube_api
from hanse.installation import edge_manifests

DEFAULT_MARK = "storageclass.kubernetes.io/is-default-class"


async def describe_lack(api: client.Client, invitation: edge_manifests.Invitation, namespace: str) -> str:
    """Return what the owner must know if the PVC has no StorageClass; empty if it has, or needs none."""
    settings = edge_manifests.build_settings(invitation)
    if settings.get("client_state") == edge_manifests.ClientState.POD:
        return ""
    try:
        claim = await kube_api.absent_is_none(
            api.get("PersistentVolumeClaim", edge_manifests.GATE, namespace)
        )
        classes = [entry["metadata"] for entry in (await api.list("StorageClass")).items]
    except errors.Forbidden:
        return ""  # the agent reports it when it starts
    if claim is not None and claim["spec"].get("volumeName"):
        return ""
    names, chosen = [metadata["name"] for metadata in classes], settings.get("client_state_class", "")
    has_default = any((metadata.get("annotations") or {}).get(DEFAULT_MARK) == "true" for metadata in classes)
    if chosen in names or (has_default and not chosen):
        return ""
    missing = f'StorageClass "{chosen}"' if chosen else "default StorageClass"
    choices = f" (this cluster has {sentences.listed(names)})" if names else ""
    return (
        f"trainings will wait, because the cluster has no {missing} for the audit log. They start "
        "automatically once it has one. Otherwise, repeat this command with --storage-class NAME"
        f"{choices}, or with --client-state pod to run without volumes"
    )
