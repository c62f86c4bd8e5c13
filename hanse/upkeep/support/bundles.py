"""Collects versions, objects, Events and logs of a hub, a training or an edge, and writes one archive."""

from __future__ import annotations

import contextlib
import dataclasses
import importlib.metadata
import io
import json
import platform
import subprocess
import tarfile
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any

from coordinator.models import training_view
from coordinator.telemetry import app_lines
from federation.api.text import yaml_text
from federation.kube import client, containers, errors
from federation.runtime import pods
from federation.system import durable, version
from hanse.common.api_server import client_logs, kube_api
from hanse.common.session.session import Session
from hanse.edge import machines
from hanse.hub import trainings
from hanse.upkeep.doctor import installations
from hanse.upkeep.support import data_texts, redaction

LOG_LINES = 2000
"""How many of a container's last lines a bundle has."""

SEARCHED_LINES = 20_000
"""How many of the coordinator's last lines are searched for those about a training."""

_TRAINING_LABEL = "hanse.dev/training"
_OF_A_NAMESPACE = ("Deployment", "Job", "Service", "NetworkPolicy", "PersistentVolumeClaim", "LimitRange")
_SETTINGS = ("hanse-coordinator", "hanse-agent", "hanse-pod-defaults")
"""The only ConfigMaps in a bundle. Others have apps, models or data."""
_HIDDEN = "the logs of apps and the errors of datasets, which can hold rows and names; --app-logs adds them"
_PACKAGES = ("flwr", "grpcio", "kopf", "kubernetes")


@dataclasses.dataclass
class Bundle:
    """The files by their paths, and what is missing with its reason.

    hides_data: objects and logs that are added lose each text that can quote an app or a dataset.
    """

    redactor: redaction.Redactor
    files: dict[str, str] = dataclasses.field(default_factory=dict)
    left_out: list[str] = dataclasses.field(default_factory=list)
    hides_data: bool = False

    def add_objects(self, path: str, objects: Sequence[Any]) -> None:
        if objects:
            self.files[f"{path}.yaml"] = yaml_text.dump(map(self.redactor.document, objects))

    def add_resources(self, path: str, resources: Sequence[client.Object]) -> None:
        self.add_objects(path, list(map(data_texts.from_object, resources)) if self.hides_data else resources)

    def add_log(self, path: str, lines: Sequence[str]) -> None:
        lines = [line for line in lines if app_lines.of_client(line) is None]  # they are the owners'
        if self.hides_data:
            lines = list(map(data_texts.from_log_line, lines))
        self.files[f"{path}.log"] = self.redactor.text("".join(f"{line}\n" for line in lines))

    @contextlib.contextmanager
    def part(self, name: str) -> Iterator[None]:
        """A part that cannot be read is noted. A bundle is most needed when something is broken."""
        try:
            yield
        except (errors.KubernetesError, OSError, subprocess.SubprocessError) as error:
            self.left_out.append(self.redactor.text(f"{name}: {error}"))

    def write(self, path: Path) -> None:
        """Write a .tar.gz that only this user may read. Raises: OSError."""
        buffer = io.BytesIO()
        files = self.files | {"left-out.txt": "".join(f"{line}\n" for line in self.left_out)}
        with tarfile.open(fileobj=buffer, mode="w:gz") as archive:
            for name, text in sorted(files.items()):
                data = text.encode(errors="replace")
                member = tarfile.TarInfo(f"hanse-support/{name}")
                member.size, member.mtime = len(data), int(time.time())
                archive.addfile(member, io.BytesIO(data))
        durable.replace(path, buffer.getvalue(), mode=0o600)


def _versions() -> dict[str, str]:
    versions = {
        "hanse": version.version(),
        "python": platform.python_version(),
        "system": platform.platform(),
    }
    for name in _PACKAGES:
        with contextlib.suppress(importlib.metadata.PackageNotFoundError):
            versions[name] = importlib.metadata.version(name)
    return versions


