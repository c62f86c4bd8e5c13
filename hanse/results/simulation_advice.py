"""Gives statuses the next steps of a simulation, whose programs behave as on a hub. Pure.

A message whose step needs a hub's command is replaced whole. Its reason chooses the replacement.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from federation.api import meta
from federation.api import training as training_api
from federation.api.statuses import ending_words, reasons

Status = training_api.FederatedTrainingStatus

_ACCEPT = "set `acceptance: Accepted` in its EdgeCluster"
_MESSAGES: Mapping[str, str] = {
    # A simulation whose selector matches too few edges is refused before it starts.
    reasons.TrainingReason.NO_CLUSTER_SELECTED: "No selected edge has joined yet; their agents are starting.",
    reasons.ClusterReason.NOT_ACCEPTED: f"It waits to be accepted; {_ACCEPT}.",
    reasons.ClusterReason.EXPELLED: f"It was expelled from the federation. To let it back in, {_ACCEPT}.",
    reasons.EdgeClusterReason.AWAITING_ACCEPTANCE: f"The cluster waits to be accepted; {_ACCEPT}.",
    reasons.EdgeClusterReason.NOT_JOINED: "The cluster has not joined; the simulation starts its agent.",
}
_REPEAT_THE_FAILURE = (
    reasons.TrainingCondition.FAILED,
    reasons.CommonCondition.READY,
    reasons.CommonCondition.STALLED,
)


def adapt_status(status: Status) -> Status:
    """Return a training's status with the steps of a simulation. A second call changes nothing."""
    conditions = tuple(
        entry
        if (message := _describe_condition(entry, status)) == entry.message
        else entry.model_copy(update={"message": message})
        for entry in status.conditions
    )
    clusters = tuple(
        entry.model_copy(update={"message": _MESSAGES[entry.reason]})
        if entry.reason and entry.reason in _MESSAGES
        else entry
        for entry in status.clusters
    )
    changes = {"conditions": conditions, "clusters": clusters}
    return status.model_copy(update={field: entries for field, entries in changes.items() if entries})


def adapt_training(training: Mapping[str, Any]) -> Mapping[str, Any]:
    if not training.get("status"):
        return training
    return {**training, "status": adapt_status(training_api.read_status(training["status"])).stored()}


def adapt_cluster(cluster: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return an EdgeCluster with the steps of a simulation."""
    status = cluster.get("status") or {}
    conditions = [
        {**entry, "message": _MESSAGES[entry["reason"]]} if entry.get("reason") in _MESSAGES else entry
        for entry in status.get("conditions") or ()
    ]
    return {**cluster, "status": {**status, "conditions": conditions}} if conditions else cluster


def _describe_condition(condition: meta.Condition, status: Status) -> str:
    is_failed = status.phase == reasons.TrainingPhase.FAILED
    if not is_failed or status.ending is None or condition.type not in _REPEAT_THE_FAILURE:
        return _MESSAGES.get(condition.reason, condition.message)
    _, line_break, traceback = condition.message.partition("\n")
    # Only a simulation of processes stores its model in a directory, and only that kind has checkpoints.
    has_checkpoint = status.model is not None and status.model.uri.startswith("file://")
    if has_checkpoint and status.ending.retry_round is not None:
        return ending_words.render_resumable(status.ending, condition.reason) + line_break + traceback
    return ending_words.render(status.ending, ending_words.RESTART_OF_SIMULATION) + line_break + traceback
