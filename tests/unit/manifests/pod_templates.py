"""Finds the pods in the manifests."""

from __future__ import annotations

import pathlib
from collections.abc import Iterator
from typing import Any

import pytest

from tests.fakes import fast_yaml

ROOT = pathlib.Path(__file__).parents[3]
FILES = sorted((ROOT / "manifests").glob("**/*.yaml"))


def objects(file: pathlib.Path) -> Iterator[dict[str, Any]]:
    for manifest in fast_yaml.load_all(file.read_text()):
        if manifest and manifest.get("kind") not in ("Kustomization", "Component", None):
            yield manifest


def pod_specs() -> list[Any]:
    return [
        pytest.param(manifest["spec"]["template"]["spec"], id=manifest["metadata"]["name"])
        for file in FILES
        for manifest in objects(file)
        if manifest["kind"] == "Deployment"
    ]