async def _begin(api: client.Client, namespaces: Sequence[str]) -> Bundle:
    secrets: list[client.Object] = []
    for namespace in namespaces:
        with contextlib.suppress(errors.Forbidden):  # the patterns still apply
            secrets += (await api.list("Secret", namespace)).items
    bundle = Bundle(redaction.Redactor(secret for secret in secrets if not client_logs.is_log(secret)))
    versions = {"command": _versions()}
    with bundle.part("the version of Kubernetes"):
        versions["cluster"] = {"kubernetes": await api.version()}
    bundle.add_objects("versions", [versions])
    return bundle


async def of_cluster(session: Session, namespace: str, *, app_logs: bool) -> Bundle:
    """Return the bundle of the hub or the edge on this cluster. Raises: Refused if it has neither."""
    api = session.api
    installed = await installations.deployments(api, namespace)
    bundle = await _begin(api, [deployment["metadata"]["namespace"] for _, deployment in installed])
    for side, deployment in installed:
        home, is_hub = deployment["metadata"]["namespace"], side is installations.HUB
        bundle.hides_data = not (is_hub or app_logs)
        session.reporter.progress(f"reading the {side.name} in namespace {home}")
        for resource in side.resources:
            await _add_kind(api, bundle, side.name, resource.INFO.kind, None if is_hub else home)
        for kind in (*_OF_A_NAMESPACE, "Event"):
            await _add_kind(api, bundle, side.name, kind, home)
        await _add_settings(api, bundle, side.name, home)
        await _add_pods(api, bundle, side.name, home, "")
        if not is_hub and app_logs:
            with bundle.part("the logs of ended pods"):
                for name, lines in (await client_logs.read(api, home)).items():
                    bundle.add_log(f"{side.name}/logs/{name}", lines)
        elif not is_hub:
            bundle.left_out.append(_HIDDEN)
    return bundle


async def of_training(session: Session, name: str, hub_namespace: str) -> Bundle:
    """Return the bundle of NAMESPACE/NAME on a hub. Its team may read all but the coordinator's lines."""
    api, training = session.api, await trainings.get(session, name)
    namespace, labels = training.namespace, f"{_TRAINING_LABEL}={training.name}"
    bundle = await _begin(api, [namespace])
    bundle.add_objects("training/FederatedTraining", [training.resource])
    selected = {entry.name for entry in training.clusters}
    await _add_kind(api, bundle, "training", "EdgeCluster", None, lambda item: _name_of(item) in selected)
    for kind in ("PersistentVolumeClaim", "LimitRange"):
        await _add_kind(api, bundle, "training", kind, namespace)
    await _add_settings(api, bundle, "training", hub_namespace)
    own_pods = await _add_pods(api, bundle, "training", namespace, labels)
    await _add_kept_logs(api, bundle, "training", namespace, labels)
    await _add_coordinator_lines(api, bundle, hub_namespace, training)
    prefixes = (*own_pods, f"aggregator-{training.uid}")

    def is_about_it(event: client.Object) -> bool:
        subject = str(event["involvedObject"].get("name"))
        return subject == training.name or subject.startswith(prefixes)

    await _add_kind(api, bundle, "training", "Event", namespace, is_about_it)
    return bundle


async def _add_coordinator_lines(
    api: client.Client, bundle: Bundle, hub_namespace: str, training: training_view.Training
) -> None:
    """Add the lines about this training. The others are about other teams."""
    # A line names a training by its title, by its uid, or within the identity of a client.
    title = f"{training.namespace}/{training.name}"
    marks = (f'"{title}"', f'{training.uid}"', f"/training/{title}/")
    with bundle.part("the coordinator's lines about the training, which the hub administrator can read"):
        for pod in (await api.list("Pod", hub_namespace, labels=f"{pods.COMPONENT}=coordinator")).items:
            log = containers.follow_log(
                api,
                hub_namespace,
                _name_of(pod),
                container="coordinator",
                lines=SEARCHED_LINES,
                until_now=True,
            )
            async with contextlib.aclosing(log) as lines:
                about_it = [line async for line in lines if any(mark in line for mark in marks)]
            bundle.add_log(f"training/logs/{_name_of(pod)}", about_it[-LOG_LINES:])


def _name_of(resource: client.Object) -> str:
    return str(resource["metadata"]["name"])


