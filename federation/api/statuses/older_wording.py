"""Reads facts from texts that earlier releases have stored without a field for them. Pure.

These texts are history. Do not change them with a message, and use them only where the typed field is absent.
"""

from __future__ import annotations

import re

LOG_REASONS = {
    "client output": "ClientOutput",
    "client output not shown": "ClientOutputWithheld",
    "not restored after the restart": "NotRestored",
    "results are removed with the training": "ResultsRemoved",
}
"""The LogReason of each event that is read from logs which 0.8.0 or earlier has kept."""

RESTART_ON_HUB = re.compile(r"delete the training (?:\(kubectl -n \S+ delete ft \S+\) )?and apply it again")


def replace_restart(message: str, step: str) -> str:
    """Return a line of a report or a log, with another step in place of the deletion."""
    return RESTART_ON_HUB.sub(step, message)


def withholds_cause(error: str) -> bool:
    """Whether a gate's error reply means `is_withheld`."""
    return error.endswith(
        "the app failed or broke the release rule; ask the edge's owner, who sees the cause"
    )


def lacks_evaluation(error: str) -> bool:
    """Whether an error reply means `lacks_evaluation`, which 0.13.0 neither sends nor stores."""
    return "No evaluate function registered with name" in error or "does not implement `evaluate`" in error


def mentions_noise(message: str) -> bool:
    """Whether a training's last message says that gates have added noise. 0.8.0 has no `status.privacy`."""
    return "is private, so the change of each copy or person is clipped" in message


def allows_everything(allowance: str) -> bool:
    """Whether a rule had no egress policy, by its line in the audit log of a gate that states no content."""
    return "send anything" in allowance
