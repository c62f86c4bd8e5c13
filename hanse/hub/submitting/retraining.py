"""Starts the next run of a training that has `retrainPolicy: OnChange`, for a scheduler such as a CronJob.

The hub begins a run when the spec changes. After a rejected version the initial model is the same as in the
run before, so each call also raises the counter `spec.retrain`.
"""

from __future__ import annotations

import dataclasses
from typing import Any

from coordinator.models import last_copy
from coordinator.models.training_view import KIND, Training
from coordinator.operator.planning import run_identity, runs
from federation.api.statuses import conditions, reasons
from federation.kube import errors, stores
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Failed, Refused
from hanse.common.session.session import Session
from hanse.hub import trainings

_RESUMING = (reasons.ModelServiceReason.READING_VERSION, reasons.ModelServiceReason.ACCEPTED_VERSION_MISSING)
"""A re-created service with these reasons has accepted a version that its status does not show yet."""


@dataclasses.dataclass(frozen=True)
class Retraining:
    """What `retrain` has done.

    Attributes:
        training: The training, as NAMESPACE/NAME.
        message: The same in words.
        run: The number of the new run; None if the training was skipped.
        initial_model: The URL of the model from which the run starts; None if the spec does not have one.
        discarded_rounds: The finished rounds of a failed run that are lost, because no stored model has them.
    """

    training: str
    message: str
    run: int | None = None
    initial_model: str | None = None
    discarded_rounds: range = range(0)

    @property
    def started(self) -> bool:
        return self.run is not None


async def retrain(
    session: Session, training: str, *, service: str = "", replace_failed: bool = False
) -> Retraining:
    """Start a new run, unless the training is running or suspended.

    Args:
        session: The connection to the hub.
        training: The training, as NAMESPACE/NAME.
        service: A ModelService in the same namespace, from whose accepted version the run starts. Without
            one, the run starts from the last completed model.
        replace_failed: Whether the new run may replace a failed one.

    Raises:
        Refused: The training or the service does not allow a new run.
        Failed: The training changed during the call.
    """
    current = await trainings.get(session, training)
    spec = current.spec
    if not runs.retrains_on_change(spec):
        raise Refused(f"{training} runs only once; to retrain it, set spec.retrainPolicy to OnChange")
    if why := _explain_skip(current):
        return Retraining(training, f"{training} was skipped because {why}")
    if spec.stop:
        raise Refused(f"{training} is not retrained because spec.stop is true; remove that field first")

    has_failed = current.phase == reasons.TrainingPhase.FAILED
    discarded = last_copy.list_unstored_rounds(spec, current.status) if has_failed else range(0)
    if has_failed and not replace_failed:
        steps = ["pass --replace-failed to start a new run"]
        if discarded:
            steps[0] += f", which discards its {last_copy.name_rounds(discarded)}"
        if current.may_retry:
            steps.append(f"continue it with `{session.command('trainings', 'retry', training)}`")
        raise Refused(f"{training} is not retrained because its last run failed; {', or '.join(steps)}")

    initial_model, origin = await _choose_initial_model(session, current, service)
    number = run_identity.count_runs(current.status)
    change: dict[str, Any] = {
        "retrain": (spec.retrain or 0) + 1,
        "discardRun": number if has_failed else None,
    }
    if initial_model is not None:
        change["model"] = {"from": {"training": None, "sha256": None, **initial_model}}
    # The version protects a run that somebody has retried since it was read.
    patch = {"metadata": {"resourceVersion": stores.version_of(current.resource)}, "spec": change}
    try:
        changed = Training(await session.api.patch(KIND, current.name, current.namespace, patch))
    except errors.Conflict as error:
        raise Failed(f"{training} changed meanwhile and was not retrained; repeat the command") from error

    message = f"{training} starts run {number + 1} from {origin}"
    if discarded:
        message += f"; this discards {last_copy.name_rounds(discarded)} of the failed run {number}"
    elif has_failed:
        message += f"; this replaces the failed run {number}, and discards no finished round"
    url = changed.spec.model.first.url if changed.spec.model.first else None
    return Retraining(training, message, number + 1, url, discarded)


def _explain_skip(training: Training) -> str:
    if training.spec.suspend:
        return "it is suspended"
    if not training.has_ended:
        return f"it has not ended yet (its phase is {training.phase})"
    if training.trains_again:
        return "the hub has not processed its last change yet"
    return ""


async def _choose_initial_model(
    session: Session, training: Training, service: str
) -> tuple[dict[str, str] | None, str]:
    """Return the new `spec.model.from`, or None to leave it as it is, and the words for that model."""
    completed, note = runs.find_completed_model(training.status), ""
    if service:
        served, verb = await _read_served(session, training, service)
        if served is not None:
            initial_model = {"url": served["uri"]}
            if completed is not None and completed.uri == served["uri"]:
                initial_model["sha256"] = completed.sha256
            return initial_model, f"version {served['version']}, which ModelService {service} has {verb}"
        note = f", because ModelService {service} has not accepted a version yet"
    if completed is None:
        return None, "the same initial model as the last run, because no completed model is known"
    return {
        "url": completed.uri,
        "sha256": completed.sha256,
    }, f"the last completed model, {completed.uri}{note}"


async def _read_served(
    session: Session, training: Training, service: str
) -> tuple[dict[str, Any] | None, str]:
    """Return the service's pinned or else accepted model, and which of the two it is. Raises: Refused."""
    title = f"ModelService {training.namespace}/{service}"
    effect = f"{training.full_name} is not retrained because"
    resource = await kube_api.absent_is_none(session.api.get("ModelService", service, training.namespace))
    if resource is None:
        raise Refused(f"{effect} there is no {title}; create it, or pass another name to --service")
    if (served := resource["spec"]["model"]["training"]) != training.name:
        raise Refused(f"{effect} {title} serves the training {served}; pass another name to --service")
    pinned = resource["spec"]["model"].get("version")
    if (model := find_served_model(resource)) is not None:
        return model, "pinned" if pinned else "accepted"
    if pinned:
        raise Refused(
            f"{effect} the hub has not found version {pinned} yet, which {title} has pinned; see `kubectl "
            f"describe modelservice {service} -n {training.namespace}`, and repeat the command"
        )
    ready = conditions.find(resource.get("status") or {}, reasons.CommonCondition.READY)
    if ready is None or ready["reason"] in _RESUMING:
        raise Refused(
            f"{effect} the hub does not know yet which version {title} has accepted; see `kubectl describe "
            f"modelservice {service} -n {training.namespace}`, and repeat the command"
        )
    return None, ""


def find_served_model(service: stores.Object) -> dict[str, Any] | None:
    """Return a ModelService's pinned model, or else the accepted one; None if its status does not have it."""
    requested, status = service["spec"]["model"], service.get("status") or {}
    pinned = requested.get("version")
    for field in ("model", "offered") if pinned else ("accepted",):
        model: dict[str, Any] = status.get(field) or {}
        if model.get("training") == requested["training"] and model["version"] == (
            pinned or model["version"]
        ):
            return model
    return None
