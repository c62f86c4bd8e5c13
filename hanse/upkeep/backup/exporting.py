"""Reads the state of a hub, and tells what its trainings need besides."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping
from typing import Any

from coordinator.models.training_view import Training
from coordinator.operator.enrollment import token_secrets
from coordinator.operator.planning import prerequisites
from federation.api import training as training_api
from federation.kube import client, stores
from federation.runtime import pods
from federation.system import version
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.hub import hub_settings
from hanse.upkeep.backup import archives

TRAINING, SERVICE, CLUSTER = "FederatedTraining", "ModelService", "EdgeCluster"
CLAIM = "PersistentVolumeClaim"

_COMPONENTS = "record,rounds,aggregator-log,model-version,model-app,accepted-model"
_RESULTS = f"{pods.MANAGED_BY}={pods.MANAGER},{pods.COMPONENT} in ({_COMPONENTS})"
_NAMED_KINDS = {"secretName": "Secret", "claimName": CLAIM}
_REFERRED_KINDS = {"configMap": "ConfigMap", "configMapRef": "ConfigMap", "secretRef": "Secret"}
_OF_THE_APP = ("runConfig", "parameters", "selector")
"""Parts of a spec whose keys users choose."""


async def read(session: Session, namespace: str) -> archives.Archive:
    """Read all objects that an export has. Raises: Refused, KubernetesError."""
    settings = await hub_settings.read(session.api, namespace)
    ca_name = hub_settings.kubernetes_setting(settings, "ca_secret")
    if (authority := await stores.find(session.api, "Secret", ca_name, namespace)) is None:
        raise Refused(f"the hub has no CA (Secret {ca_name}); see `hanse doctor --cluster`")
    declared = [*await _existing(session.api, SERVICE), *await _existing(session.api, TRAINING)]
    config_maps = {
        stores.key_of(entry): entry for entry in await _existing(session.api, "ConfigMap", _RESULTS)
    }
    for key in sorted({key for resource in declared for key in references(resource, settings)}):
        if key.kind == "ConfigMap" and (config_map := await stores.find(session.api, *key)):
            config_maps[key] = config_map
    of_teams = [*declared, *config_maps.values()]
    team_namespaces = sorted({resource["metadata"]["namespace"] for resource in of_teams})
    objects = [
        *[await session.api.get("Namespace", name) for name in team_namespaces],
        *(await session.api.list("Secret", namespace, labels=token_secrets.LABEL)).items,
        *await _existing(session.api, CLUSTER),
        *of_teams,
    ]
    for resource in objects:
        resource["metadata"].pop("managedFields", None)
    return archives.Archive(
        version=version.version(), settings=settings, authority=authority["data"], objects=objects
    )


async def _existing(api: client.Client, kind: str, labels: str = "") -> list[client.Object]:
    if kind == SERVICE and not await stores.find(api, "CustomResourceDefinition", "modelservices.hanse.dev"):
        return []  # the first release had none
    listing = await api.list(kind, labels=labels)
    return [resource for resource in listing.items if "deletionTimestamp" not in resource["metadata"]]


def journal_claim(training: client.Object, settings: Mapping[str, Any]) -> stores.Key:
    """Return the claim with a training's journal, and with its models unless they are in an object store."""
    name, (spec, _) = (
        hub_settings.kubernetes_setting(settings, "models_claim"),
        training_api.read_spec(training["spec"]),
    )
    with contextlib.suppress(prerequisites.UnusableStoreError):
        name = prerequisites.model_store(spec, name, settings.get("model_store", "")).claim or name
    return stores.Key(CLAIM, name, training["metadata"]["namespace"])


def references(resource: client.Object, settings: Mapping[str, Any]) -> Iterator[stores.Key]:
    """Yield the ConfigMaps, Secrets and claims of a training or a service."""
    for kind, name in _named_in(resource["spec"]):
        yield stores.Key(kind, name, resource["metadata"]["namespace"])
    if resource["kind"] == TRAINING and Training(resource).started_at:
        yield journal_claim(resource, settings)


def _named_in(node: object) -> Iterator[tuple[str, str]]:
    if isinstance(node, list):
        for item in node:
            yield from _named_in(item)
    elif isinstance(node, dict):
        for field, value in node.items():
            if field in _NAMED_KINDS and isinstance(value, str):
                yield _NAMED_KINDS[field], value
            elif field in _REFERRED_KINDS and isinstance(value, dict) and isinstance(value.get("name"), str):
                yield _REFERRED_KINDS[field], value["name"]
            elif field not in _OF_THE_APP:
                yield from _named_in(value)


def not_included(archive: archives.Archive) -> list[stores.Key]:
    """Return the volumes and the teams' Secrets that operators copy themselves."""
    declared = (*archive.of_kind(TRAINING), *archive.of_kind(SERVICE))
    keys = {key for resource in declared for key in references(resource, archive.settings)}
    return sorted(key for key in keys if key.kind != "ConfigMap")


def unsuspended(archive: archives.Archive) -> list[Training]:
    """Return the trainings that can still have rounds at the exported hub."""
    trainings = map(Training, archive.of_kind(TRAINING))
    return [training for training in trainings if not (training.has_ended or training.spec.suspend)]


def title(key: stores.Key) -> str:
    return f"{key.kind} {key.namespace}{key.namespace and '/'}{key.name}"
