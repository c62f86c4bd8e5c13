"""What a release of Hanse needs in a cluster. Doctor compares an installation with its own release.

So doctor can check a hub or an edge before an upgrade. `earlier_releases.json` has the requirements of the
release from which this one can upgrade; tools/earlier_requirements.py writes it from git's history.
"""

from __future__ import annotations

import dataclasses
import importlib.resources
import itertools
import json
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import yaml

from federation.kube import client
from federation.system import releases
from hanse.common.installed import manifest_files

EARLIER_RELEASES = "earlier_releases.json"

_ADMISSION_KINDS = ("ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding")


@dataclasses.dataclass(frozen=True)
class Requirements:
    """Of one side.

    fields: by the name of a CustomResourceDefinition, the paths of its fields.
    permissions: of the side's account, as `KIND VERB RESOURCE.GROUP NAME`. KIND is Role or ClusterRole.
    admission: the admission policies that deny something and their bindings, as `KIND NAME`.
    """

    fields: dict[str, list[str]]
    permissions: list[str]
    admission: list[str]
    network_policies: list[str]


def of_files(root: Path, side: str, definitions: list[str]) -> Requirements:
    """Read a release's `crds` and `manifests`. definitions: the names of the side's CRDs."""
    crds = {crd["metadata"]["name"]: crd for crd in _manifests(root / "crds", "hanse.dev_*.yaml")}
    base = root / "manifests" / side / "base"
    admission = [entry for entry in _manifests(base, "admission.yaml") if entry["kind"] in _ADMISSION_KINDS]
    # A binding has the name of its policy.
    only_warning = {
        entry["metadata"]["name"] for entry in admission if entry["spec"].get("validationActions") == ["Warn"]
    }
    return Requirements(
        fields={name: sorted(fields_of(crds[name])) for name in definitions if name in crds},
        permissions=[line for role in _manifests(base, "rbac.yaml") for line in _permissions(role)],
        admission=[
            f"{manifest['kind']} {manifest['metadata']['name']}"
            for manifest in admission
            if manifest["metadata"]["name"] not in only_warning
        ],
        network_policies=[
            manifest["metadata"]["name"]
            for manifest in _manifests(base, "networkpolicies.yaml")
            if manifest["kind"] == "NetworkPolicy"
        ],
    )


def of_earlier_release(version: str, side: str) -> Requirements | None:
    """Return None for a version that is not recorded."""
    recorded = json.loads((importlib.resources.files(__package__) / EARLIER_RELEASES).read_text("utf-8"))
    sides = recorded.get(".".join(map(str, releases.read_minor(version))))
    return None if sides is None else Requirements(**sides[side])


def fields_of(definition: client.Object) -> set[str]:
    """Return the paths of a CustomResourceDefinition's fields, such as `.spec.dataset`."""

    def paths(schema: Mapping[str, Any], parent: str) -> Iterator[str]:
        for name, child in schema.get("items", schema).get("properties", {}).items():
            yield f"{parent}.{name}"
            yield from paths(child, f"{parent}.{name}")

    return set(paths(definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"], ""))


def _manifests(directory: Path, pattern: str) -> Iterator[client.Object]:
    for path in sorted(directory.glob(pattern)):
        yield from yaml.load_all(path.read_text("utf-8"), manifest_files.FAST_LOADER)


def _permissions(role: client.Object) -> Iterator[str]:
    for rule in role["rules"] if role["kind"] in ("Role", "ClusterRole") else ():
        for group, resource, verb, name in itertools.product(
            rule["apiGroups"], rule["resources"], rule["verbs"], rule.get("resourceNames", [""])
        ):
            yield f"{role['kind']} {verb} {resource}.{group} {name}"
