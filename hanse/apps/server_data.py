"""Packs the directory in spec.server.data.path into a ConfigMap, because a hub cannot read it."""

from __future__ import annotations

import base64
import copy
import hashlib
import json
import re
from pathlib import Path

from federation.apps import errors
from hanse.apps import on_clusters

_KEY = re.compile(r"[-._a-zA-Z0-9]{1,253}")
_USE_A_CLAIM = "or put the data on a PVC and add spec.server.data.persistentVolumeClaim"


def packed(training: on_clusters.Manifest, start: Path) -> list[on_clusters.Manifest]:
    """Return the ConfigMap, if the training needs one, and then the training without the path.

    start: the directory of the training's manifest.

    Raises: errors.AppError, OSError.
    """
    training = copy.deepcopy(training)
    volume = training["spec"].get("server", {}).get("data", {})
    path = volume.pop("path", None)
    if path is None or volume:
        return [training]
    files = _encoded_files(start / path)
    # Other content gives another name, so a training that runs keeps its data.
    digest = hashlib.sha256(json.dumps(files).encode()).hexdigest()[:10]
    name = f"{training['metadata']['name']}-data-{digest}"
    volume["configMap"] = {"name": name}
    metadata = {"name": name, "namespace": training["metadata"].get("namespace") or "default"}
    return [{"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "binaryData": files}, training]


def _encoded_files(directory: Path) -> dict[str, str]:
    if not directory.is_dir():
        raise errors.AppError(f"spec.server.data.path: {directory} is not a directory")
    paths = sorted(path for path in directory.iterdir() if not path.name.startswith("."))
    for path in paths:
        if not path.is_file() or not _KEY.fullmatch(path.name):
            raise errors.AppError(
                f"{path}: a ConfigMap holds only files named with a-z, A-Z, 0-9, '-', '_' and '.'; rename or "
                f"move it, {_USE_A_CLAIM}"
            )
    if (size := sum(path.stat().st_size for path in paths)) > on_clusters.MAXIMUM_BYTES:
        raise errors.AppError(
            f"{directory} has {size} bytes, and a ConfigMap holds {on_clusters.MAXIMUM_BYTES}; remove files, "
            f"{_USE_A_CLAIM}"
        )
    return {path.name: base64.b64encode(path.read_bytes()).decode("ascii") for path in paths}