async def _add_kind(
    api: client.Client,
    bundle: Bundle,
    folder: str,
    kind: str,
    namespace: str | None,
    is_wanted: Callable[[client.Object], bool] = lambda _: True,
) -> None:
    with bundle.part(kind):
        listed = (await api.list(kind, namespace)).items
        bundle.add_resources(
            f"{folder}/{kind}", [{"kind": kind, **item} for item in listed if is_wanted(item)]
        )


async def _add_settings(api: client.Client, bundle: Bundle, folder: str, namespace: str) -> None:
    for name in _SETTINGS:
        with bundle.part(f"ConfigMap {name}"):
            config_map = await kube_api.absent_is_none(api.get("ConfigMap", name, namespace))
            bundle.add_objects(f"{folder}/settings/{name}", [config_map] if config_map else [])


async def _add_pods(
    api: client.Client, bundle: Bundle, folder: str, namespace: str, labels: str
) -> list[str]:
    """Add pods with their logs. If data are hidden, only the agent's has logs. Return the pods' names."""
    listed: Sequence[client.Object] = ()
    with bundle.part("Pod"):
        listed = (await api.list("Pod", namespace, labels=labels)).items
    bundle.add_resources(f"{folder}/Pod", listed)
    for pod in listed:
        pod_labels = pod["metadata"].get("labels") or {}
        if pod_labels.get("app.kubernetes.io/name") != "hanse":  # the owner's own pods may be beside Hanse's
            continue
        if not bundle.hides_data or pod_labels.get(pods.COMPONENT) == "agent":
            await _add_logs(api, bundle, f"{folder}/logs/{_name_of(pod)}", pod)
    return list(map(_name_of, listed))


async def _add_logs(api: client.Client, bundle: Bundle, folder: str, pod: client.Object) -> None:
    status = pod.get("status") or {}
    for container in (*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ())):
        for is_previous in (False, True) if container.get("restartCount") else (False,):
            path = f"{folder}/{container['name']}{'-previous' if is_previous else ''}"
            with bundle.part(path):
                lines = await containers.log_tail(
                    api,
                    pod["metadata"]["namespace"],
                    _name_of(pod),
                    container=container["name"],
                    lines=LOG_LINES,
                    previous=is_previous,
                )
                bundle.add_log(path, lines)


async def _add_kept_logs(
    api: client.Client, bundle: Bundle, folder: str, namespace: str, labels: str
) -> None:
    """Add the last lines of the pods that have ended."""
    with bundle.part("the logs of ended pods"):
        for config_map in (await api.list("ConfigMap", namespace, labels=labels)).items:
            if text := (config_map.get("data") or {}).get(pods.LOG_KEY):
                bundle.add_log(f"{folder}/logs/{_name_of(config_map)}", text.splitlines())


def of_machine(machine: machines.Machine, *, app_logs: bool) -> Bundle:
    """Return the bundle of an edge without Kubernetes."""
    at = machine.at
    bundle = Bundle(redaction.Redactor(), hides_data=not app_logs)
    bundle.add_objects("versions", [{"command": _versions()}])
    bundle.add_objects("edge/settings", [machine.config.model_dump(mode="json")])
    if machine.is_service:
        with bundle.part("the agent's log"):
            command = ("journalctl", "--unit", machines.UNIT, "--output=cat", f"--lines={LOG_LINES}")
            lines = subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines()
            bundle.add_log("edge/logs/agent", lines)
    else:
        bundle.left_out.append("the agent's log, which is in the terminal that runs it")
    with machine.with_agents_rights():
        for path in (at.agent_status, at.report):
            with bundle.part(path.name), contextlib.suppress(ValueError):
                content = json.loads(path.read_bytes())
                shown = content if app_logs else data_texts.from_machine_file(content)
                bundle.add_objects(f"edge/{path.stem}", [shown])
        for path in sorted(at.agent.logs.glob("*.log" if app_logs else "gate.log")):
            with bundle.part(path.name):
                lines = path.read_text(errors="replace").splitlines()[-LOG_LINES:]
                bundle.add_log(f"edge/logs/{path.stem}", lines)
    if not app_logs:
        bundle.left_out.append(_HIDDEN)
    return bundle
