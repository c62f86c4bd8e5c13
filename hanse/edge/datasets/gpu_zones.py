"""Chooses the zone for a new claim of a dataset. A disk stays in the zone of the first pod that uses it."""

from __future__ import annotations

import collections
from collections.abc import Mapping, Sequence
from typing import Any

from federation.api import app_packages

ZONE_LABEL = "topology.kubernetes.io/zone"


def choose(nodes: Sequence[Mapping[str, Any]], node_selector: Mapping[str, str]) -> str:
    """Return the zone with the most GPU nodes, if another zone has none. Otherwise return an empty text.

    node_selector: the labels of the nodes on which clients may run.
    """
    gpu_nodes: collections.Counter[str] = collections.Counter()
    for node in nodes:
        labels = node["metadata"].get("labels") or {}
        if ZONE_LABEL in labels and node_selector.items() <= labels.items():
            has_gpu = app_packages.asks_for_gpu((node.get("status") or {}).get("allocatable") or {})
            gpu_nodes[labels[ZONE_LABEL]] += 1 if has_gpu else 0
    if all(gpu_nodes.values()) or not any(gpu_nodes.values()):
        return ""
    return max(sorted(gpu_nodes), key=gpu_nodes.__getitem__)
