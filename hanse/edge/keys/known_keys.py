"""Stores the keys of other owners' gates, among which an edge hides its updates."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any

from federation.api import manifests, meta
from federation.api.gate_terms import KNOWN_MEMBERS
from federation.api.text import yaml_text
from federation.system import strict_paths
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.edge import machine_access, machines
from hanse.installation import applying


def add(session: Session, namespace: str, entries: Sequence[str]) -> dict[str, str]:
    """Store each NAME=KEY beside the earlier keys, and return all. Raises: Refused, OSError."""
    if (machine := machines.find(session)) is None:
        return session.run(_add_on_cluster, namespace, entries)
    file = machine.at.resources / f"{KNOWN_MEMBERS}.yaml"
    declared = machine_access.OnMachine(session, machine).resources()
    maps = {item.name: item.data for item in declared if isinstance(item, manifests.ConfigMap)}
    is_kustomized = any(file.with_name(listing).exists() for listing in manifests.KUSTOMIZATION_NAMES)
    if not strict_paths.exists(file) and (is_kustomized or KNOWN_MEMBERS in maps):
        raise Refused(f"your own files in {file.parent} decide; add the keys to {KNOWN_MEMBERS} there")
    keys = _merge(session, maps.get(KNOWN_MEMBERS, {}), entries)
    machine_access.write_for_agent(file, yaml_text.dump([_to_manifest(namespace, keys)]))
    return keys


async def _add_on_cluster(session: Session, namespace: str, entries: Sequence[str]) -> dict[str, str]:
    live = await kube_api.absent_is_none(session.api.get("ConfigMap", KNOWN_MEMBERS, namespace))
    keys = _merge(session, (live or {}).get("data") or {}, entries)
    await applying.apply(session.api, _to_manifest(namespace, keys))
    return keys


def _merge(session: Session, earlier: Mapping[str, str], entries: Sequence[str]) -> dict[str, str]:
    keys = dict(earlier)
    for name, _, key in (entry.partition("=") for entry in entries):
        if not (meta.is_dns_label(name) and re.fullmatch(r"sha256:[0-9a-f]{64}", key)):
            raise Refused(f"{name[:80]!r}: want NAME=KEY, with the output of that owner's `hanse gate key`")
        if keys.pop(name, key) != key:
            session.note(f"{name} had another key, which this one replaces")
        if key in keys.values():
            raise Refused(f"{name} has the key of another edge, so nothing was stored; ask its owner again")
        keys[name] = key
    return keys


def _to_manifest(namespace: str, keys: Mapping[str, str]) -> dict[str, Any]:
    metadata = {"name": KNOWN_MEMBERS, "namespace": namespace}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": dict(keys)}
