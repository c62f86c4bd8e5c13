"""Puts the gate's state, such as the audit log, on a claim that nothing of Hanse deletes.

The manifests cannot name this claim: the pod would never start on a cluster without storage, and OpenShift
refuses the `fsGroup` that other clusters need. So a new agent creates the claim, proves it with a pod
(`gate_claim_trial`), adds it to its own Deployment, and is replaced before it has joined or started anything.

If that fails, the agent still joins, so that the hub can show why its trainings wait, and keeps trying.
"""

from __future__ import annotations

import asyncio
import contextlib
import copy
import itertools
from collections.abc import Callable, Mapping
from typing import Any

from edge_agent.agent import kube_objects
from edge_agent.agent.clients import state_claims
from edge_agent.agent.gate_control import gate_claim_trial
from federation.kube import client, errors
from federation.runtime import pods
from federation.system import backoff
from federation.telemetry import logs
from federation.telemetry.log_reasons import LogReason

_log = logs.get_logger(__name__)

NAME = "hanse-gate"
DEPLOYMENT = "hanse-agent"
CONTAINERS = ("agent", "gate")
MOUNT_PATH = "/var/lib/hanse-gate/claim"
"""Without the claim, this is a directory on a volume of the pod."""

WAIT_SECONDS = 120
"""How long the cluster may take to delete an earlier claim, to run the trial, and to replace the agent."""

FIRST_RETRY_SECONDS, LONGEST_RETRY_SECONDS = 5.0, 60.0

_VOLUME = "gate-claim"
_CHOOSE_A_CLASS = "run `hanse join --apply --storage-class NAME`"
_NO_CLAIMS = f"this edge joined with --client-state pod; to keep them, {_CHOOSE_A_CLASS}"


class _NoVolume(Exception):
    """The text has the cause and the next step."""


async def attach(
    api: client.Client, namespace: str, pod: str, claims: state_claims.ClaimSettings | None
) -> str:
    """Return what follows from a missing claim, and its cause; empty if this pod has the claim.

    If the claim can be added, Kubernetes ends this process before the function returns.
    claims: None if the owner wants no claims. One that exists is still used.

    Raises: errors.KubernetesError if the pod cannot be read.
    """
    spec = await _read_pod_spec(api, namespace, pod)
    if not spec or not _without_volume(spec):
        return ""
    problem = await _try_to_add(api, namespace, spec.get("nodeName", ""), claims)
    _log.warning("gate has no claim", reason=LogReason.CLAIM_MISSING, error=problem)
    return problem


async def keep_trying(
    api: client.Client,
    namespace: str,
    pod: str,
    claims: state_claims.ClaimSettings | None,
    on_problem: Callable[[str], None],
) -> None:
    """Repeat `attach` after it has returned a problem, until Kubernetes ends this process."""
    for attempt in itertools.count():
        await asyncio.sleep(backoff.seconds(attempt, FIRST_RETRY_SECONDS, LONGEST_RETRY_SECONDS))
        try:
            spec = await _read_pod_spec(api, namespace, pod)
        except errors.KubernetesError as error:
            _log.warning("gate's claim not tried", error=str(error))
        else:
            on_problem(await _try_to_add(api, namespace, spec.get("nodeName", ""), claims))


async def _read_pod_spec(api: client.Client, namespace: str, name: str) -> Mapping[str, Any]:
    """Return nothing outside a pod. The agent's role may list pods, but not get them."""
    own_pods = (await api.list("Pod", namespace, fields=f"metadata.name={name}")).items if name else ()
    return own_pods[0]["spec"] if own_pods else {}


async def _try_to_add(
    api: client.Client, namespace: str, node: str, claims: state_claims.ClaimSettings | None
) -> str:
    """Add the claim to the Deployment, which ends this process. Otherwise return the problem."""
    try:
        claim = await _provide(api, namespace, claims)
        await _prove(api, await api.get("Deployment", DEPLOYMENT, namespace), claim, node)
        await _add_to_deployment(api, namespace)
        _log.info("agent restarts with the gate's claim", reason=LogReason.CLAIM_READY, name=NAME)
        await asyncio.sleep(WAIT_SECONDS)
        cause = (
            f"the agent's pod was not replaced by one with PVC {NAME}; see `kubectl -n {namespace} describe "
            f"deployment {DEPLOYMENT}`"
        )
    except _NoVolume as error:
        cause = str(error)
    except errors.KubernetesError as error:
        cause = f"PVC {NAME} cannot be used ({error}); fix that, and the agent tries again"
    if claims is None:
        return f"the audit log and the counts of bytes per day are lost with the agent's pod, because {cause}"
    return f"trainings wait until the audit log has a volume, because {cause}"


