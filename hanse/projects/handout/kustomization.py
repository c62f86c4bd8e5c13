"""Writes the files with which kubectl, Flux and Argo CD apply a handout as `hanse apply` does."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from federation.api import manifests
from federation.api.text import yaml_text
from federation.api.training import RetrainPolicy
from federation.apps import lock as locks
from federation.kube import client
from hanse.apps.packages import resolver

FILE = manifests.KUSTOMIZATION_NAMES[0]
DIRECTORY = "packed"

_PACKED, _PATCH = f"{DIRECTORY}/app.yaml", f"{DIRECTORY}/patch.json"
_HEADER = f"""\
# For `kubectl apply --server-side -k`. It applies training.yaml with the app in {_PACKED},
# which later edits to the app's directory do not change. A changed handout starts the next run,
# once the last one has ended.
"""


def write(target: Path, training: Mapping[str, Any], objects: Sequence[client.Object]) -> None:
    """Write the ConfigMaps, and a patch that points training.yaml to them. Raises: OSError.

    objects: what `hanse apply` would send for that training, which is the last of them.
    """
    *config_maps, submitted = objects
    # `hanse apply` replaces a training that has ended, whereas kubectl can only change it.
    submitted = submitted | {"spec": {"retrainPolicy": RetrainPolicy.ON_CHANGE.value} | submitted["spec"]}
    (target / _PACKED).parent.mkdir()
    (target / _PACKED).write_text(yaml_text.dump(config_maps), "utf-8")
    operations = list(_list_operations(training, submitted, ""))
    (target / _PATCH).write_text(json.dumps(operations, indent=2) + "\n", "utf-8")
    kustomization = {
        "apiVersion": "kustomize.config.k8s.io/v1beta1",
        "kind": "Kustomization",
        "metadata": {"annotations": {manifests.ONLY_FOR_KUBECTL: "true"}},
        "resources": [_PACKED, manifests.TRAINING_FILE],
        "patches": [{"target": {"kind": submitted["kind"]}, "path": _PATCH}],
    }
    (target / FILE).write_text(_HEADER + yaml_text.dump([kustomization]), "utf-8")


def _list_operations(
    before: Mapping[str, Any], after: Mapping[str, Any], path: str
) -> Iterator[dict[str, Any]]:
    """Yield the JSON patch from one object to another. It replaces a field that loses one of its keys."""
    for key, value in after.items():
        earlier = before.get(key)
        if earlier == value:
            continue
        if isinstance(earlier, dict) and earlier.keys() <= value.keys():
            yield from _list_operations(earlier, value, f"{path}/{key}")
        else:
            yield {"op": "add", "path": f"{path}/{key}", "value": value}


def describe_limits(lock: locks.Lock | None) -> list[str]:
    """Return a note if the app needs more than the objects, which only `hanse apply` uploads."""
    if lock is None or not lock.blobs:
        return []
    if lock.data_blobs or resolver.built_packages(lock):
        return [
            "kubectl, Flux and Argo CD cannot deliver the app's declared files, pretrained models and built "
            "wheels; start the training with `hanse apply`, which uploads them"
        ]
    return [
        "kubectl, Flux and Argo CD cannot deliver the app's packages, so with them the hub needs a package "
        "index; `hanse apply` uploads the packages instead"
    ]
