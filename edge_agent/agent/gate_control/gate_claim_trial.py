"""Proves with a pod of its own that the agent's pod could start with a claim.

Nothing less is proof. Kubernetes reports WaitForFirstConsumer even if the class has no provisioner, and a
bound volume may lack its driver on the node. An agent that replaces its pod with one that never starts
cannot undo that.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
from collections.abc import Mapping
from typing import Any

from edge_agent.agent import kube_objects
from federation.api.statuses import conditions
from federation.api.text import untrusted_text
from federation.kube import client, errors
from federation.runtime import pod_defaults, pod_environments, pods

LABELS = kube_objects.labels("gate-trial")

POLL_SECONDS = 0.5

_MOUNT_PATH = "/claim"
NO_HARD_LINKS = 3
"""The trial's exit status on a volume where `gate_key` could not store a key."""
PROGRAM = f"""
import os, sys, tempfile
with tempfile.NamedTemporaryFile(dir=sys.argv[1]) as file:
    try:
        os.link(file.name, file.name + ".link")
    except OSError:
        sys.exit({NO_HARD_LINKS})
    os.unlink(file.name + ".link")
"""
_PLACEMENT = (
    "affinity", "imagePullSecrets", "nodeSelector", "priorityClassName", "runtimeClassName", "tolerations",
)  # fmt: skip
_MAXIMUM_CAUSE_CHARACTERS = 300


async def obstacle(
    api: client.Client, agent: client.Object, claim: client.Object, node: str, seconds: float
) -> str:
    """Return why a pod like the agent's cannot write to the claim within this time; empty if it can.

    agent: the Deployment as it would be with the claim. node: where the agent runs now; empty if unknown.
    Raises: errors.KubernetesError.
    """
    namespace, selector = claim["metadata"]["namespace"], kube_objects.selector(LABELS)
    for earlier in (await api.list("Job", namespace, labels=selector)).items:
        await _delete(api, earlier)
    environment = await pod_environments.read(api, namespace, namespace)
    job = _job(agent, claim["metadata"]["name"], node)
    # The trial runs where the agent does, so the owner's nodes for other pods do not apply.
    defaults = environment.defaults.model_copy(update={"node_selector": {}, "tolerations": ()})
    job = await api.create(
        pod_defaults.apply_to_template(job, dataclasses.replace(environment, defaults=defaults))
    )
    try:
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(seconds):
                return await _outcome(api, job)
        return await _last_report(api, claim, job) or f"no pod started with it in {seconds:g} s"
    finally:
        await _delete(api, job)


async def _outcome(api: client.Client, job: client.Object) -> str:
    while True:
        job = await api.get("Job", job["metadata"]["name"], job["metadata"]["namespace"])
        if conditions.is_true(job, "Complete"):
            return ""
        if conditions.is_true(job, "Failed"):
            if NO_HARD_LINKS in await _exit_codes(api, job):
                return "the gate's key needs hard links, and it has none, like an SMB share"
            return "a pod of the agent's user could not write to it"
        await asyncio.sleep(POLL_SECONDS)


async def _exit_codes(api: client.Client, job: client.Object) -> list[object]:
    return [
        ((container.get("state") or {}).get("terminated") or {}).get("exitCode")
        for pod in await _pods(api, job)
        for container in pod["status"].get("containerStatuses") or ()
    ]


async def _pods(api: client.Client, job: client.Object) -> tuple[client.Object, ...]:
    metadata = job["metadata"]
    return (await api.list("Pod", metadata["namespace"], labels=f"job-name={metadata['name']}")).items


async def _last_report(api: client.Client, claim: client.Object, job: client.Object) -> str:
    """Return the newest Event of the first of claim, pod and Job that explains the wait; empty if none."""
    namespace = claim["metadata"]["namespace"]
    claim = await api.get("PersistentVolumeClaim", claim["metadata"]["name"], namespace)
    own_pods = await _pods(api, job)
    unbound = () if claim["spec"].get("volumeName") else (claim,)
    for subject in (*unbound, *own_pods, job):
        events = await api.list("Event", namespace, fields=f"involvedObject.uid={subject['metadata']['uid']}")
        telling = [
            event
            for event in events.items
            if event.get("type") == "Warning" or event.get("reason") == "ExternalProvisioning"
        ]
        if telling:
            newest = max(telling, key=lambda event: event["metadata"]["creationTimestamp"])
            return untrusted_text.one_line(newest.get("message", ""), _MAXIMUM_CAUSE_CHARACTERS).rstrip(".")
    return ""


async def _delete(api: client.Client, job: client.Object) -> None:
    with contextlib.suppress(errors.NotFound):
        await api.delete("Job", job["metadata"]["name"], job["metadata"]["namespace"])


def _job(agent: client.Object, claim: str, node: str) -> client.Object:
    metadata, pod = agent["metadata"], agent["spec"]["template"]["spec"]
    owner = {"apiVersion": "apps/v1", "kind": "Deployment", "name": metadata["name"], "uid": metadata["uid"]}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {
            "generateName": f"{claim}-trial-",
            "namespace": metadata["namespace"],
            "labels": dict(LABELS),
            "ownerReferences": [owner],
        },
        "spec": {
            "backoffLimit": 0,
            "template": {
                "metadata": {
                    "labels": {**LABELS, **pods.NOT_INJECTED},
                    "annotations": dict(pods.NOT_INJECTED_ANNOTATIONS),
                },
                "spec": _pod_spec(pod, claim, node),
            },
        },
    }


def _pod_spec(agent: Mapping[str, Any], claim: str, node: str) -> dict[str, Any]:
    agent_container = next(container for container in agent["containers"] if container["name"] == "agent")
    copied = ("image", "imagePullPolicy", "resources", "securityContext")
    spec = {
        **{name: agent[name] for name in _PLACEMENT if name in agent},
        "restartPolicy": "Never",
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
        "terminationGracePeriodSeconds": 1,
        "securityContext": agent["securityContext"],
        "containers": [
            {
                **{name: agent_container[name] for name in copied if name in agent_container},
                "name": "trial",
                "command": ["python3", "-ISc", PROGRAM, _MOUNT_PATH],
                "volumeMounts": [{"name": "claim", "mountPath": _MOUNT_PATH}],
            }
        ],
        "volumes": [{"name": "claim", "persistentVolumeClaim": {"claimName": claim}}],
    }
    if node and "affinity" not in spec:  # a local disk is made where this pod runs, and the agent fits there
        term = {"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]}
        preferred = {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 100, "preference": term}]}
        spec["affinity"] = {"nodeAffinity": preferred}
    return spec
