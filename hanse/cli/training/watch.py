"""`hanse watch`: follows a training on the hub until it ends."""

from __future__ import annotations

from typing import Annotated, Any

import typer
from rich.console import Console

from coordinator.models import training_status
from coordinator.models.training_view import Training
from federation.api.statuses.reasons import TrainingPhase
from hanse.cli.common import options, output, times
from hanse.common.session.session import Session
from hanse.hub import aggregator_logs, trainings


def watch(
    training: options.TrainingName,
    namespace: options.Namespace = "",
    timeout: Annotated[
        float | None, times.option("Stop after this time, such as 90s or 10m (default: never).")
    ] = None,
    logs: options.Logs = False,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Follow a training's progress until it ends.

    The exit code is 0 if the training completed. Ctrl-C stops watching, but does not stop the training.

    Examples:
        # Follow a training
        hanse watch cardiology/hospitals
        # Wait up to an hour for it in a script
        hanse watch cardiology/hospitals --timeout 1h -o json
    """
    session = options.session(form)
    to_the_end(session, session.training_name(training, namespace), timeout, form, shows_logs=logs)


def to_the_end(
    session: Session, name: str, timeout: float | None, form: output.Output, *, shows_logs: bool = False
) -> None:
    """Show a training (NAMESPACE/NAME) until it ends, and end the command unless it completed."""
    if shows_logs:
        is_verbose = output.is_set(output.VERBOSE)
        training = session.run(aggregator_logs.follow_training, name, timeout, with_routine=is_verbose)
    else:
        training = session.run(trainings.follow, name, timeout)
    if form.is_document:
        output.show(form, summary(training))
    else:
        for line in trainings.ending(session, training):
            Console().print(line, highlight=False, markup=False, soft_wrap=True)
    if training.phase != TrainingPhase.COMPLETED:
        raise typer.Exit(output.FAILED)


FIELDS = {
    "training": "NAMESPACE/NAME of the training.",
    "state": "`status.phase`: Completed, Failed and Stopped are final.",
    "message": "What it does or waits for, or how it ended.",
    "rounds": "The current or last round.",
    "clusters": "`status.clusters`: name, state and reason of each cluster.",
    "metrics": "The last metrics as numbers, each entry with round, phase and values.",
    "model": "`status.model`: uri, sha256 and round of the last stored model, or null.",
}
"""The fields of a training in `-o json`."""


def summary(training: Training) -> dict[str, Any]:
    """Return a training's status for `-o json`, with the fields in FIELDS."""
    return {
        "training": training.full_name,
        "state": training.phase,
        "message": training_status.message_with_errors(training.status),
        "rounds": training.current_round,
        "clusters": [cluster.stored() for cluster in training.clusters],
        "metrics": training.metric_entries,
        "model": training.model.stored() if training.model else None,
    }
