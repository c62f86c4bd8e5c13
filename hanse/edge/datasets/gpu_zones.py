"""Chooses the zone for a new claim of a dataset. A disk stays in the zone of the first pod that uses it."""

from __future__ import annotations

import collections
from collections.abc import Mapping, Sequence
from typing import Any

from federation.api.fields import gpus

ZONE_LABEL = "topology.kubernetes.io/zone"


def choose(nodes: Sequence[Mapping[str, Any]], node_selector: Mapping[str, str]) -> str:
    """Return the zone with the most GPU nodes, if another zone has none. Otherwise return an empty text.

    node_selector: the labels of the nodes on which clients may run.
    """
    zones: dict[str, list[set[str]]] = collections.defaultdict(list)
    for node in nodes:
        labels = node["metadata"].get("labels") or {}
        if ZONE_LABEL in labels and node_selector.items() <= labels.items():
            devices = gpus.list_devices((node.get("status") or {}).get("allocatable") or {})
            zones[labels[ZONE_LABEL]].append(set(devices))
    if not zones:
        return ""
    # A device that each zone has, such as a network interface, is no reason to prefer one.
    everywhere = set.intersection(*(set().union(*offers) for offers in zones.values()))
    gpu_nodes = {zone: sum(bool(offer - everywhere) for offer in offers) for zone, offers in zones.items()}
    if all(gpu_nodes.values()) or not any(gpu_nodes.values()):
        return ""
    return max(sorted(gpu_nodes), key=gpu_nodes.__getitem__)
