"""Compares the architectures in the tag of an edge's images with those of its nodes. Pure.

Only the tags of `make images` specify architectures. For any other tag, nothing here has a finding.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Iterable, Mapping
from typing import Any

from federation.api.owner_rules import images
from hanse.edge.membership import installed
from hanse.installation import edge_manifests, image_tags

LABEL = image_tags.NODE_LABEL

Object = Mapping[str, Any]


def of_images(pod: Object) -> list[str]:
    return image_tags.read_architectures(images.tag_of(pod["containers"][0]["image"]))


def describe_mismatch(built: Collection[str], present: Collection[str]) -> str:
    """Return why no node can run the images, with the next step; empty if one can, or if that is unknown."""
    if not built or not present or set(built) & set(present):
        return ""
    fact = f"the images are for {_join(built)}, and its nodes have {_join(present)}"
    if set(present).isdisjoint(image_tags.ARCHITECTURES):
        return f"{fact}; Hanse needs a 64-bit system on {' or '.join(image_tags.ARCHITECTURES)}"
    return (
        f"{fact}; ask the hub administrator to run `make images` with "
        f"ARGS='--platform {image_tags.ALL_PLATFORMS}', and pass the tag that it prints with --image-tag"
    )


def choose(built: Collection[str], present: Collection[str], installation: installed.Installed) -> str:
    """Return the architecture to which a join confines the edge's pods; empty if it adds no selector.

    Only a first join adds one, because a changed selector replaces the running clients.
    """
    is_mixed = len(built) == 1 and set(built) < set(present)
    if not is_mixed or installation.certified_name or LABEL in _read_selector(installation):
        return ""
    return next(iter(built))


def confine_clients(installation: installed.Installed, architecture: str) -> installed.Installed:
    """Return the installation with settings that put the pods which the agent starts on such nodes."""
    selector = {**_read_selector(installation), LABEL: architecture}
    kubernetes = {**(installation.settings.get("kubernetes") or {}), "node_selector": selector}
    return dataclasses.replace(installation, settings={**installation.settings, "kubernetes": kubernetes})


def confine_agent(manifest: edge_manifests.Manifest, architecture: str) -> edge_manifests.Manifest:
    """Return the agent's Deployment with a selector for such nodes, and any other manifest as it is."""
    if manifest["kind"] != "Deployment" or not architecture:
        return manifest
    template = manifest["spec"]["template"]
    pod = {
        **template["spec"],
        "nodeSelector": {LABEL: architecture, **template["spec"].get("nodeSelector", {})},
    }
    return {**manifest, "spec": {**manifest["spec"], "template": {**template, "spec": pod}}}


def describe_placement(
    built: Collection[str], present: Collection[str], installation: installed.Installed
) -> str:
    """Return what the owner must know if only some nodes can run the images; otherwise ""."""
    others = set(present) - set(built)
    if not others or set(built).isdisjoint(present) or _read_selector(installation).get(LABEL) in built:
        return ""
    fact = f"the images are for {_join(built)}, and some nodes have {_join(others)}"
    if architecture := choose(built, present, installation):
        return f"{fact}, so the agent and its clients get the node selector {LABEL}={architecture}"
    return (
        f"{fact}, where they cannot start. No node selector is added, because that would replace running "
        "clients; docs/edge/nodes.md shows how to add one"
    )


def _read_selector(installation: installed.Installed) -> dict[str, str]:
    return dict((installation.settings.get("kubernetes") or {}).get("node_selector") or {})


def _join(architectures: Iterable[str]) -> str:
    return " and ".join(sorted(architectures))
