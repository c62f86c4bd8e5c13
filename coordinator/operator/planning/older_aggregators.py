"""Describes an aggregator that is older than the hub. An upgrade replaces no running aggregator. Pure."""

from __future__ import annotations

from typing import Any

from packaging.version import InvalidVersion, Version

from coordinator.operator.planning import snapshot
from federation.api import conditions, reasons
from federation.system import version

RETRY_CAVEAT = (
    "The aggregator ran Hanse 0.7.0 or older. Before 0.7.0, a failure deleted the journal's updates: a retry "
    "then trains nothing, and the stored model stays. Upgrade spec.server.image first, if it is set."
)


def may_have_dropped_journal(snap: snapshot.Snapshot) -> bool:
    """Return whether the aggregator may be older than 0.7.0. The protocol does not tell that from 0.7.0."""
    return snap.aggregator.version == ""


def build_conditions(snap: snapshot.Snapshot, *, is_running: bool) -> list[dict[str, Any]]:
    """Return the condition UpToDate if the training's aggregator has connected, and is older than the hub."""
    reported, training = snap.aggregator.version, snap.training
    if not is_running or reported is None or not _is_older(reported):
        return []
    if training.spec.confidential:
        step = "A confidential training cannot resume, so it keeps that version until it ends."
    elif training.spec.server.image:
        step = "To upgrade it, suspend the training, change spec.server.image, and resume the training."
    else:
        step = "To upgrade it, suspend and resume the training. It continues in the same round."
    message = f"The aggregator still runs Hanse {reported or '0.7.0 or older'}. {step}"
    reason = reasons.TrainingReason.OLDER_AGGREGATOR
    return [conditions.condition(reasons.TrainingCondition.UP_TO_DATE, False, reason, message)]


def _is_older(reported: str) -> bool:
    try:
        return not reported or Version(reported) < Version(version.VERSION)
    except InvalidVersion:  # the user's app runs in that process, so it may be any text
        return False
