"""Reports the progress of an agent between `apply` and its first session.

It reads the pods' states and the agent's log, and decides from both when the edge is connected.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections.abc import Callable
from typing import Any

from federation.api.statuses import conditions
from federation.kube import client, containers, errors, object_watch
from federation.system import tasks
from federation.telemetry import log_reasons
from federation.telemetry.log_reasons import LogReason
from hanse.common import pods
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Failed
from hanse.installation import edge_manifests

AGENT_PODS = "app.kubernetes.io/name=hanse,app.kubernetes.io/component=agent"

Report = Callable[[str], None]

_STEPS: dict[str, str] = {
    LogReason.CLAIM_BEING_DELETED: f"an earlier PVC {edge_manifests.GATE} is still being deleted",
    LogReason.CLAIM_TRIED: f"a trial pod mounts PVC {edge_manifests.GATE}; that may take two minutes",
    LogReason.EARLIER_AGENT_CONNECTED: "another agent of this edge is still connected to the hub",
}
"""Reasons in the agent's log, and what the owner reads for them."""


async def wait_for_deleted_namespace(
    api: client.Client, namespace: str, report: Report, timeout: float
) -> None:
    """Wait until a namespace that is being deleted is gone, because it accepts no objects. Raises: Failed."""

    async def is_being_deleted() -> bool:
        with contextlib.suppress(errors.NotFound, errors.Forbidden):
            return "deletionTimestamp" in (await api.get("Namespace", namespace))["metadata"]
        return False

    if not await is_being_deleted():
        return
    report(f"namespace {namespace} is still being deleted; waiting until it is gone")
    try:
        async with asyncio.timeout(timeout):
            while await is_being_deleted():  # noqa: ASYNC110
                await asyncio.sleep(0.5)
    except TimeoutError as error:
        raise Failed(
            f"nothing was applied, because namespace {namespace} is still being deleted after {timeout:g} s; "
            f"see what is left with `kubectl describe namespace {namespace}`"
        ) from error


async def restart_denied_agents(api: client.Client, namespace: str, invitation: str) -> None:
    """Delete agents that the hub has denied, so that new ones start at once instead of after some minutes.

    invitation: see `wait`. Agents with another invitation are replaced by their Deployment.
    """
    for pod in (await api.list("Pod", namespace, labels=AGENT_PODS)).items:
        if _is_of(pod, invitation) and denial_message(pod):
            await kube_api.existed(api.delete("Pod", pod["metadata"]["name"], namespace))


async def wait(
    api: client.Client, namespace: str, cluster: str, report: Report, invitation: str = ""
) -> None:
    """Wait until the agent's session with the hub is open, and report the progress.

    invitation: the annotation of the relevant pods (see `edge_manifests.INVITATION`). Other pods belong to an
        earlier invitation. Empty if no invitation was applied, so that all pods are relevant.

    Raises: Refused if the hub denies the agent permanently.
    """
    printed: set[str] = set()

    def report_once(text: str) -> None:
        if text and text not in printed:
            printed.add(text)
            report(text)

    connected = _wait_for_session(api, namespace, cluster, report_once, invitation)
    await tasks.together(connected, _report_missing_pod(api, namespace, report_once))


async def _report_missing_pod(api: client.Client, namespace: str, report: Report) -> None:
    """Report why the cluster does not create the agent's pod, as soon as the Deployment knows."""
    selector = f"metadata.name={edge_manifests.AGENT}"
    async with object_watch.following(api, "Deployment", namespace, fields=selector) as changes:
        async for present in changes:
            for agent in present.values():
                report(why_no_pod(agent))


def why_no_pod(deployment: client.Object) -> str:
    """Return why a Deployment has no pod, from its status; empty if it does not say."""
    status = deployment.get("status") or {}
    if status.get("observedGeneration") != deployment["metadata"].get("generation"):
        return ""  # the status describes the Deployment before the last change
    if (failure := conditions.get(status, "ReplicaFailure"))["status"] == "True":
        message = failure["message"].rstrip(".")
        return f"the cluster does not create the agent's pod: {message}; it tries again"
    return ""


async def _wait_for_session(
    api: client.Client, namespace: str, cluster: str, report_once: Report, invitation: str
) -> None:
    async with object_watch.following(api, "Pod", namespace, labels=AGENT_PODS) as changes:
        async for present in changes:
            for pod in present.values():
                if not _is_of(pod, invitation) or pod["metadata"].get("deletionTimestamp"):
                    continue
                report_once(pods.obstacle(pod))
                ended = denial_message(pod)
                if ended:
                    raise Failed(f"the agent ended: {ended}")
                if not pods.is_running(pod):
                    continue
                if conditions.is_true(pod, "Ready"):  # the readiness probe succeeds when the session is open
                    return
                if await _follow(api, namespace, pod["metadata"]["name"], cluster, report_once):
                    return


async def _follow(api: client.Client, namespace: str, pod: str, cluster: str, report: Report) -> bool:
    try:
        log = containers.follow_log(api, namespace, pod, container="agent")
        async with contextlib.aclosing(log) as lines:
            async for line in lines:
                text, connected = read_log_line(line, cluster)
                report(text)
                if connected:
                    return True
    except (errors.NotFound, errors.Invalid, errors.Unreachable):
        pass  # the container has just ended, or has not written anything yet
    return False


def read_log_line(line: str, cluster: str) -> tuple[str, bool]:
    """Return the message for a line of the agent's log (empty for most), and whether the agent is connected
    now. Raises: Failed.
    """
    try:
        entry = json.loads(line)
    except ValueError:
        return "", False
    if not isinstance(entry, dict):
        return "", False
    error = " ".join(str(entry.get("error", "")).split())
    if (text := _STEPS.get(log_reasons.read(entry))) is not None:
        return text, False
    match log_reasons.read(entry):
        case LogReason.JOINED:
            return f"{cluster} joined: the hub issued its certificate", False
        case LogReason.IDENTITY_REUSED:
            return f"{cluster} has joined already", False
        case LogReason.JOIN_FAILED:
            return f"it cannot join yet: {error}; the agent tries again", False
        case LogReason.HUB_UNREACHABLE:
            return f"no session with the hub yet: {error}; the agent tries again", False
        case LogReason.CLAIM_READY:
            return f"the audit log is on PVC {edge_manifests.GATE}; the agent restarts to mount it", False
        case LogReason.DUPLICATE_AGENT:
            raise Failed(f"the hub refuses the agent: {error}")
        case LogReason.CLAIM_MISSING:
            return error, False
        case LogReason.HUB_CONNECTED:
            return "", True
    return "", False


def denial_message(pod: client.Object) -> str:
    """Return why the hub denied this agent, from its termination message; empty if it is running
    or retrying.
    """
    for container in (pod.get("status") or {}).get("containerStatuses") or ():
        current = container.get("state") or {}
        if "running" in current or container.get("name") == "gate":
            continue
        for state in (current, container.get("lastState") or {}):
            ended: dict[str, Any] = state.get("terminated") or {}
            if ended.get("exitCode") in (2, 3, 4):
                return str(ended.get("message") or f"exit status {ended['exitCode']}, see its log").strip()
    return ""


def _is_of(pod: client.Object, invitation: str) -> bool:
    marked = (pod["metadata"].get("annotations") or {}).get(edge_manifests.INVITATION)
    return not invitation or marked == invitation
