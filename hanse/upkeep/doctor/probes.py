"""Runs the functions of `in_pod` in Hanse's own pod, and in a trial pod that is deleted afterwards.

All raise NotChecked and KubernetesError.
"""

from __future__ import annotations

import asyncio
import contextlib
import importlib.resources
import inspect
import json
import secrets
import time
from typing import Any

from edge_agent import gpu_check
from edge_agent.agent import kube_objects
from federation.kube import client, containers
from federation.runtime import interface
from federation.runtime import pods as workload_pods
from hanse.common import pods
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Error
from hanse.upkeep.doctor import findings
from hanse.upkeep.doctor.installations import Installation

MAXIMUM_REPORT_BYTES = 2**20
TRIAL = "doctor"
ENFORCEMENT_SECONDS = 10
"""A network plugin may enforce policies only some seconds after a pod has started."""


async def running_pod(installation: Installation) -> client.Object:
    for pod in await installation.pods():
        for container in pod["status"].get("containerStatuses") or ():
            if container["name"] == installation.side.program and "running" in container["state"]:
                return pod
    raise findings.NotChecked(f"no {installation.side.program} is running")


async def ask(installation: Installation, *arguments: str) -> dict[str, Any]:
    """Run a function beside the coordinator or the agent."""
    pod = await running_pod(installation)
    return await run_in_pod(installation, pod["metadata"]["name"], installation.side.program, *arguments)


async def program(installation: Installation) -> dict[str, Any]:
    """Return the result of `in_pod.program`, with the pod's place and the times of question and answer."""
    if "program" not in installation.pod_reports:
        pod, side, asked_at = await running_pod(installation), installation.side, time.time()
        address = pod["status"]["podIP"], str(side.closed_port)
        report = await run_in_pod(installation, pod["metadata"]["name"], side.program, "program", *address)
        installation.pod_reports["program"] = report | {
            "askedAt": asked_at,
            "answeredAt": time.time(),
            "node": pod["spec"]["nodeName"],
            "address": address,
        }
    return installation.pod_reports["program"]


async def trial(installation: Installation) -> dict[str, Any]:
    """Start the default image of trainings. Return `image`, and `error` or the result of `isolation`."""
    if TRIAL not in installation.pod_reports:
        address = (await program(installation))["address"]
        image = await _workload_image(installation)
        pod, seconds = await _trial_pod(installation, image), installation.timeout_seconds
        try:
            async with pods.temporary(
                installation.api, pod, seconds, home_namespace=installation.namespace, retries_pull=False
            ) as name:
                report = await run_in_pod(
                    installation, name, TRIAL, "isolation", *address, str(ENFORCEMENT_SECONDS)
                )
        except Error as error:
            report = {"error": str(error)}
        installation.pod_reports[TRIAL] = report | {"image": image}
    return installation.pod_reports[TRIAL]


async def gpu_trial(edge: Installation) -> dict[str, Any]:
    """Start the driver in a pod that has one GPU and a client's place. Return its `gpu_check`."""
    pod = await _trial_pod(edge, await _workload_image(edge))
    spec = pod["spec"]
    spec["containers"][0]["resources"]["limits"] = {"memory": "1Gi", interface.GPU: "1"}
    spec["nodeSelector"] = await edge.setting("node_selector", {})
    spec["tolerations"] = await edge.setting("tolerations", [])
    if runtime_class := await edge.setting("runtime_class"):
        spec["runtimeClassName"] = runtime_class
    try:
        async with pods.temporary(
            edge.api, pod, edge.timeout_seconds, home_namespace=edge.namespace, retries_pull=False
        ) as name:
            return await run_in_pod(edge, name, TRIAL, "1", source=inspect.getsource(gpu_check))
    except Error as error:  # trainings may have all of them
        raise findings.NotChecked(f"a trial pod with a GPU does not start: {error}") from error


