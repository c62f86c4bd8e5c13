"""Finds how an app's code gets its rows: by partition-id and num-partitions, a partitioner, or a download.

Apps from Flower Hub take the presence of the two keys to mean a simulation, and then load public data.
"""

from __future__ import annotations

import ast
import contextlib
import dataclasses
import re
from collections.abc import Mapping

KEYS = ("partition-id", "num-partitions")

_LOADER = re.compile(
    r"FederatedDataset|load_dataset|fetch_openml|load_(iris|digits|wine|diabetes|breast_cancer)"
)


@dataclasses.dataclass
class Findings:
    """Each place is `FILE:LINE`.

    named, optional: by key, the first place that names it, and the first that allows for its absence.
    required: the first place of each other key in `node_config[KEY]`.
    switches: the tests of whether a key is present. tested_keys: the keys that they test.
    """

    named: dict[str, str] = dataclasses.field(default_factory=dict)
    optional: dict[str, str] = dataclasses.field(default_factory=dict)
    required: dict[str, str] = dataclasses.field(default_factory=dict)
    switches: list[str] = dataclasses.field(default_factory=list)
    tested_keys: set[str] = dataclasses.field(default_factory=set)
    partitioners: list[str] = dataclasses.field(default_factory=list)
    loaders: list[str] = dataclasses.field(default_factory=list)


def find(files: Mapping[str, bytes]) -> Findings:
    """Search the modules of a packed app. Those of its package come first, and the server's last."""
    findings = Findings()
    modules = [name for name in files if name.endswith(".py")]
    for file in sorted(modules, key=lambda name: ("/" not in name, "server" in name, name)):
        with contextlib.suppress(SyntaxError, ValueError, RecursionError):  # the app's import explains these
            expressions = (node for node in ast.walk(ast.parse(files[file])) if isinstance(node, ast.expr))
            for node in sorted(expressions, key=lambda node: node.lineno):
                _examine(node, f"{file}:{node.lineno}", findings)
    return findings


def _examine(node: ast.expr, place: str, findings: Findings) -> None:
    match node:
        case ast.Constant(value=str() as key) if key in KEYS:
            findings.named.setdefault(key, place)
        case ast.Compare(left=ast.Constant(value=str() as key), ops=[ast.In() | ast.NotIn()]) if key in KEYS:
            findings.optional.setdefault(key, place)
            findings.switches.append(place)
            findings.tested_keys.add(key)
        case ast.Subscript(
            value=ast.Attribute(attr="node_config") | ast.Name(id="node_config"),
            slice=ast.Constant(value=str() as key),
            ctx=ast.Load(),
        ) if key not in KEYS:
            findings.required.setdefault(key, place)
        case ast.Call(func=ast.Attribute(attr="get"), args=[ast.Constant(value=str() as key), *_]):
            if key in KEYS:
                findings.optional.setdefault(key, place)
        case ast.Call(func=ast.Name(id=name) | ast.Attribute(attr=name), keywords=keywords):
            if name.endswith("Partitioner") or name == "load_partition":
                findings.partitioners.append(place)
            if _LOADER.fullmatch(name) or any(keyword.arg == "download" for keyword in keywords):
                findings.loaders.append(place)
