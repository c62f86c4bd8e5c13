"""What went wrong in a training, each cause once. The terminal and the page show the same causes."""

from __future__ import annotations

import dataclasses
from collections.abc import Iterable, Iterator, Mapping, Sequence
from pathlib import PurePath
from typing import Any

from coordinator.models.training_view import Training
from federation.api import sentences
from federation.api.statuses import failure_text, failures, reasons
from federation.api.text import untrusted_text
from federation.api.training import ClusterStatus, FederatedTrainingStatus
from federation.models import round_history
from hanse.common.display import log_lines

Entries = Sequence[ClusterStatus]

_EARLIER_ERRORS = 5
_HEADLINE_CHARACTERS = 240

_SUBJECTS: Mapping[str, str] = {
    reasons.ClusterReason.CLIENT_APP_FAILED: "The ClientApp failed",
    reasons.TrainingReason.SERVER_APP_FAILED: "The ServerApp failed",
    reasons.TrainingReason.SERVER_APP_EXITED: "The ServerApp exited",
    reasons.ClusterReason.APP_NOT_LOADABLE: "The app cannot be loaded",
    reasons.ClusterReason.UPDATE_REFUSED: "The update was refused",
    reasons.ClusterReason.REPLY_STOPPED: "The reply was withheld",
}


def has_failed(cluster: ClusterStatus) -> bool:
    """Whether an entry of `status.clusters` belongs to a cause. A client outlives its app's exception."""
    return cluster.state == reasons.ClusterState.FAILED or cluster.reason in _SUBJECTS


def causes(reason: str, message: str, clusters: Entries) -> list[failures.Cause]:
    """Return the causes at the clusters, and then that at the hub, which often follows from them.

    reason, message: how the training ended.
    """
    all_causes = failure_text.of_clusters(filter(has_failed, clusters))
    is_repeated = any(cause.line() in message for cause in all_causes) or (
        reason in failures.MISSING_REPLIES and bool(all_causes)
    )
    if not is_repeated and (at_hub := failure_text.of_aggregator(reason, message)) is not None:
        all_causes.append(at_hub)
    for cause in all_causes:
        cause.details = "\n".join(map(log_lines.readable, cause.details.split("\n")))
        cause.frames = failure_text.read_frames(cause.details)  # so they have no control characters either
    return all_causes


def causes_in(status: FederatedTrainingStatus) -> list[failures.Cause]:
    """Return the `causes` in the status of a FederatedTraining."""
    failed = status.condition(reasons.TrainingCondition.FAILED)
    return causes(failed.reason, failed.message, status.clusters)


def headline(reason: str, message: str, clusters: Entries) -> str:
    """Return the first cause of a training whose ServerApp has failed after its clients; otherwise nothing.

    A ServerApp that gets no usable reply often raises, and its own sentence would name only that consequence.
    """
    if reason not in (reasons.TrainingReason.SERVER_APP_FAILED, reasons.TrainingReason.SERVER_APP_EXITED):
        return ""
    first = next((cause for cause in causes(reason, message, clusters) if cause.clusters), None)
    if first is None:
        return ""
    error = ": ".join(filter(None, (first.location, next(iter(first.errors)))))
    text = sentences.sentence(f"{title(first)}: {sentences.bounded(error, _HEADLINE_CHARACTERS)}")
    return untrusted_text.text(f"{text} After that, the ServerApp failed too.")


def headline_of(status: FederatedTrainingStatus) -> str:
    """Return the `headline` for the status of a FederatedTraining."""
    failed = status.condition(reasons.TrainingCondition.FAILED)
    return headline(failed.reason, failed.message, status.clusters)


def earlier_errors(history: Iterable[str], current_causes: Sequence[failures.Cause]) -> list[str]:
    """Return a line for each exception that is not in the status, because later replies were good.

    history: the lines of rounds.jsonl.
    """
    reason = reasons.ClusterReason.CLIENT_APP_FAILED
    reported = {(cluster, cause.location) for cause in current_causes for cluster in cause.clusters}
    # A simulation has replaced the exceptions of these clusters by the fields of their manifests.
    explained = {
        cluster
        for cause in current_causes
        if not cause.location and "spec.nodeConfig." in cause.line()
        for cluster in cause.clusters
    }
    errors = []
    for record in round_history.read(line for line in history if reason in line):
        messages = {
            cluster: reply.message
            for phase in record.phases.values()
            for cluster, reply in phase.clusters.items()
            if reply.outcome == reason and cluster not in explained
        }
        for cause in failure_text.of_clusters(
            ClusterStatus(name=cluster, state=reasons.ClusterState.FAILED, reason=reason, message=message)
            for cluster, message in messages.items()
        ):
            occurrences = {(cluster, cause.location) for cluster in cause.clusters}
            if not occurrences <= reported:
                errors.append(
                    untrusted_text.text(f"In round {record.round} the ClientApp failed at {cause.line()}")
                )
                reported |= occurrences
    if len(errors) > _EARLIER_ERRORS:
        errors[_EARLIER_ERRORS:] = [f"{round_history.FILE} has {len(errors) - _EARLIER_ERRORS} more."]
    return errors


def title(cause: failures.Cause) -> str:
    """Return what failed and where: `The ClientApp failed at north, south`."""
    subject = _SUBJECTS.get(cause.reason, "The client failed" if cause.clusters else "The training failed")
    return f"{subject} at {sentences.listed(cause.clusters)}" if cause.clusters else subject


def next_step(phase: str, all_causes: Sequence[failures.Cause], *, is_simulation: bool) -> str:
    """Return what to do if a training continued despite an exception. A failed one has its own advice."""
    if phase == reasons.TrainingPhase.FAILED or not any(cause.location for cause in all_causes):
        return ""
    again = "run the simulation again" if is_simulation else "create another training"
    return f"The failed replies do not count. Fix the app or the data, then {again}."


def app_directory(training: Mapping[str, Any]) -> str:
    """Return the directory of a simulated FederatedTraining's app; empty for any other source."""
    return Training(training).spec.app.source.path or ""


def in_one_line(message: str, clusters: Entries) -> str:
    """Return why a training with an app of Hanse has failed. Its code is not the user's to correct."""
    sentence, _, errors = failure_text.without_frames(message).partition("\n")
    parts = [errors.replace("\n", " ") or sentence]
    for cause in failure_text.of_clusters(cluster for cluster in clusters if cluster.reason):
        parts += [
            f"{sentences.listed(names)}: {error}"
            for error, names in cause.errors.items()
            if error not in parts[0]
        ]
    return untrusted_text.text(" ".join(parts))


def lines(all_causes: Sequence[failures.Cause], directory: str = "") -> Iterator[str]:
    """Yield a paragraph for each cause, for a terminal. directory: where the user has the app."""
    for cause in all_causes:
        yield ""
        yield f"{title(cause)}:"
        yield from (untrusted_text.text(line) for line in _paragraph(cause, directory))


def _paragraph(cause: failures.Cause, directory: str) -> Iterator[str]:
    errors = [f"  {error}" for error in cause.error_lines() if error]
    if cause.frames and cause.location and errors:
        for frame in cause.frames:
            yield from dataclasses.replace(frame, file=str(PurePath(directory, frame.file))).lines()
        yield from errors
        return
    if cause.location:
        yield f"  {PurePath(directory, cause.location)}"
    yield from errors
    yield from (f"    {line}" for line in cause.details.splitlines() if line not in cause.errors)
