"""Reads from a server's pods which versions answer, and what keeps a newer one from starting. Pure."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any

from federation.api import service
from federation.api.statuses import conditions

Object = Mapping[str, Any]


def read_version(pod: Object) -> str:
    """Return the version with which a pod or its template answers; empty if it is no model server."""
    command = pod["spec"]["containers"][0].get("command") or []
    version = str(command[command.index("--version") + 1]) if "--version" in command[:-1] else ""
    return version if re.fullmatch(service.VERSION_PATTERN, version) else ""


def list_ready_versions(pods: Sequence[Object]) -> list[str]:
    """Return the versions of the pods that get requests, that of the oldest pod first."""
    return list(dict.fromkeys(filter(None, map(read_version, _list_ready(pods)))))


def list_used_versions(deployment: Object, pods: Sequence[Object]) -> frozenset[str]:
    """Return the versions of a server's pods and of its template. deployment: empty if there is none."""
    templates = [deployment["spec"]["template"]] if deployment else []
    running = [pod for pod in pods if (pod.get("status") or {}).get("phase") not in ("Succeeded", "Failed")]
    return frozenset(filter(None, map(read_version, (*templates, *running))))


def advise_on_room(deployment: Object, pods: Sequence[Object], *, source_lacks_quota: bool) -> str:
    """Return the next step if a new pod has no room while an older one answers; otherwise an empty text.

    Deleting the older pod would not help, because its ReplicaSet creates another one.
    """
    status, ready = deployment.get("status") or {}, _list_ready(pods)
    refusal = conditions.get(status, "ReplicaFailure")
    # Kubernetes has no typed reason for a full quota.
    lacks_quota = source_lacks_quota or (
        refusal["status"] == "True" and "exceeded quota" in refusal["message"]
    )
    lacks_node = any(conditions.get(pod.get("status"), "PodScheduled")["status"] == "False" for pod in pods)
    has_older_pods = (status.get("replicas") or 0) > (status.get("updatedReplicas") or 0)
    if not (ready and has_older_pods and (lacks_quota or lacks_node)):
        return ""
    metadata = ready[0]["metadata"]
    replica_set = f"{deployment['metadata']['name']}-{metadata['labels'].get('pod-template-hash')}"
    return (
        "If the older pods hold the GPU or the quota that a new one needs, make room for one more pod. Or "
        f"the cluster's administrator ends them with `kubectl delete replicaset {replica_set} -n "
        f"{metadata['namespace']}`; requests then fail until a new pod is ready."
    )


def _list_ready(pods: Sequence[Object]) -> list[Object]:
    ready = [
        pod for pod in pods if conditions.is_true(pod, "Ready") and "deletionTimestamp" not in pod["metadata"]
    ]
    return sorted(ready, key=lambda pod: str(pod["metadata"].get("creationTimestamp")))
