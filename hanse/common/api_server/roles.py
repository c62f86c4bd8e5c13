"""Finds which of Hanse's roles for people would allow a request that the API server has refused."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any

import yaml

from hanse.common.installed import bundled

_REFUSAL = re.compile(
    r'cannot (?P<verb>\w+) resource "(?P<resource>[^"]+)" in API group "(?P<group>[^"]*)"'
    r'(?: in the namespace "(?P<namespace>[^"]+)")?'
)
"""How Kubernetes' authorizers describe a request. A Status object has no fields for its verb or namespace."""

_OBJECT_NAME = re.compile(r'"([^"]+)" is forbidden')
_FOR_THE_CLUSTER = ("hanse-clusters-view", "hanse-hub-operator", "hanse-auditor")
_FOR_A_TEAM = ("hanse-data-scientist",)
_FOR_AN_EDGE = ("hanse-datasets-view", "hanse-datasets-edit")


def lacking(refusal: str, hub_namespace: str, edge_namespace: str) -> str:
    """Return the role that the user lacks, and where; empty if none of Hanse's roles allows the request."""
    request = _REFUSAL.search(refusal)
    if request is None:
        return ""
    name = match[1] if (match := _OBJECT_NAME.search(refusal)) else ""
    allowing = {role for role, rule in _rules() if _allows(rule, request, name)}
    namespace = request["namespace"]
    in_namespace = (
        _FOR_AN_EDGE if namespace in (hub_namespace, edge_namespace) else _FOR_A_TEAM + _FOR_AN_EDGE
    )
    for role in in_namespace if namespace else ():
        if role in allowing:
            return f"the role {role} in namespace {namespace}"
    for role in () if namespace == edge_namespace else _FOR_THE_CLUSTER:
        if role in allowing:
            return f"the role {role}"
    if namespace in (hub_namespace, edge_namespace):
        return f"Kubernetes' role edit in namespace {namespace}"
    return ""


def _rules() -> Iterator[tuple[str, Mapping[str, Any]]]:
    for side in ("hub", "edge"):
        for role in yaml.safe_load_all((bundled.MANIFESTS / side / "setup/people.yaml").read_text("utf-8")):
            for rule in role["rules"]:
                yield role["metadata"]["name"], rule


def _allows(rule: Mapping[str, Any], request: re.Match[str], name: str) -> bool:
    return (
        request["verb"] in rule["verbs"]
        and request["resource"] in rule["resources"]
        and request["group"] in rule["apiGroups"]
        and name in rule.get("resourceNames", [name])
    )
