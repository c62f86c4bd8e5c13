"""Chooses the command that continues an unfinished simulation, with the settings that its failure needs."""

from __future__ import annotations

import shlex
from pathlib import Path

from coordinator.models import training_status
from federation.api import gate_terms, training
from federation.api.statuses import ending_words, reasons
from hanse.common.session import suggestions
from hanse.results import live_status

_DEADLINE_FACTOR = 10
"""A missed deadline does not tell how much longer the round needs, and a generous one costs nothing."""


def suggest_command(run: Path, name: str) -> str:
    """Return the command that resumes a run with a checkpoint; empty if that would fail in the same way.

    name: how the command refers to the run.
    """
    failed = live_status.read_training(run)
    reason = training_status.explanation(failed.status).reason
    if ending_words.needs_other_data(training_status.read_ending(failed.status), reason):
        return ""
    options = []
    if reason == reasons.TrainingReason.DEADLINE_EXCEEDED:
        seconds = min(_DEADLINE_FACTOR * failed.spec.round.deadline_seconds, gate_terms.LONGEST_ROUND_SECONDS)
        options = ["--set", f"spec.round.deadlineSeconds={seconds}"]
    elif reason == reasons.TrainingReason.CLIENT_STATE_LOST:
        options = ["--set", f"spec.client.onStateLoss={training.OnStateLoss.CONTINUE}"]
    return suggestions.command("simulate", "--resume", shlex.quote(name), *options)
