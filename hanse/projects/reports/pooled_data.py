"""Lets one simulated edge train on the data of all edges, for the pooled model of a report.

Only the app knows how its files are read and which rows it holds out. So an app declares
`pools-data = true` in `[tool.hanse]`, and its ClientApp looks for NODES_KEY in `context.node_config`. The
value is the path of a JSON file with the node config of each edge.
"""

from __future__ import annotations

import dataclasses
import json
from pathlib import Path
from typing import Any, Final

from coordinator.models.runs import Record
from edge_agent.agent.datasets import offers
from federation.api import manifests
from federation.api.dataset import MOUNT_PATH_TEXT, EdgeDataset
from federation.api.policy import EdgePolicy
from hanse.common.session.errors import SimulationError
from hanse.simulation.local import scenario

NODES_KEY: Final = "pooled-nodes"
UNSUPPORTED: Final = (
    "There is no model of the pooled data, because the app does not declare pools-data in [tool.hanse]."
)


def is_supported(run: Record) -> bool:
    return run.app_text("tool", "hanse", "pools-data") == "True"


def host_of(plan: scenario.Scenario) -> str:
    """Return an edge whose gate changes no update. Raises: SimulationError."""
    for edge in plan.edges:
        policies = (resource for resource in edge.resources if isinstance(resource, EdgePolicy))
        has_release = any(rule.release for policy in policies for rule in policy.spec.rules)
        if not has_release and _dataset(plan, edge).spec.privacy is None:
            return edge.name
    raise SimulationError(
        "Each edge has an egress policy or a private dataset, which would change the pooled model"
    )


def at(plan: scenario.Scenario, host: str, place: Path) -> scenario.Scenario:
    """Return the plan in which `host` gets all edges' data. place: for files. Raises: SimulationError."""
    file = place / "nodes.json"
    file.write_text(json.dumps([_node_config(plan, edge, place / edge.name) for edge in plan.edges]))

    def with_nodes(edge: scenario.Edge) -> scenario.Edge:
        dataset = _dataset(plan, edge)
        node_config = {**dataset.spec.node_config, NODES_KEY: str(file)}
        changed = dataset.model_copy(
            update={"spec": dataset.spec.model_copy(update={"node_config": node_config})}
        )
        resources = tuple(changed if resource is dataset else resource for resource in edge.resources)
        return dataclasses.replace(edge, resources=resources)

    edges = tuple(with_nodes(edge) if edge.name == host else edge for edge in plan.edges)
    return dataclasses.replace(plan, edges=edges)


def _dataset(plan: scenario.Scenario, edge: scenario.Edge) -> EdgeDataset:
    for dataset in edge.datasets:
        if dataset.spec.name == plan.training.spec.dataset:
            return dataset
    raise SimulationError(f"{edge.name} does not offer {plan.training.spec.dataset} any more")


def _node_config(plan: scenario.Scenario, edge: scenario.Edge, place: Path) -> dict[str, Any]:
    spec = _dataset(plan, edge).spec
    if spec.volume.host_path is not None:
        place = Path(spec.volume.host_path.path)
    elif spec.volume.config_map is not None:
        place.mkdir(mode=0o700)
        for resource in edge.resources:
            if isinstance(resource, manifests.ConfigMap) and resource.name == spec.volume.config_map.name:
                for key in (*resource.data, *resource.binary_data):
                    (place / Path(key).name).write_bytes(resource.content(key) or b"")
    else:
        raise SimulationError(f"The data of {edge.name} are neither in a hostPath nor in a ConfigMap")
    return {
        key: value.replace(MOUNT_PATH_TEXT, str(place)) if isinstance(value, str) else value
        for key, value in offers.declared(spec).node_config.items()
    }
