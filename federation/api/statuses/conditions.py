"""The conditions in a status, as Kubernetes defines them. Pure.

The transition time of a condition changes only with its status.

By `Ready`, `Reconciling` and `Stalled` deployment tools judge any resource. Flux and `helm --wait` read them
as the library kstatus does: a resource with Reconciling is in progress, one with Stalled has failed, and one
with neither is current, unless Ready is not True. Argo CD's health script reads them too. Each writer of a
status adds them beside its own conditions, with `common`.
"""

from __future__ import annotations

import datetime as dt
import enum
from collections.abc import Iterable, Mapping, Sequence
from typing import Any

from federation.api import meta, sentences
from federation.api.statuses import reasons

TYPES: frozenset[str] = frozenset(reasons.CommonCondition)
"""The conditions that all resources have."""


class Progress(enum.Enum):
    """How far a resource is from what its spec asks for."""

    READY = "Ready"
    """It is what its spec asks for."""
    RECONCILING = "Reconciling"
    """It will be, or Hanse waits for something and then continues by itself."""
    STALLED = "Stalled"
    """It will not be, unless a user changes something."""
    IDLE = "Idle"
    """Its spec requests a suspension or an end. It lacks these conditions, so that no tool waits."""


def common(progress: Progress, reason: str, message: str) -> list[dict[str, Any]]:
    """Return the conditions of a resource. Conditions of these types that are not returned must be removed.

    reason: why, as one CamelCase word, usually of the condition that explains the state best.
    message: one sentence with the next step. Only its first line is used: log lines are in other conditions.
    """
    if progress is Progress.IDLE:
        return []
    line = message.partition("\n")[0]
    ready = condition(reasons.CommonCondition.READY, progress is Progress.READY, reason, line)
    if progress is Progress.READY:
        return [ready]
    return [ready, condition(progress.value, status=True, reason=reason, message=line)]


MAXIMUM_MESSAGE_CHARACTERS = 4096
"""Long enough for a sentence and the end of a traceback. The schema allows eight times as much."""


def condition(type_: str, status: bool | None, reason: str, message: str) -> dict[str, Any]:
    """Return a condition without its times. status: None for Unknown."""
    text = "Unknown" if status is None else str(status)
    return {
        "type": str(type_),
        "status": text,
        "reason": str(reason),
        "message": sentences.bounded(sentences.sentence(message), MAXIMUM_MESSAGE_CHARACTERS),
    }


def merge(
    before: Iterable[Mapping[str, Any]],
    now: Sequence[Mapping[str, Any]],
    generation: int | None,
    moment: float,
) -> list[dict[str, Any]]:
    """Return the new conditions with their times. lastTransitionTime changes only with the status.

    Args:
        before: the conditions in the resource.
        now: the new ones, from ``condition``.
        generation: the generation for which they were computed; None to omit observedGeneration.
        moment: Unix seconds.
    """
    old = {entry["type"]: entry for entry in before}
    merged = []
    for current in now:
        previous = old.get(current["type"])
        same = previous is not None and previous["status"] == current["status"]
        entry = dict(current)
        entry["lastTransitionTime"] = (
            previous["lastTransitionTime"]
            if same and previous
            else meta.timestamp(dt.datetime.fromtimestamp(moment, dt.UTC))
        )
        if generation is not None:
            entry["observedGeneration"] = generation
        merged.append(entry)
    return merged


def find(status: Mapping[str, Any], type_: str) -> Mapping[str, Any] | None:
    return next((entry for entry in status.get("conditions") or () if entry["type"] == type_), None)


def get(status: Mapping[str, Any] | None, type_: str) -> Mapping[str, str]:
    """Like `find`, but status, reason and message are empty if they or the condition are missing."""
    return {"status": "", "reason": "", "message": "", **(find(status or {}, type_) or {})}


def is_true(resource: Mapping[str, Any], type_: str) -> bool:
    return get(resource.get("status"), type_)["status"] == "True"
