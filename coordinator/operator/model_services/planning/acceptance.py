"""Finds `status.accepted` for services without a ballot, and counts the skipped versions of any. Pure.

Without `rollout`, the accepted model is the last one that most edges have taken. While no edge has a model,
it is the one that the hub's pods serve. Services with `rollout` and `clusters` follow `ballots` instead.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from typing import Any

from federation.api.statuses import reasons

State = reasons.ServingState
Verdict = reasons.Verdict


def read_progress(entry: Mapping[str, Any], last_verdict: str | None, *, has_accepted: bool) -> Verdict:
    """Return whether an edge is expected to take the offered model, which is not its baseline yet."""
    state = entry["state"]
    if "baseline" not in entry:
        is_expected = has_accepted and state in (State.WAITING_FOR_MODEL, State.STARTING)
    elif state == State.NOT_CONNECTED:
        is_expected = last_verdict != Verdict.ABSTAINED
    else:
        is_expected = state not in (State.REFUSED, State.NOT_SUPPORTED)
    return Verdict.PENDING if is_expected else Verdict.ABSTAINED


def follow_edges(
    offered: str, before: str, entries: Sequence[Mapping[str, Any]], offline: Collection[str], newest: str
) -> str:
    """Return the name of the accepted model of a service without `rollout`; empty if no edge has had any.

    before: the last result. entries: of `status.clusters`. offline: the edges that do not count.
    newest: the training's last model.
    """
    present = [entry for entry in entries if entry["name"] not in offline]
    serving_count = sum(entry.get("baseline") == offered for entry in present)
    pending_count = sum(entry.get("verdicts", {}).get(offered) == Verdict.PENDING for entry in present)
    if serving_count > pending_count:
        return offered
    baselines = {str(entry.get("baseline", "")) for entry in entries}
    return before or min(baselines - {"", offered, newest}, default="")


def accept_at_hub(before: Mapping[str, Any], status: Mapping[str, Any], *, is_pinned: bool) -> dict[str, Any]:
    """Return the new status, in which the hub's pods decide about `accepted` if no edge has had a model."""
    fields = ("baseline", "rejected", "version", "lastVersion")
    if any(field in entry for entry in status.get("clusters") or () for field in fields):
        return dict(status)
    accepted = status.get("accepted") or before.get("accepted")
    if not accepted and before.get("beforePin") != status.get("model"):  # 0.9.0 has set no `accepted`
        accepted = before.get("beforePin")
    if "model" in status and status["model"]["version"] == status.get("hubVersion") and not is_pinned:
        accepted = status["model"]
    return {**status, "accepted": accepted} if accepted else dict(status)


def count_skipped(
    before: Mapping[str, Any], status: Mapping[str, Any], newest_version: str | None
) -> dict[str, Any] | None:
    """Return `status.skipped`. newest_version: that of the training, if its last run has completed."""
    accepted, accepted_before = (
        (fields.get("accepted") or fields.get("offered") or {}) for fields in (status, before)
    )
    if not accepted or accepted["version"] == newest_version:
        return None
    skipped: dict[str, Any] | None = before.get("skipped")
    if accepted["uri"] != accepted_before.get("uri"):
        skipped = None
    if newest_version is None or (skipped is not None and skipped["newest"] == newest_version):
        return skipped
    return {"count": 1 if skipped is None else skipped["count"] + 1, "newest": newest_version}
