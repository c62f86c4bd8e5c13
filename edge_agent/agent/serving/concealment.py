"""Limits what the hub learns about a model server under a rule with `release`. Pure.

The app has evaluated the model on the data, and its predictor runs in the pods. So it chooses the measured
values, the last words of a pod, and how often pods are ready.
"""

from __future__ import annotations

import dataclasses

from federation.api.statuses import reasons
from federation.wire.messages import served_models

State = reasons.ServingState

PROMPT_CHANGES = 16
SECONDS_PER_CHANGE = 600.0
"""The hub learns PROMPT_CHANGES changes of a status at once, and then one in this time."""

_MESSAGES = {
    State.SERVING: "Its pods answer.",
    State.STARTING: "Its pods are starting. If that lasts, ask the edge's owner.",
    State.KEPT_OLDER_VERSION: (
        "The newer version did not pass spec.rollout, and the edge's policy withholds the values. Name a "
        "version in spec.model.version to serve it nevertheless."
    ),
}
_OTHERWISE = "Its pods do not start. Ask the edge's owner, who sees the cause."


def without_details(status: served_models.Status) -> served_models.Status:
    if status.state in (State.REFUSED, State.WAITING_FOR_MODEL):  # words of the policy and of the hub
        return status
    return dataclasses.replace(status, message=_MESSAGES.get(status.state, _OTHERWISE))


class Pace:
    """A token bucket for the changes of one service's status."""

    def __init__(self) -> None:
        self._full_at = 0.0

    def take(self, now: float) -> bool:
        """Return whether a change may be reported, and count it. now: seconds of a monotonic clock."""
        full_at = max(self._full_at, now) + SECONDS_PER_CHANGE
        if full_at - now > PROMPT_CHANGES * SECONDS_PER_CHANGE:
            return False
        self._full_at = full_at
        return True
