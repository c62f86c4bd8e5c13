"""Takes a claim that no pod can mount out of the agent's Deployment.

The agent adds the gate's claim to its own Deployment, and applying manifests keeps that. If the claim never
gets a volume or is deleted, no agent starts that could undo it.
"""

from __future__ import annotations

from federation.kube import client
from hanse.common import pods
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Refused
from hanse.edge.membership import join_progress
from hanse.installation import edge_manifests

_VOLUME = "gate-claim"
"""The agent's name for it. A volume that the owner has mounted is left alone."""

_POD = "/spec/template/spec"
_BEING_DELETED = "is being deleted"


def claim_of(deployment: client.Object) -> str:
    """Return the name of the claim that the agent has added; empty if there is none."""
    for volume in deployment["spec"]["template"]["spec"].get("volumes") or ():
        if volume["name"] == _VOLUME:
            return str(volume.get("persistentVolumeClaim", {}).get("claimName", ""))
    return ""


def fault(claim: client.Object | None) -> str:
    """Return why no new pod can mount a claim, as words that follow its name; empty if one can."""
    if claim is None:
        return "does not exist"
    if claim["metadata"].get("deletionTimestamp"):
        return _BEING_DELETED
    return "" if claim["spec"].get("volumeName") else "has no volume"


async def find_fault(api: client.Client, namespace: str) -> str:
    """Return why the installed agent's pod cannot start with its claim; empty if it can, or has none.

    Raises: Refused if the claim is being deleted and only a running agent still keeps it.
    """
    agent = await kube_api.absent_is_none(api.get("Deployment", edge_manifests.AGENT, namespace))
    if agent is None or not (name := claim_of(agent)):
        return ""
    words = fault(await kube_api.absent_is_none(api.get("PersistentVolumeClaim", name, namespace)))
    if words == _BEING_DELETED:
        for pod in (await api.list("Pod", namespace, labels=join_progress.AGENT_PODS)).items:
            if pods.is_running(pod) and not pod["metadata"].get("deletionTimestamp"):
                raise Refused(
                    f"nothing was applied, because PVC {name} is being deleted and would go with the "
                    "agent's pod; save the audit log with `hanse audit show -o json`, then run `kubectl -n "
                    f"{namespace} delete pod {pod['metadata']['name']}` and this command again"
                )
    return words and f"PVC {name} {words}"


async def remove(api: client.Client, namespace: str) -> None:
    """Remove the claim from the Deployment. Its next agent tries a claim again."""
    pod = (await api.get("Deployment", edge_manifests.AGENT, namespace))["spec"]["template"]["spec"]
    lists = {f"{_POD}/volumes": pod["volumes"]} | {
        f"{_POD}/containers/{position}/volumeMounts": container.get("volumeMounts") or ()
        for position, container in enumerate(pod["containers"])
    }
    patch: list[client.Object] = []
    for path, entries in lists.items():
        for position in (position for position, entry in enumerate(entries) if entry["name"] == _VOLUME):
            patch.append({"op": "test", "path": f"{path}/{position}/name", "value": _VOLUME})
            patch.append({"op": "remove", "path": f"{path}/{position}"})
    await api.patch("Deployment", edge_manifests.AGENT, namespace, patch)
