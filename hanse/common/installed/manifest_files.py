"""Reads the manifests that come with Hanse, as far as `hanse install` and `hanse join` need kustomize."""

from __future__ import annotations

import functools
import re
from collections.abc import Mapping
from typing import Any, Final

import yaml

from hanse.common.installed import bundled

Manifest = dict[str, Any]

FAST_LOADER = getattr(yaml, "CSafeLoader", yaml.SafeLoader)  # PyYAML may be built without libyaml
_IMAGE_NAMES: Final = re.compile(r"hanse/[a-z-]+")
_ORDER: Final = (
    "Namespace", "CustomResourceDefinition", "ServiceAccount", "ClusterRole", "Role", "ClusterRoleBinding",
    "RoleBinding", "NetworkPolicy", "Service", "ConfigMap", "Secret", "PodDisruptionBudget", "Deployment",
    "ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding",
)  # fmt: skip


@functools.cache
def _text(*path: str) -> str:
    return bundled.MANIFESTS.joinpath(*path).read_text(encoding="utf-8")


def documents(*path: str) -> list[Manifest]:
    """Return the objects of a file below manifests/."""
    return [manifest for manifest in yaml.load_all(_text(*path), FAST_LOADER) if manifest is not None]


def kustomization(*directory: str) -> Manifest:
    return documents(*directory, "kustomization.yaml")[0]


def read(*directory: str) -> list[Manifest]:
    """Return the objects of the files that a kustomization lists. It applies no patch."""
    names = [name for name in kustomization(*directory)["resources"] if name.endswith(".yaml")]
    return [manifest for name in names for manifest in documents(*directory, name)]


def ordered(manifests: list[Manifest]) -> list[Manifest]:
    """Return the objects in an order in which they can be applied."""
    return sorted(manifests, key=lambda manifest: _ORDER.index(manifest["kind"]))


def release_images(registry: str | None = None, tag: str = "") -> dict[str, str]:
    """Return the release's images by their short names, such as hanse/client. tag: replaces theirs."""
    release = kustomization("release")
    replaced = {"newTag": tag, "digest": ""} if tag else {}
    return {entry["name"]: reference(entry | replaced, registry) for entry in release["images"]}


def reference(entry: Mapping[str, str], registry: str | None) -> str:
    """Return the image for an entry of a kustomization's `images`, combined like in kustomize.

    entry: name, newName, and newTag or digest, or both.
    registry: replaces the registry in newName.
    """
    name = entry["name"]
    where = entry.get("newName", name) if registry is None else f"{registry}/{name.partition('/')[2]}"
    tag, digest = entry.get("newTag"), entry.get("digest")
    return where + (f":{tag}" if tag else "") + (f"@{digest}" if digest else "")


def with_images(node: Any, images: Mapping[str, str]) -> Any:
    """Replace hanse/… by the release's images: in `image`, and in environment variables."""
    if isinstance(node, dict):
        return {key: with_images(value, images) for key, value in node.items()}
    if isinstance(node, list):
        return [with_images(value, images) for value in node]
    return images.get(node, node) if isinstance(node, str) and _IMAGE_NAMES.fullmatch(node) else node
