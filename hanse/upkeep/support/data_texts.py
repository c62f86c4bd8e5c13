"""Removes from an edge's objects and logs each text that can quote an app or a dataset. Pure.

A path or an error of a dataset can have a patient's name. So a message stays only if its reason is one for
which Hanse writes the whole sentence. A new reason, field or module is removed until it is listed here.
"""

from __future__ import annotations

import contextlib
import copy
import json
import re
from collections.abc import Mapping
from typing import Any

from federation.api.statuses.reasons import ClusterReason, EdgeDatasetReason
from hanse.upkeep.support.redaction import REMOVED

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
        ClusterReason.NO_POLICY,
        ClusterReason.POLICY_DENIED,
        ClusterReason.OUTSIDE_SCHEDULE,
        ClusterReason.APPROVAL_NEEDED,
        ClusterReason.RELEASE_TOO_NARROW,
        ClusterReason.STATEMENT_NEEDED,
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
_SAFE_FIELDS = frozenset(
    {"process", "timestamp", "level", "logger", "training", "cluster", "dataset", "round", "phase", "uid"}
    | {"state", "previous", "reason", "code", "denial", "method", "protocol", "address", "addresses", "port"}
    | {"peer", "identity", "serial", "fingerprint", "expires_at", "token_id", "digest", "trace_id", "version"}
    | {"pid", "exit_code", "signal", "attempt", "workload", "pod", "kind", "namespace", "regarding", "lease"}
    | {"seconds", "retry_seconds", "delay_seconds", "elapsed_seconds", "deadline_seconds"}
    | {"message_id", "message_type", "transfer_id", "datasets", "policies"}
)
"""The log fields whose values come from neither an app nor its data. Each other field is removed."""
_SENTENCE_FIELDS = frozenset({"message", "detail"})
_OWN_PACKAGES = ("edge_agent", "federation", "__main__")
"""Their events are constant texts. That of a library's logger is any sentence."""
_MODULES_WITHOUT_DATA = (
    "edge_agent.agent.credentials",
    "edge_agent.agent.hub_link",
    "edge_agent.agent.platforms.identity_secret",
    "edge_agent.agent.platforms.on_processes",
    "edge_agent.gate.filtering.hub_side",
    "edge_agent.gate.upstream",
    "federation.kube",
    "federation.trust",
)
"""Their `error` and `detail` are about connections, certificates and the API server."""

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
        safe = _list_safe_fields(fields)
        cleaned = {name: value if name in safe else REMOVED for name, value in fields.items()}
        if "exception" in fields:
            cleaned["exception"] = "\n".join([*filter(_is_frame, fields["exception"].splitlines()), REMOVED])
        return json.dumps(cleaned)
    return line if _is_frame(line) else REMOVED


def _list_safe_fields(fields: Mapping[str, Any]) -> set[str]:
    safe, logger = set(_SAFE_FIELDS), str(fields.get("logger"))
    if _is_within(logger, _OWN_PACKAGES):
        safe.add("event")
    if fields.get("reason") in _OWN_SENTENCES:
        safe |= _SENTENCE_FIELDS
    if _is_within(logger, _MODULES_WITHOUT_DATA):
        safe |= {"error", "detail"}
    return safe


def _is_within(module: str, packages: tuple[str, ...]) -> bool:
    return any(f"{module}.".startswith(f"{package}.") for package in packages)


def _is_frame(line: str) -> bool:
    return re.fullmatch(r'  File "[^"]+\.py", line \d+(, in \S+)?', line) is not None


def _remove(fields: dict[str, Any] | None, name: str) -> None:
    if fields and fields.get(name):
        fields[name] = REMOVED
