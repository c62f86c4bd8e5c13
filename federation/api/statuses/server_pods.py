"""Reads how far the pods of a model server are, from their Deployment. Hub and edge agent use it. Pure."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping, Sequence
from typing import Any

from federation.api.statuses import conditions, reasons
from federation.api.text import untrusted_text

Reason = reasons.ModelServiceReason
Progress = conditions.Progress


@dataclasses.dataclass(frozen=True)
class State:
    """How far a service is, why, and what users should know or do."""

    progress: Progress
    reason: Reason
    message: str


def of_pods(deployment: Mapping[str, Any], minimum: int, model_name: str, fault: str) -> State:
    """Return the state of a service whose objects exist.

    deployment: the Deployment as the API server has it.
    model_name: what its pods have, such as `version 20 of hospitals`.
    fault: why a pod does not start; empty if none is known.
    """
    metadata, status = deployment["metadata"], deployment.get("status") or {}
    updated, available = status.get("updatedReplicas") or 0, status.get("availableReplicas") or 0
    is_current = (status.get("observedGeneration") or 0) >= metadata.get("generation", 0)
    is_rolled_out = is_current and updated >= minimum and (status.get("replicas") or 0) == updated
    pods_answer = "pod answers" if available == 1 else "pods answer"
    if is_rolled_out and available >= minimum:
        text = f"{available} {pods_answer} with {model_name}."
        return State(Progress.READY, Reason.SERVING, text)
    older_note = f" {available} older {pods_answer} meanwhile." if available else ""
    is_late = is_current and conditions.get(status, "Progressing")["status"] == "False"
    refusal = conditions.get(status, "ReplicaFailure")
    if not fault and refusal["status"] == "True":
        fault = f"The cluster does not create a pod: {refusal['message']}."
    if fault or is_late:
        why = fault or "Its pods do not start; see `kubectl describe pods`."
        return State(
            Progress.STALLED if is_late else Progress.RECONCILING, Reason.PODS_FAIL, why + older_note
        )
    text = f"Pods with {model_name} are starting.{older_note}"
    return State(Progress.RECONCILING, Reason.ROLLING_OUT if available else Reason.STARTING, text)


def fault_of(pods: Sequence[Mapping[str, Any]]) -> str:
    """Return why the newest of a service's pods does not start; empty if none has a problem."""
    for pod in sorted(pods, key=lambda pod: str(pod["metadata"].get("creationTimestamp")), reverse=True):
        status = pod.get("status") or {}
        containers = [*(status.get("initContainerStatuses") or ()), *(status.get("containerStatuses") or ())]
        for container in containers:
            for state in (container.get("state") or {}, container.get("lastState") or {}):
                ended = state.get("terminated") or {}
                if ended.get("exitCode") and not container.get("ready"):
                    return _sentence(ended.get("message") or ended.get("reason") or "it ended", pod)
            waiting = (container.get("state") or {}).get("waiting") or {}
            if waiting.get("reason") not in (None, "ContainerCreating", "PodInitializing"):
                return _sentence(waiting.get("message") or waiting["reason"], pod)
        if (scheduled := conditions.get(status, "PodScheduled"))["status"] == "False":
            return _sentence(scheduled["message"] or "no node has room", pod)
    return ""


def _sentence(text: str, pod: Mapping[str, Any]) -> str:
    """Return one sentence from the text of a program, an app or a node."""
    line = " ".join(untrusted_text.text(str(text)).split())[:1000].rstrip(".")
    return f"Pod {pod['metadata']['name']} does not start: {line}."
