"""Deletes the pods of earlier agents that were lost with their node.

Kubernetes keeps such a pod until its node returns or is deleted. Until then the gate's Service sends half of
the clients' connections to it, and a rollout of the Deployment waits for it.
"""

from __future__ import annotations

import contextlib

from federation.api.statuses import conditions
from federation.kube import client, errors
from federation.telemetry import logs

_log = logs.get_logger(__name__)

_AGENT_PODS = "app.kubernetes.io/name=hanse,app.kubernetes.io/component=agent"


async def remove(api: client.Client, namespace: str, own_pod: str) -> None:
    """Delete them by force. A failure is only logged. The caller has the gate's volume, so no data is at
    risk: a gate that still runs holds a lock on it.
    """
    try:
        for pod in (await api.list("Pod", namespace, labels=_AGENT_PODS)).items:
            metadata, disruption = pod["metadata"], conditions.get(pod.get("status"), "DisruptionTarget")
            is_lost = metadata.get("deletionTimestamp") and disruption["reason"] == "DeletionByTaintManager"
            if is_lost and metadata["name"] != own_pod:
                _log.warning("pod removed by force", pod=metadata["name"])
                with contextlib.suppress(errors.NotFound, errors.Conflict):
                    await api.delete("Pod", metadata["name"], namespace, uid=metadata["uid"], grace_seconds=0)
    except errors.KubernetesError as error:
        _log.warning("pods of lost agents not removed", error=str(error))
