"""Removes from an edge's objects and logs each text that can quote an app or a dataset. Pure.

A path or an error of a dataset can have a patient's name. So a message stays only if its reason is one for
which Hanse writes the whole sentence. A new reason is removed until somebody lists it here.
"""

from __future__ import annotations

import contextlib
import copy
import json
from collections.abc import Mapping
from typing import Any

from federation.api.reasons import ClusterReason, EdgeDatasetReason
from hanse.support.redaction import REMOVED

_OWN_SENTENCES = frozenset(
    {
        EdgeDatasetReason.VOLUME_FOUND,
        EdgeDatasetReason.VOLUME_NOT_FOUND,
        EdgeDatasetReason.VOLUME_NOT_LOOKED_AT,
        EdgeDatasetReason.VOLUME_NOT_SUPPORTED,
        EdgeDatasetReason.INVALID_SPEC,
        EdgeDatasetReason.NAME_TAKEN,
        EdgeDatasetReason.TRAINING_RUNS,
        EdgeDatasetReason.NO_TRAINING,
        EdgeDatasetReason.SESSION_OPEN,
        EdgeDatasetReason.NO_SESSION,
        EdgeDatasetReason.AGENT_LEFT,
        ClusterReason.DATASET_NOT_OFFERED,
        ClusterReason.GATE_MISSING,
        ClusterReason.NO_POLICY,
        ClusterReason.POLICY_DENIED,
        ClusterReason.OUTSIDE_SCHEDULE,
        ClusterReason.APPROVAL_NEEDED,
        ClusterReason.IMAGE_NOT_ALLOWED,
        ClusterReason.APP_NOT_ALLOWED,
        ClusterReason.STRATEGY_NOT_ALLOWED,
        ClusterReason.PRIVACY_INSUFFICIENT,
        ClusterReason.PRIVACY_BUDGET_EXCEEDED,
        ClusterReason.PRIVACY_BUDGET_LOST,
        ClusterReason.LIMIT_EXCEEDED,
        ClusterReason.TOO_FEW_EXAMPLES,
        ClusterReason.DIGEST_MISMATCH,
        ClusterReason.WAITING_FOR_QUOTA,
        ClusterReason.UNSCHEDULABLE,
        ClusterReason.IMAGE_NOT_PULLED,
        ClusterReason.NOT_ADMITTED,
        ClusterReason.AGGREGATOR_NOT_ATTESTED,
        ClusterReason.PACKAGES_NOT_ALLOWED,
        ClusterReason.APP_TOO_LARGE,
        ClusterReason.CREDENTIALS_REFUSED,
        ClusterReason.LINK_LOST,
    }
)
_OWN_EVENTS = frozenset({"link lost", "apps run with this agent's own rights"})
"""Log lines without such a reason whose texts are Hanse's own."""
_ERRORS_OF_DATA = frozenset(
    {"data set not divided", "copy counts as no change", "client waits to be started"}
)
"""Log lines whose `error` can quote data, although they name no dataset."""

_MEASURED_AT_THE_EDGE = "hanse.dev/served-model"
"""The annotation with a served model's metrics on the edge's data."""


def from_object(resource: Mapping[str, Any]) -> dict[str, Any]:
    """Return a Kubernetes object of an edge without such texts."""
    cleaned = copy.deepcopy(dict(resource))
    status = cleaned.get("status") or {}
    _remove(cleaned["metadata"].get("annotations"), _MEASURED_AT_THE_EDGE)
    for container in (*status.get("initContainerStatuses", ()), *status.get("containerStatuses", ())):
        for state in (container.get("state"), container.get("lastState")):
            _remove((state or {}).get("terminated"), "message")
    _remove(status.get("privacy"), "message")
    if cleaned.get("kind") == "EdgeDataset":
        for condition in status.get("conditions", ()):
            if condition.get("reason") not in _OWN_SENTENCES:
                _remove(condition, "message")
    return cleaned


def from_machine_file(content: Mapping[str, Any]) -> dict[str, Any]:
    """Return the status or the report of a machine's agent without such texts."""
    cleaned = dict(content)
    if "datasets" in cleaned:
        cleaned["datasets"] = [from_object(dataset) for dataset in cleaned["datasets"]]
    if "dataset_problems" in cleaned:
        cleaned["dataset_problems"] = dict.fromkeys(cleaned["dataset_problems"], REMOVED)
    return cleaned


def from_log_line(line: str) -> str:
    """Return a line of an agent's or a gate's log without such texts."""
    with contextlib.suppress(ValueError, TypeError, AttributeError):
        fields = json.loads(line)
        if fields.get("reason") not in _OWN_SENTENCES and fields.get("event") not in _OWN_EVENTS:
            _remove(fields, "message")
            _remove(fields, "detail")
        if "dataset" in fields or fields.get("event") in _ERRORS_OF_DATA:
            _remove(fields, "error")
        if "exception" in fields:
            frames = [frame for frame in fields["exception"].splitlines() if frame.startswith('  File "')]
            fields["exception"] = "\n".join([*frames, REMOVED])
        return json.dumps(fields)
    return REMOVED if line.endswith("}") else line  # the first line of a tail may be cut


def _remove(fields: dict[str, Any] | None, name: str) -> None:
    if fields and fields.get(name):
        fields[name] = REMOVED
