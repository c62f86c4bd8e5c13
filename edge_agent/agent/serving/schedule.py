"""Decides when the agent next reads a model server's objects from the API server. Pure."""

from __future__ import annotations

from federation.api.statuses import reasons

State = reasons.ServingState

STARTING_SECONDS = 2.0
"""How often pods that have just begun to start are looked at."""
READY_SECONDS = 5.0
"""How often ready pods are looked at without a watch. After a drain, a new pod waits this long."""
FOLLOW_UP_SECONDS = 15.0
"""When ready pods are looked at once more after a change, to stop the source of their model."""
QUIET_SECONDS = 60.0
"""How often the objects that nothing watches are checked."""

_BACKOFF_SHARE = 0.25


def compute_delay(state: State, unchanged_seconds: float, *, is_watched: bool) -> float:
    """Return the time until the next look, unless a change comes first.

    Args:
        state: The result of the last look.
        unchanged_seconds: For how long neither the hub, the owner nor Kubernetes has changed anything.
        is_watched: Whether changes of Deployments and pods are reported.
    """
    is_starting = state in (State.STARTING, State.FAILED)
    if not is_watched:
        return STARTING_SECONDS if is_starting else READY_SECONDS
    if is_starting:  # no event reports that a quota has room, but a pod can wait for months
        return min(max(STARTING_SECONDS, _BACKOFF_SHARE * unchanged_seconds), QUIET_SECONDS)
    return FOLLOW_UP_SECONDS if unchanged_seconds < FOLLOW_UP_SECONDS else QUIET_SECONDS
