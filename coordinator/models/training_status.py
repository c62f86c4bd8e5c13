"""Reads the status of a FederatedTraining. Pure.

The hub's print columns, the commands, the page and the tracker all use these rules, so they agree.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from typing import Any

from federation.api import meta
from federation.api import training as training_api
from federation.api.statuses import failure_text, reasons, training_ending
from federation.models import app_metrics, figure_coverage

Status = training_api.FederatedTrainingStatus
Entry = Mapping[str, Any]
"""The metrics of one phase of a round as cards and reports have them: {"round", "phase", "values"}."""
Phase = reasons.TrainingPhase
Condition = reasons.TrainingCondition
State = reasons.ClusterState

FINAL_PHASES = frozenset({Phase.COMPLETED, Phase.FAILED, Phase.STOPPED})
"""Each of these phases is also the type of a condition."""
ACTIVE_STATES = frozenset({State.PREPARING, State.READY, State.TRAINING, State.REPORTED})
"""The states of a cluster whose owner has allowed the training, and whose client starts or runs."""

_EXPLAINS: Mapping[str, str] = {
    Phase.PENDING: Condition.ACCEPTED,
    Phase.WAITING: Condition.QUORUM_REACHED,
    Phase.PREPARING: Condition.RUNNING,
}
"""The condition that explains a phase. For other phases, the condition has the name of the phase."""
_AT_WORK = frozenset({"", "RoundInProgress", "Starting", "UnpackingPackages", "NotStarted"})


def phase(status: Status) -> str:
    return str(status.phase or Phase.PENDING)


def has_ended(status: Status) -> bool:
    return phase(status) in FINAL_PHASES


def may_retry(status: Status) -> bool:
    """Return whether a training has failed, and has kept what it needs to continue."""
    return status.phase == Phase.FAILED and status.retry is not None


def explanation(status: Status) -> meta.Condition:
    """Return the condition that explains the phase; one with empty texts if the status lacks it."""
    if is_blocked(status):
        return status.condition(Condition.BLOCKED)
    return status.condition(_EXPLAINS.get(phase(status), phase(status)))


def is_blocked(status: Status) -> bool:
    """Return whether a training waits although its aggregator and its clients should run."""
    return status.phase == Phase.WAITING and status.condition(Condition.BLOCKED).status == "True"


def message(status: Status) -> str:
    """Return the sentence that says what the training does, what it waits for, or how it ended."""
    return explanation(status).message.partition("\n")[0]


def message_with_errors(status: Status) -> str:
    """Return `message`, and in the same line the exceptions that have ended the training."""
    failed = status.condition(Condition.FAILED)
    if failed.reason in ("ServerAppFailed", "ClientAppFailed"):
        return failure_text.without_frames(failed.message).replace("\n", " ")
    return message(status)


def obstacle(status: Status) -> str:
    """Return why a training that should run makes no progress, such as StorageFull; empty if it does."""
    if is_blocked(status):
        return explanation(status).reason
    should_run = phase(status) in (Phase.WAITING, Phase.PREPARING, Phase.RUNNING)
    reason = status.condition(Condition.RUNNING).reason
    return reason if should_run and reason not in _AT_WORK else ""


def diverged(status: Status) -> str:
    """Return what the ServerApp did differently when it ran again after a crash; empty if nothing."""
    return status.condition(Condition.DIVERGED).message


def unevaluated(status: Status) -> str:
    """Return the sentence about a model that no cluster could evaluate; empty if there is none."""
    evaluated = status.condition(Condition.EVALUATED)
    return evaluated.message if evaluated.status == "False" else ""


def unused_clusters(status: Status) -> str:
    """Return the sentence about clusters whose updates never counted; empty if there are none."""
    return status.condition(Condition.CONTRIBUTED).message


WARNINGS = (Condition.SIZE_WARNING, Condition.CLIENT_WARNING, Condition.RULE_WARNING)
"""The conditions that are present only while a setting needs attention."""


def list_warnings(status: Status) -> list[str]:
    """Return the sentences about sizes that may outgrow a limit, clients' settings, and owners' rules."""
    return [message for type_ in WARNINGS if (message := status.condition(type_).message)]


def read_ending(status: Status) -> training_ending.Ending:
    """Return the parts of the last message; empty ones unless the training has completed or failed."""
    return status.ending or training_ending.Ending(cause="")


def number(text: str) -> float:
    """Return a decimal string of a status as a number; NaN if it is none."""
    try:
        return float(text)
    except ValueError:
        return math.nan


def numbers(entry: training_api.MetricsEntry) -> dict[str, Any]:
    """Return the metrics of a status as an `Entry`."""
    values = {name: number(value) for name, value in entry.values.items()}
    coverage = {figure_coverage.KEY: entry.coverage.stored()} if entry.coverage else {}
    return {"round": entry.round, "phase": str(entry.phase), "values": values, **coverage}


def phase_seconds(status: Status) -> dict[str, float]:
    return {name: number(seconds) for name, seconds in status.phase_seconds.items()}


def summary_metric(status: Status) -> str:
    """Return the name of the metric that the hub shows first: spec.model.keep.metric, if there is one."""
    return (status.summary.metric or "").rpartition("=")[0] if status.summary else ""


def total_rounds(status: Status) -> int | None:
    """Return how many rounds the training has; None if that is unknown."""
    return (status.round.total or None) if status.round else None


def main_entry(entries: Iterable[Entry], deciding: str = "", kept_round: int | None = None) -> Entry | None:
    """Return the evaluation of the kept round, otherwise the newest entry of the best phase."""

    def rank(entry: Entry) -> tuple[bool, bool, bool, int, int]:
        return (
            not entry["phase"].endswith("Evaluate"),
            deciding not in entry["values"],
            entry["round"] != kept_round,
            app_metrics.phase_rank(entry["phase"]),
            -entry["round"],
        )

    return min((entry for entry in entries if entry["values"]), key=rank, default=None)


def metrics(status: Status, deciding: str = "") -> Entry | None:
    """Return the entry that stands for a training: the newest, and after the end that of its model."""
    # Until a further run completes, the status may name the model of the run before.
    is_kept = phase(status) == Phase.COMPLETED if status.run else has_ended(status)
    kept_round = status.model.round if status.model and is_kept else None
    entries = [numbers(entry) for entry in status.metrics]
    if unevaluated(status):
        # The training's loss would pass for the model's quality.
        entries = [entry for entry in entries if entry["phase"] != training_api.MetricPhase.TRAIN]
    return main_entry(entries, deciding, kept_round)


def read_coverage(status: Status, deciding: str = "") -> figure_coverage.Coverage:
    """Return the coverage of the entry that stands for a training."""
    return figure_coverage.read(metrics(status, deciding))


def describe_entry(entry: Entry, deciding: str = "") -> str:
    """Return an entry's main figures as one line."""
    return app_metrics.line(entry["values"], deciding, figure_coverage.read(entry))


def main_metric(status: Status, deciding: str = "") -> tuple[str, float] | None:
    """Return name and value of the metric for a list with room for one. The value may be NaN."""
    if (entry := metrics(status, deciding)) is None:
        return None
    name = app_metrics.main(entry["values"], deciding)
    return name, entry["values"][name]
