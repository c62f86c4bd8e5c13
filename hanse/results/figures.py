"""Describes what a run's metrics rest on. Two figures are comparable only if their keys agree."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from typing import Any

from coordinator.models.runs import Record
from federation.api.statuses import cluster_reasons
from federation.api.statuses.reasons import ClusterReason, ClusterState
from federation.api.training import ClusterStatus
from federation.models import round_history

_CONNECTED = frozenset(
    {ClusterState.READY, ClusterState.TRAINING, ClusterState.REPORTED, ClusterState.COMPLETED}
)
_NO_FAILURES = frozenset(
    {"", round_history.REPORTED, ClusterReason.ENOUGH_REPORTED, ClusterReason.TRAINING_ENDED}
)


@dataclasses.dataclass(frozen=True)
class Key:
    """The basis of a run's figures. None stands for what a hub or an earlier version has not recorded.

    code, data: digests. phase: that of the round in which they were measured, such as Evaluate.
    asked: the edges that were asked in that phase. failed: by edge, its error in that round.
    present: the asked edges, and those that a strategy which samples could have asked.
    """

    code: str | None
    data: str | None
    phase: str
    asked: frozenset[str] | None
    failed: Mapping[str, str]
    present: frozenset[str] | None = None


def read_key(record: Record) -> Key:
    """Return a run's key. It reads no file."""
    app, sweep = record.training.status.app, record.report.sweep
    code = record.settings.get("app") or (app.digest if app else None)
    if any(name.startswith("spec.app.source") for name in sweep.get("settings", ())):
        code = sweep["tag"]  # the user compares these apps
    if basis := record.report.basis:
        asked = frozenset(basis["asked"])
        connected = {entry.name for entry in record.training.clusters if _was_available(entry)}
        return Key(
            code, basis["data"], record.phase, asked, basis["failed"], asked | connected if asked else asked
        )
    failed = {
        entry.name: _take_first_line(entry.message or entry.reason)
        for entry in record.training.clusters
        if entry.reason in cluster_reasons.FAILED_REPLIES
    }
    return Key(code, None, record.phase, None, failed)


def _was_available(entry: ClusterStatus) -> bool:
    """An edge that no round has sampled ends as Selected, without a reason."""
    return entry.state in _CONNECTED or (entry.state == ClusterState.SELECTED and not entry.reason)


def describe_basis(record: Record, data_digest: str) -> dict[str, Any]:
    """Return `basis` of a simulation's report. Lists of runs then need not read each history of rounds."""
    phases = next((entry.phases for entry in record.history if entry.round == record.measured_round), {})
    failed = {
        edge: _take_first_line(reply.message or reply.outcome)
        for phase in phases.values()
        for edge, reply in sorted(phase.clusters.items())
        if reply.outcome not in _NO_FAILURES
    }
    asked = sorted(phases.get(record.phase, round_history.Phase()).clusters)
    return {"data": data_digest, "asked": asked, "failed": failed}


def _take_first_line(message: str) -> str:
    return message.partition("\n")[0].rstrip(".")
