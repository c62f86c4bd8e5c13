"""The tags of `make images`, such as `0.14.0-3fa9c1d2e4b5-amd64`: version, hash of the source, architectures.

A node keeps an image whose tag it knows, so changed content needs another tag. The clone remembers which tag
it has pushed to each registry, and `hanse install` takes it from there.
"""

from __future__ import annotations

import hashlib
import re
import urllib.parse
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

from federation.api.user_errors import Refused
from federation.system.version import VERSION
from hanse.common.installed import bundled
from hanse.installation.distribution import source

RECORDS = bundled.ROOT / "build" / "pushed-images"

ARCHITECTURES = ("amd64", "arm64")
"""Those for which the images' packages are locked."""
ALL_PLATFORMS = ",".join(f"linux/{architecture}" for architecture in ARCHITECTURES)
NODE_LABEL = "kubernetes.io/arch"

_ALIASES = {"x86_64": "amd64", "aarch64": "arm64"}
"""Docker accepts both names, and nodes have the second."""
_ANY_TAG = re.compile(r"\w[\w.-]{0,127}", re.ASCII)
_BUILD_TAG = re.compile(r"(?P<version>.+)-(?P<source>[0-9a-f]{12})-(?P<architectures>[a-z0-9.]+)")


def compute(architectures: Iterable[str]) -> str:
    names = {_ALIASES.get(name, name) for name in architectures}
    return f"{VERSION}-{_hash_source()}-{'.'.join(sorted(names))}"


def check(tag: str) -> None:
    """Raise Refused unless the text is empty or a tag that fits this command's manifests."""
    if tag and not _ANY_TAG.fullmatch(tag):
        raise Refused(f"--image-tag {tag[:80]!r}: want the tag that `make images` has printed")
    if _BUILD_TAG.fullmatch(tag) and read_version(tag) != VERSION:
        raise Refused(
            f"--image-tag {tag} is of Hanse {read_version(tag)}, and this command is {VERSION}; use the "
            "command of that version, or leave the option out"
        )


def read_version(tag: str) -> str:
    match = _BUILD_TAG.fullmatch(tag)
    return match["version"] if match else tag


def read_architectures(tag: str) -> list[str]:
    """Return the architectures that a tag names; none if it is not from `make images`."""
    match = _BUILD_TAG.fullmatch(tag)
    return match["architectures"].split(".") if match else []


def keep_build(installed_tag: str) -> str:
    """Return an installed tag if it is a build of this version; otherwise nothing, for the version's tag."""
    return installed_tag if installed_tag != VERSION and read_version(installed_tag) == VERSION else ""


def is_of_this_source(tag: str) -> bool:
    return tag == compute(read_architectures(tag))


def save_pushed(registry: str, tag: str) -> None:
    RECORDS.mkdir(parents=True, exist_ok=True)
    _locate_record(registry).write_text(tag)


def load_pushed(registry: str) -> str:
    """Return the tag that this clone has last pushed there; empty if it has pushed none."""
    try:
        return _locate_record(registry).read_text()
    except FileNotFoundError:
        return ""


def _locate_record(registry: str) -> Path:
    return RECORDS / urllib.parse.quote(registry, safe="")


def _hash_source() -> str:
    recipe = [bundled.MANIFESTS / "images" / "Dockerfile", *sorted(bundled.REQUIREMENTS.glob("*.txt"))]
    digest = hashlib.sha256()
    for path, original in (source.files() | {Path(file.name): file for file in recipe}).items():
        digest.update(f"{path}\0".encode() + hashlib.sha256(original.read_bytes()).digest())
    return digest.hexdigest()[:12]


def read_node_architectures(nodes: Iterable[Mapping[str, Any]]) -> set[str]:
    """Return the architectures of a cluster's nodes, in the words of `read_architectures`."""
    return {(node["metadata"].get("labels") or {}).get(NODE_LABEL, "") for node in nodes} - {""}