async def _provide(
    api: client.Client, namespace: str, claims: state_claims.ClaimSettings | None
) -> client.Object:
    """Return a claim that is worth a trial. Raises: _NoVolume; errors.KubernetesError."""
    for second in range(WAIT_SECONDS):
        claim = await _claim(api, namespace, claims)
        metadata, storage_class = claim["metadata"], claim["spec"].get("storageClassName")
        if metadata.get("deletionTimestamp"):
            if not second:
                _log.info(
                    "gate's claim is still being deleted", reason=LogReason.CLAIM_BEING_DELETED, name=NAME
                )
        elif claim["spec"].get("volumeName") or not _is_own(claim):
            return claim
        elif claims is None:
            raise _NoVolume(_NO_CLAIMS)
        elif claims.storage_class not in ("", storage_class):
            # The owner has chosen another class, and this claim never had a volume.
            await api.delete("PersistentVolumeClaim", NAME, namespace, uid=metadata["uid"])
        elif not storage_class:
            raise _NoVolume(f"the cluster has no default StorageClass; add one, or {_CHOOSE_A_CLASS}")
        else:
            return claim
        await asyncio.sleep(1)
    raise _NoVolume(
        f"an earlier PVC {NAME} is still being deleted; see `kubectl -n {namespace} describe pvc {NAME}`"
    )


async def _prove(api: client.Client, deployment: client.Object, claim: client.Object, node: str) -> None:
    """Return when a pod has used the claim. Raises: _NoVolume; errors.KubernetesError."""
    _log.info("gate's claim is tried", reason=LogReason.CLAIM_TRIED, name=NAME, seconds=WAIT_SECONDS)
    candidate = copy.deepcopy(deployment)
    pod = candidate["spec"]["template"]["spec"]
    if await _lacks_group(api, pod):
        pod["securityContext"]["fsGroup"] = pods.USER
    if obstacle := await gate_claim_trial.obstacle(api, candidate, claim, node, WAIT_SECONDS):
        raise _NoVolume(f"PVC {NAME} cannot be mounted ({obstacle}); fix that, or {_CHOOSE_A_CLASS}")


async def _lacks_group(api: client.Client, pod: Mapping[str, Any]) -> bool:
    return "fsGroup" not in pod["securityContext"] and not await api.serves(pods.OPENSHIFT)


async def _claim(
    api: client.Client, namespace: str, claims: state_claims.ClaimSettings | None
) -> client.Object:
    with contextlib.suppress(errors.NotFound):
        return await api.get("PersistentVolumeClaim", NAME, namespace)
    if claims is None:
        raise _NoVolume(_NO_CLAIMS)
    metadata = {"name": NAME, "namespace": namespace, "labels": kube_objects.labels("gate")}
    return await api.create(kube_objects.claim(metadata, claims.size, claims.storage_class))


def _is_own(claim: client.Object) -> bool:
    return kube_objects.labels("gate").items() <= dict(claim["metadata"].get("labels") or {}).items()


def _without_volume(pod: Mapping[str, Any]) -> list[int]:
    """Return the positions of Hanse's containers that mount nothing at MOUNT_PATH."""
    return [
        position
        for position, container in enumerate(pod["containers"])
        if container["name"] in CONTAINERS
        and all(mount["mountPath"] != MOUNT_PATH for mount in container.get("volumeMounts") or ())
    ]


async def _add_to_deployment(api: client.Client, namespace: str) -> None:
    """Only add fields: Helm and `kubectl apply` keep fields that they did not set."""
    deployment = await api.get("Deployment", DEPLOYMENT, namespace)
    pod = deployment["spec"]["template"]["spec"]
    additions: dict[str, object] = {
        f"containers/{position}/volumeMounts/-": {"name": _VOLUME, "mountPath": MOUNT_PATH}
        for position in _without_volume(pod)
    }
    if all(volume["name"] != _VOLUME for volume in pod["volumes"]):
        additions["volumes/-"] = {"name": _VOLUME, "persistentVolumeClaim": {"claimName": NAME}}
    if await _lacks_group(api, pod):
        additions["securityContext/fsGroup"] = pods.USER
    patch = [
        {"op": "add", "path": f"/spec/template/spec/{path}", "value": value}
        for path, value in additions.items()
    ]
    await api.patch("Deployment", DEPLOYMENT, namespace, patch)