async def volume_trial(installation: Installation, storage_class: str) -> tuple[dict[str, Any], ...]:
    """Write to a new PVC in one pod, and read it in another. Return the reports of both.

    The second pod mounts the PVC read-only, as a client mounts a dataset, so the kubelet does not relabel it.
    """
    if "error" in (report := await trial(installation)):
        raise findings.NotChecked("the trial pod did not start")
    api, namespace = installation.api, installation.namespace
    metadata = {
        "name": f"hanse-{TRIAL}-{secrets.token_hex(4)}",
        "namespace": namespace,
        "labels": {workload_pods.COMPONENT: TRIAL},
    }
    claim = (await api.create(kube_objects.claim(metadata, "1Gi", storage_class)))["metadata"]
    try:
        return (
            await _access(installation, report["image"], claim["name"], "write"),
            await _access(installation, report["image"], claim["name"], "read"),
        )
    finally:
        await kube_api.existed(
            api.delete("PersistentVolumeClaim", claim["name"], namespace, uid=claim["uid"])
        )


async def _access(installation: Installation, image: str, claim: str, function: str) -> dict[str, Any]:
    pod, is_read_only = await _trial_pod(installation, image), function == "read"
    source = {"claimName": claim, "readOnly": is_read_only}
    pod["spec"]["volumes"] = [{"name": TRIAL, "persistentVolumeClaim": source}]
    mount = {"name": TRIAL, "mountPath": "/trial", "readOnly": is_read_only}
    pod["spec"]["containers"][0]["volumeMounts"] = [mount]
    seconds, namespace = installation.timeout_seconds, installation.namespace
    try:
        async with pods.temporary(installation.api, pod, seconds, home_namespace=namespace) as name:
            return await run_in_pod(installation, name, TRIAL, function, "/trial/file")
    except Error as error:
        raise findings.NotChecked(f"a trial pod with a new PVC does not start: {error}") from error


async def _workload_image(installation: Installation) -> str:
    setting, container = f"{installation.side.workload}_image", installation.pod_spec["containers"][0]
    variables = {variable["name"]: variable.get("value") for variable in container.get("env") or ()}
    default = variables.get(f"HANSE_{setting.upper()}") or container["image"]
    return str(await installation.setting(setting, default))


async def _trial_pod(installation: Installation, image: str) -> client.Object:
    platform = workload_pods.Platform(assigns_users=await installation.api.serves(workload_pods.OPENSHIFT))
    installed_pod, seconds = installation.pod_spec, int(2 * installation.timeout_seconds) + 1
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": f"hanse-{TRIAL}-{secrets.token_hex(4)}",
            "namespace": installation.namespace,
            "labels": {workload_pods.COMPONENT: TRIAL, **workload_pods.NOT_INJECTED},
            "annotations": dict(workload_pods.NOT_INJECTED_ANNOTATIONS),
        },
        "spec": {
            **{
                name: installed_pod[name] for name in ("nodeSelector", "tolerations") if name in installed_pod
            },
            "imagePullSecrets": [{"name": name} for name in await installation.setting("image_pull_secrets")],
            "restartPolicy": "Never",
            "activeDeadlineSeconds": seconds,
            "automountServiceAccountToken": False,
            "securityContext": workload_pods.security_context(platform),
            "containers": [
                {
                    "name": TRIAL,
                    "image": image,
                    "command": ["python3", "-c", f"import time; time.sleep({seconds})"],
                    "resources": {
                        "requests": {"cpu": "50m", "memory": "32Mi"},
                        "limits": {"memory": "128Mi"},
                    },
                    "securityContext": installed_pod["containers"][0].get("securityContext", {}),
                }
            ],
        },
    }


async def run_in_pod(
    installation: Installation, pod: str, container: str, *arguments: str, source: str = ""
) -> dict[str, Any]:
    source = source or importlib.resources.files(__package__).joinpath("in_pod.py").read_text("utf-8")
    command, text = ("python3", "-c", source, *arguments), b""
    blocks = containers.output_of(installation.api, installation.namespace, pod, command, container=container)
    try:
        async with asyncio.timeout(installation.timeout_seconds), contextlib.aclosing(blocks):
            async for block in blocks:
                text = (text + block)[:MAXIMUM_REPORT_BYTES]
        return dict(json.loads(text))
    except TimeoutError as error:
        raise findings.NotChecked(f"Pod {pod} did not answer in time; raise --timeout") from error
    except (ValueError, TypeError) as error:
        raise findings.NotChecked(f"the answer of Pod {pod} cannot be read") from error
