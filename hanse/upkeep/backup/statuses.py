"""Removes from an exported status what only a running coordinator can know. Pure.

No edge is connected to an imported hub yet, and no pod runs there. The coordinator needs the rest of the
status, such as a training's round and clusters, and replaces these conditions when it has looked.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from coordinator.models import training_status
from federation.api import training as training_api
from federation.api.statuses import conditions, reasons

MESSAGE = "The hub was imported, and its coordinator has not looked at this yet."

Status = dict[str, Any]


def of_cluster(status: Status, now: float) -> Status:
    if conditions.get(status, reasons.EdgeClusterCondition.CONNECTED)["status"] != "True":
        return status
    reason = reasons.EdgeClusterReason.SESSION_CLOSED
    message = (
        "Its agent has not connected since the hub was imported; point the hub's address to this cluster."
    )
    changed = [conditions.condition(reasons.EdgeClusterCondition.CONNECTED, False, reason, message)]
    if conditions.get(status, reasons.CommonCondition.READY)["status"] == "True":
        changed += conditions.common(conditions.Progress.RECONCILING, reason, message)
    return _with(status, changed, now)


def of_training(status: Status, now: float) -> Status:
    """A training at work becomes a blocked one, which keeps its slots."""
    if status.get("phase") not in (reasons.TrainingPhase.PREPARING, reasons.TrainingPhase.RUNNING):
        return status
    reason, types = reasons.TrainingReason.IMPORTED, reasons.TrainingCondition
    changed = [
        conditions.condition(types.RUNNING, False, reason, MESSAGE),
        conditions.condition(types.QUORUM_REACHED, None, reason, MESSAGE),
        conditions.condition(types.BLOCKED, True, reason, MESSAGE),
        *conditions.common(conditions.Progress.RECONCILING, reason, MESSAGE),
    ]
    typed = training_api.read_status(status)
    unasked = {"state": reasons.ClusterState.SELECTED, "reason": None, "message": MESSAGE, "transfer": None}
    clusters = [
        (entry.model_copy(update=unasked) if entry.state in training_status.ACTIVE_STATES else entry).stored()
        for entry in typed.clusters
    ]
    summary = {name: text for name, text in status.get("summary", {}).items() if name != "clusters"}
    return _with(status, changed, now) | {
        "phase": str(reasons.TrainingPhase.WAITING),
        "clusters": clusters,
        "summary": summary | {"reason": str(reason)},
    }


def of_service(status: Status, now: float) -> Status:
    if "clusters" in status:  # an edge may have switched to a newer version since the export
        status = status | {"clusters": [entry | {"restored": True} for entry in status["clusters"]]}
    if conditions.get(status, reasons.CommonCondition.READY)["status"] != "True":
        return status
    changed = conditions.common(conditions.Progress.RECONCILING, reasons.ModelServiceReason.IMPORTED, MESSAGE)
    return _with(
        {name: value for name, value in status.items() if name not in ("replicas", "hubVersion")},
        changed,
        now,
    )


def _with(status: Status, changed: Sequence[Mapping[str, Any]], now: float) -> Status:
    types = {entry["type"] for entry in changed}
    unchanged = [entry for entry in status.get("conditions", ()) if entry["type"] not in types]
    return status | {"conditions": [*unchanged, *conditions.merge((), changed, None, now)]}
