"""Reads what the private datasets of an edge have spent, and may still spend."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from edge_agent.policy.privacy import accountant
from federation.api.owner_rules import dataset_privacy
from hanse.edge import access


def budget_of(resource: Mapping[str, Any]) -> dict[str, Any]:
    privacy, status = resource["spec"]["privacy"], (resource.get("status") or {}).get("privacy") or {}
    # A newer agent's dataset may have fields that this version cannot validate.
    division = {key: privacy[key] for key in ("unit", "recordKey", "personFolders") if privacy.get(key)}
    unit = dataset_privacy.DatasetPrivacy.model_validate(division).unit_name
    return {
        "dataset": resource["spec"]["name"],
        "epsilon": privacy["epsilon"],
        "unit": unit,
        "delta": privacy["delta"],
        "spentEpsilon": status.get("spentEpsilon"),
        "leftEpsilon": status.get("leftEpsilon"),
        "meaning": accountant.explain_cost(
            accountant.compute_cost(float(privacy["epsilon"]), float(privacy["delta"])), unit
        ),
        "message": status.get("message", "") if status else "the edge agent has not reported its budget yet",
    }


async def listed(edge: access.Edge, name: str = "") -> list[dict[str, Any]]:
    """Return the budget of each private dataset, or of the one with this name."""
    return [
        budget_of(resource)
        for resource in await edge.objects(access.DATASET)
        if "privacy" in resource["spec"]
        and name in ("", resource["spec"]["name"], resource["metadata"]["name"])
    ]
