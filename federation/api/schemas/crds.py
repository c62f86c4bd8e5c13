"""Generates the CustomResourceDefinitions from the models. `make generate` runs it."""

from __future__ import annotations

import argparse
from pathlib import Path
from typing import Any

import yaml

from federation.api import meta, resources
from federation.api.schemas import schema
from federation.api.text import yaml_text
from federation.system.version import VERSION

HEADER = "# Made by `make generate`; change the models in federation/api instead.\n"

VERSION_ANNOTATION = f"{meta.GROUP}/version"
"""On an edge's definitions and its agent's pod. The admission policy `hanse-keep-agent` compares them."""
_EDGE_KINDS = ("EdgeDataset", "EdgePolicy")


def definition(resource: type[meta.Resource]) -> dict[str, Any]:
    info = resource.INFO
    names = {
        "kind": info.kind,
        "listKind": f"{info.kind}List",
        "plural": info.plural,
        "singular": info.kind.lower(),
        "shortNames": list(info.short_names),
        "categories": ["hanse"],
    }
    root = _as_written(_without_empty_required(schema.generate(resource)))
    # Until Hanse has seen an object, this shows tools that wait for it that its status is not current.
    status = {**root["properties"]["status"], "default": {"observedGeneration": meta.NOT_OBSERVED}}
    version = {
        "name": meta.VERSION,
        "served": True,
        "storage": True,
        "subresources": {"status": {}},
        "additionalPrinterColumns": [_column(column) for column in info.columns],
        "schema": {"openAPIV3Schema": {**root, "properties": {**root["properties"], "status": status}}},
    }
    annotations = {"annotations": {VERSION_ANNOTATION: VERSION}} if info.kind in _EDGE_KINDS else {}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {
            "name": f"{info.plural}.{meta.GROUP}",
            "labels": {"app.kubernetes.io/name": "hanse", "app.kubernetes.io/part-of": "hanse"},
            **annotations,
        },
        "spec": {
            "group": meta.GROUP,
            "names": names,
            "scope": "Namespaced" if info.namespaced else "Cluster",
            "versions": [version],
        },
    }


def _column(column: meta.Column) -> dict[str, Any]:
    entry: dict[str, Any] = {"name": column.name, "type": column.type, "jsonPath": column.json_path}
    if column.wide:
        entry["priority"] = 1
    return entry


def _without_empty_required(root: schema.Schema) -> schema.Schema:
    return {key: value for key, value in root.items() if (key, value) != ("required", [])}


def _as_written(node: schema.Schema, *, is_entry: bool = False) -> schema.Schema:
    """Return the schema without defaults in the entries of lists.

    `kubectl apply` compares lists of custom resources as a whole. With a default that the API server has
    filled in, it would change an unchanged object each time. Whoever reads the object knows the defaults.
    """
    fields = {key: value for key, value in node.items() if key != "default" or not is_entry}
    if "properties" in fields:
        fields["properties"] = {
            name: _as_written(child, is_entry=is_entry) for name, child in fields["properties"].items()
        }
    if "items" in fields:
        fields["items"] = _as_written(fields["items"], is_entry=True)
    return fields


class _Dumper(yaml_text.Dumper):
    """Indents lists as people usually write them."""

    def increase_indent(self, flow: bool = False, indentless: bool = False) -> None:
        super().increase_indent(flow, indentless=False)


def files() -> dict[str, str]:
    """Return every CRD file's name and text."""
    return {
        f"{meta.GROUP}_{resource.INFO.plural}.yaml": HEADER
        + yaml.dump(definition(resource), Dumper=_Dumper, sort_keys=False, width=110, allow_unicode=True)
        for resource in resources.KINDS.values()
    }


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m federation.api.schemas.crds", description="Write the CRDs."
    )
    parser.add_argument("--output", type=Path, default=Path("crds"), help="directory (default: crds)")
    directory = parser.parse_args().output
    directory.mkdir(parents=True, exist_ok=True)
    for name, text in files().items():
        (directory / name).write_text(text, encoding="utf-8")


if __name__ == "__main__":
    main()
