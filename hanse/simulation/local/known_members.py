"""Exchanges the keys of the gates, which real owners do outside the hub."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping

from federation.api import gate_terms, manifests
from hanse.simulation.local import scenario


def with_keys(edge: scenario.Edge, fingerprints: Mapping[str, str]) -> scenario.Edge:
    """Return the edge with the keys of all simulated gates, in place of those of real ones.

    If its owner has the ConfigMap, they know only the edges that it names.
    """
    if not fingerprints:
        return edge
    resources = []
    for resource in edge.resources:
        if isinstance(resource, manifests.ConfigMap) and resource.name == gate_terms.KNOWN_MEMBERS:
            fingerprints = {name: key for name, key in fingerprints.items() if name in resource.data}
        else:
            resources.append(resource)
    metadata = {"name": gate_terms.KNOWN_MEMBERS, "namespace": "hanse"}
    config_map = manifests.ConfigMap.model_validate({"metadata": metadata, "data": dict(fingerprints)})
    return dataclasses.replace(edge, resources=(*resources, config_map))
