"""The trainings that make each cluster's own model, and what they have measured. Pure.

Such a training repeats a run with spec.clusters.trainOnly. Simulation and hub use the same spec.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from coordinator.models.runs import Record
from coordinator.models.training_view import Training
from federation.api.owner_rules import release_words
from federation.api.owner_rules.comparisons import REFERENCE_KEY
from federation.api.statuses import reasons
from federation.api.statuses.reasons import TrainingPhase
from hanse.projects.reports import model_matrix

MAXIMUM_CLUSTERS: Final = 8
"""The work grows with the square of the number of clusters. Beyond this, the user has to ask for it."""

WITHOUT_KEY: Final = "train-without"
"""An app with this key can keep one cluster out of its training."""

_NOT_REPEATED: Final = ("tracking", "suspend", "stop", "retrainPolicy")
_CHANGED_DATA: Final = "It has another number of examples than in the run. Restore its data, or train again."


def obstacle(run: Record) -> str:
    """Return why a run cannot be compared; empty if it can."""
    if run.state != TrainingPhase.COMPLETED:
        return "There is no comparison with training alone, because the training has not completed."
    if len(model_matrix.clusters_of(run)) < 2 or not run.evaluations:
        return "A comparison with training alone needs two clusters, and an evaluation by one of them."
    if trainer := run.training.spec.clusters.train_only:
        return f"This is not a federated model: only {trainer} has trained it."
    return ""


def promises(training: Training) -> list[str]:
    """Return the fields that promise to hide a single cluster's model, also those of a newer release."""
    privacy = training.stored_spec.get("privacy") or {}
    fields = [f"spec.privacy.{name}" for name, value in privacy.items() if value]
    if training.is_confidential:
        fields.append("spec.confidential")
    return fields


def spec_of(
    run: Record, cluster: str, federated: Mapping[str, str], *, is_left_out: bool = False
) -> dict[str, Any]:
    """Return the run's spec for one cluster's own model. It waits for all clusters, because all evaluate.

    federated: how spec.model.from names the run's model. is_left_out: all others train, and not that cluster.
    """
    spec = {name: value for name, value in run.training.stored_spec.items() if name not in _NOT_REPEATED}
    deadlines = {name: value for name, value in (spec.get("round") or {}).items() if "deadline" in name}
    clusters: dict[str, Any] = {"minimum": len(model_matrix.clusters_of(run))}
    clusters |= {} if is_left_out else {"trainOnly": cluster}
    run_config: dict[str, Any] = {WITHOUT_KEY: cluster} if is_left_out else {}
    if REFERENCE_KEY in run.run_config and not (model := spec.get("model") or {}).get("from"):
        run_config[REFERENCE_KEY], spec["model"] = True, {**model, "from": dict(federated)}
    if run_config:
        spec["app"] = {**spec["app"], "runConfig": spec["app"].get("runConfig", {}) | run_config}
    return spec | {"clusters": clusters, "round": deadlines | {"minimumFraction": "0"}}  # the minimum decides


def reasons_of(training: Training) -> dict[str, str]:
    """Return the reason of each cluster that has one."""
    return {cluster.name: cluster.reason for cluster in training.clusters if cluster.reason}


def explained(reason: str) -> str:
    """Return the fixed text of a reason. A report quotes no messages, because they may quote data."""
    for words in (reasons.ClusterReason, reasons.TrainingReason):
        if reason in set(words):
            return f"{reason}: {words(reason).doc}"
    return f"The reason is {reason}." if reason.isalpha() else model_matrix.NO_EVALUATION


def measured(
    run: Record, local_run: Record, trainer: str, absent: Mapping[str, str], *, examples: int | None
) -> model_matrix.EvaluatedModel:
    """Return the evaluations of a completed training that can be compared with the run's.

    trainer: empty if several clusters have trained.
    absent: the reasons of clusters that took no part. examples: on how many it must have trained, if known.
    """
    if trainer and local_run.examples.keys() - {trainer}:
        problem = "Other clusters have trained this model too, so it is no local-only baseline."
        return model_matrix.EvaluatedModel(problem=problem)
    if not local_run.examples and run.examples:
        return model_matrix.EvaluatedModel(problem="No update of this cluster has arrived.")
    if examples is not None and _has_own_counts(run) and local_run.examples.get(trainer) != examples:
        return model_matrix.EvaluatedModel(problem=_CHANGED_DATA)
    evaluations, missing = {}, {}
    for cluster in model_matrix.clusters_of(run):
        reply, before = local_run.evaluations.get(cluster), run.evaluations.get(cluster)
        if reply is None:
            reason = absent.get(cluster) or reasons_of(local_run.training).get(cluster, "")
            missing[cluster] = explained("" if reason == reasons.ClusterReason.METRIC_MISSING else reason)
        elif before is not None and _has_own_counts(run) and reply.examples != before.examples:
            missing[cluster] = _CHANGED_DATA
        else:
            evaluations[cluster] = reply
    notices = local_run.gate_notices.get(trainer, ())
    limits = tuple(word for word in notices if word in release_words.LIMITS_OF_UPDATES)
    overall = model_matrix.overall_of(local_run) if evaluations.keys() == local_run.evaluations.keys() else {}
    return model_matrix.EvaluatedModel(evaluations, missing, limits=limits, overall=overall)


def _has_own_counts(run: Record) -> bool:
    """Whether the run has the apps' own counts. A simulation's comparison has neither masks nor the noise
    of --private, under which a gate reports the declared size instead.
    """
    return not (promises(run.training) or run.report.privacy)
