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

from federation.api.text import yaml_text
from federation.kube import client, containers, errors
from federation.runtime import pods
from federation.system import durable, version
from hanse.doctor import installations
from hanse.edge import machines
from hanse.hub import trainings
from hanse.session import kube_api
from hanse.session.session import Session
from hanse.support import redaction

LOG_LINES = 2000
"""How many of a container's last lines a bundle has."""

_TRAINING_LABEL = "hanse.dev/training"
_OF_A_NAMESPACE = ("Deployment", "Job", "Service", "NetworkPolicy", "PersistentVolumeClaim", "LimitRange")
_SETTINGS = ("hanse-coordinator", "hanse-agent", "hanse-pod-defaults")
"""The only ConfigMaps in a bundle. Others have apps, models or data."""
_PACKAGES = ("flwr", "grpcio", "kopf", "kubernetes")


@dataclasses.dataclass
class Bundle:
    """The files by their paths, and what is missing with its reason."""

    redactor: redaction.Redactor
    files: dict[str, str] = dataclasses.field(default_factory=dict)
    left_out: list[str] = dataclasses.field(default_factory=list)

    def add_objects(self, path: str, objects: Sequence[Any]) -> None:
        if objects:
            self.files[f"{path}.yaml"] = yaml_text.dump(map(self.redactor.document, objects))

    def add_log(self, path: str, lines: Sequence[str]) -> None:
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
    bundle = Bundle(redaction.Redactor(secrets))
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
        session.reporter.progress(f"reading the {side.name} in namespace {home}")
        for resource in side.resources:
            await _add_kind(api, bundle, side.name, resource.INFO.kind, None if is_hub else home)
        for kind in (*_OF_A_NAMESPACE, "Event"):
            await _add_kind(api, bundle, side.name, kind, home)
        await _add_settings(api, bundle, side.name, home)
        await _add_pods(api, bundle, side.name, home, "", with_apps=is_hub or app_logs)
        if not is_hub and app_logs:
            await _add_kept_logs(api, bundle, side.name, home, f"{pods.COMPONENT}=client-log")
        elif not is_hub:
            bundle.left_out.append(
                "the logs and last words of apps, which can hold rows; --app-logs adds them"
            )
    return bundle


async def of_training(session: Session, name: str, hub_namespace: str) -> Bundle:
    """Return the bundle of NAMESPACE/NAME on a hub. A member of its team can read all of it."""
    api, training = session.api, await trainings.get(session, name)
    namespace, labels = training.namespace, f"{_TRAINING_LABEL}={training.name}"
    bundle = await _begin(api, [namespace])
    bundle.add_objects("training/FederatedTraining", [training.resource])
    selected = {entry.name for entry in training.clusters}
    await _add_kind(api, bundle, "training", "EdgeCluster", None, lambda item: _name_of(item) in selected)
    for kind in ("PersistentVolumeClaim", "LimitRange"):
        await _add_kind(api, bundle, "training", kind, namespace)
    await _add_settings(api, bundle, "training", hub_namespace)
    own_pods = await _add_pods(api, bundle, "training", namespace, labels, with_apps=True)
    await _add_kept_logs(api, bundle, "training", namespace, labels)
    prefixes = (*own_pods, f"aggregator-{training.uid}")

    def is_about_it(event: client.Object) -> bool:
        subject = str(event["involvedObject"].get("name"))
        return subject == training.name or subject.startswith(prefixes)

    await _add_kind(api, bundle, "training", "Event", namespace, is_about_it)
    return bundle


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
        bundle.add_objects(
            f"{folder}/{kind}", list(filter(is_wanted, (await api.list(kind, namespace)).items))
        )


async def _add_settings(api: client.Client, bundle: Bundle, folder: str, namespace: str) -> None:
    for name in _SETTINGS:
        with bundle.part(f"ConfigMap {name}"):
            config_map = await kube_api.absent_is_none(api.get("ConfigMap", name, namespace))
            bundle.add_objects(f"{folder}/settings/{name}", [config_map] if config_map else [])


async def _add_pods(
    api: client.Client, bundle: Bundle, folder: str, namespace: str, labels: str, *, with_apps: bool
) -> list[str]:
    """Add pods with their logs. Without `with_apps`, only the agent's has logs. Return the pods' names."""
    listed: Sequence[client.Object] = ()
    with bundle.part("Pod"):
        listed = (await api.list("Pod", namespace, labels=labels)).items
    bundle.add_objects(
        f"{folder}/Pod", listed if with_apps else list(map(redaction.without_last_words, listed))
    )
    for pod in listed:
        pod_labels = pod["metadata"].get("labels") or {}
        if pod_labels.get("app.kubernetes.io/name") != "hanse":  # the owner's own pods may be beside Hanse's
            continue
        if with_apps or pod_labels.get(pods.COMPONENT) == "agent":
            await _add_logs(api, bundle, f"{folder}/logs/{_name_of(pod)}", pod, with_apps=with_apps)
    return list(map(_name_of, listed))


async def _add_logs(
    api: client.Client, bundle: Bundle, folder: str, pod: client.Object, *, with_apps: bool
) -> None:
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
                bundle.add_log(path, lines if with_apps else list(map(redaction.without_app_text, lines)))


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
    bundle = Bundle(redaction.Redactor())
    bundle.add_objects("versions", [{"command": _versions()}])
    bundle.add_objects("edge/settings", [machine.config.model_dump(mode="json")])
    if machine.is_service:
        with bundle.part("the agent's log"):
            command = ("journalctl", "--unit", machines.UNIT, "--output=cat", f"--lines={LOG_LINES}")
            lines = subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines()
            bundle.add_log(
                "edge/logs/agent", lines if app_logs else list(map(redaction.without_app_text, lines))
            )
    else:
        bundle.left_out.append("the agent's log, which is in the terminal that runs it")
    with machine.with_agents_rights():
        for path in (at.situation, at.report):
            with bundle.part(path.name), contextlib.suppress(ValueError):
                bundle.add_objects(f"edge/{path.stem}", [json.loads(path.read_bytes())])
        for path in sorted(at.agent.logs.glob("*.log" if app_logs else "gate.log")):
            with bundle.part(path.name):
                lines = path.read_text(errors="replace").splitlines()[-LOG_LINES:]
                safe_lines = lines if app_logs else list(map(redaction.without_app_text, lines))
                bundle.add_log(f"edge/logs/{path.stem}", safe_lines)
    if not app_logs:
        bundle.left_out.append("the logs of apps, which can hold rows; --app-logs adds them")
    return bundle
