"""Manifests of the resources that many tests need. A test gives only the fields that matter to it."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from federation.api import meta

Manifest = dict[str, Any]


def resource(
    kind: str, name: str, namespace: str, spec: Manifest, status: Manifest | None = None
) -> Manifest:
    """Return one of Hanse's resources. An empty namespace or status is left out."""
    metadata = {"name": name} | ({"namespace": namespace} if namespace else {})
    manifest = {"apiVersion": meta.API_VERSION, "kind": kind, "metadata": metadata, "spec": spec}
    return manifest | ({"status": status} if status else {})


def training(
    name: str = "hospitals", namespace: str = "cardiology", *, status: Manifest | None = None, **spec: Any
) -> Manifest:
    """Return a valid FederatedTraining. Each field in `spec` replaces the default for that field."""
    defaults = {"app": {"source": {"configMap": {"name": "hospitals-app"}}}, "dataset": "heart-disease"}
    return resource("FederatedTraining", name, namespace, defaults | spec, status)


def namespace(name: str) -> Manifest:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}


def claim(name: str, namespace: str, **labels: str) -> Manifest:
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {"name": name, "namespace": namespace, "labels": labels},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}},
    }


def automatic(rules: Iterable[Mapping[str, Any]]) -> list[Manifest]:
    """Return rules that need no approval, except those that set `approval` themselves."""
    return [{"approval": "Automatic", **rule} for rule in rules]
