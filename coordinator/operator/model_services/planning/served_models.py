"""Chooses the model of a ModelService, and finds how far the service is from its spec. Pure."""

from __future__ import annotations

import dataclasses
import decimal
from collections.abc import Mapping
from typing import Any

from coordinator.models.training_view import Training
from coordinator.operator.planning import prerequisites, runs
from federation.api import sentences, service, training
from federation.api.fields import metric_directions, queues
from federation.api.statuses import conditions, reasons, server_pods

Reason = reasons.ModelServiceReason
Progress = conditions.Progress
State = server_pods.State

_OVER = frozenset({reasons.TrainingPhase.FAILED, reasons.TrainingPhase.STOPPED})


@dataclasses.dataclass(frozen=True)
class Trained:
    """What a ModelService needs to know about a training.

    metrics: the evaluation metrics of this model by name, as decimal numbers; empty if they are not known.
    origin: the training's spec, with the metadata that an evaluation needs; None for a deleted training.
    is_unedited: this spec has made the model.
    uid: of the FederatedTraining; empty for a deleted training.
    """

    phase: str
    model: training.ModelStatus | None
    spec: Mapping[str, Any]
    metrics: Mapping[str, str] = dataclasses.field(default_factory=dict)
    origin: Mapping[str, Any] | None = None
    is_unedited: bool = False
    uid: str = ""

    @property
    def version(self) -> str | None:
        """The version of the model: the last part of its URL. None without a model."""
        return None if not self.model else self.model.uri.rstrip("/").rpartition("/")[2]

    @property
    def completed_version(self) -> str | None:
        """The version of the model, if the last run has completed."""
        return self.version if self.phase == reasons.TrainingPhase.COMPLETED else None


def trained(resource: Mapping[str, Any]) -> Trained:
    """Return what a FederatedTraining contributes."""
    current = Training(resource)
    app, spec = current.status.app, current.stored_spec
    needed = {
        "model": spec.get("model") or {},
        "server": {"image": (spec.get("server") or {}).get("image")},
        "client": {"image": (spec.get("client") or {}).get("image")},
        "dataset": spec.get("dataset"),
        "digest": app.digest if app else None,
        "packageClaim": app.package_store.claim if app and app.package_store else None,
    }
    model, metrics = current.model, dict[str, str]()
    for phase in (training.MetricPhase.SERVER_EVALUATE, training.MetricPhase.EVALUATE):  # clients' count more
        for entry in current.status.metrics:
            if model and entry.phase == phase and entry.round == model.round:
                metrics |= entry.values
    uid = (resource.get("metadata") or {}).get("uid", "")
    return Trained(current.phase, model, needed, metrics, _read_origin(resource), _is_unedited(current), uid)


def _read_origin(resource: Mapping[str, Any]) -> dict[str, Any]:
    metadata = resource.get("metadata") or {}
    creator = (metadata.get("annotations") or {}).get(training.CREATOR_ANNOTATION)
    annotations = {training.CREATOR_ANNOTATION: creator} if creator else {}
    labels = queues.labels_in(metadata.get("labels"))
    return {"metadata": {"labels": labels, "annotations": annotations}, "spec": resource["spec"]}


def _is_unedited(current: Training) -> bool:
    """A training without a digest of its spec cannot change its app, run config or images."""
    status = current.status
    if current.phase != reasons.TrainingPhase.COMPLETED or status.earlier_model is not None:
        return False
    return status.spec_digest is None or status.spec_digest == runs.digest(current.spec)


def choose(
    requested: service.ServedModel,
    training: Trained | None,
    before: service.ModelInService | None,
    rollout: service.Rollout | None = None,
) -> service.ModelInService | State:
    """Return the model that pods should have, or why there is none yet.

    training: the training that the spec names, if it exists.
    before: the model in service. It stays until there is another one, also if its training is deleted.
    """
    if before is not None and before.training != requested.training:
        before = None
    newest = None if training is None or not training.model else read_newest(requested.training, training)
    if requested.version is not None and (newest or before):
        base = newest or before
        assert base is not None
        pinned = locate(base, requested.version)
        if before is not None and before.uri == pinned.uri:
            return with_access_of(base, before)
        # The app of an earlier version may have brought packages.
        claim = base.package_claim or (None if before is None else before.package_claim)
        return pinned.model_copy(update={"package_claim": claim})
    if newest is not None and training is not None and training.phase == reasons.TrainingPhase.COMPLETED:
        if before is not None and before.uri == newest.uri and not training.is_unedited:
            return with_access_of(newest, before)  # the spec is already that of the next run
        return newest if before is None or not why_worse(rollout, newest, before) else before
    if before is not None:
        return before
    if training is None:
        why = (
            f"There is no training {requested.training} in this namespace yet. Create it, "
            "or correct spec.model. For the model of a deleted training, set spec.model.store and version."
        )
        return State(Progress.RECONCILING, Reason.NO_TRAINING, why)
    if training.phase in _OVER:
        why = f"Training {requested.training} is {training.phase}. " + (
            f"Name its model {newest.version} in spec.model.version to serve it."
            if newest
            else "It has no model; train again."
        )
        return State(Progress.STALLED, Reason.TRAINING_FAILED, why)
    why = f"It waits for the model of training {requested.training}, which is {training.phase}."
    return State(Progress.RECONCILING, Reason.WAITING_FOR_MODEL, why)


def are_siblings(model: service.ModelInService, other: service.ModelInService) -> bool:
    """Return whether two models can meet in one ballot."""
    return (model.training, model.dataset) == (other.training, other.dataset)


def locate(sibling: service.ModelInService, version: str) -> service.ModelInService:
    """Return a version in the same store. Its images and its app are the sibling's, until it has a record."""
    if version == sibling.version:
        return sibling
    uri = f"{sibling.uri.rpartition('/')[0]}/{version}"
    return sibling.model_copy(update={"version": version, "uri": uri, "metrics": {}})


def with_access_of(current: service.ModelInService, model: service.ModelInService) -> service.ModelInService:
    """Return the model with its store's current endpoint and Secret, which are no part of a version."""
    return model.model_copy(update={"endpoint": current.endpoint, "secret_name": current.secret_name})


def follow_pin(spec: service.ModelServiceSpec, status: Mapping[str, Any]) -> dict[str, Any]:
    """Return the status from which to choose. A pin sets the rollout's model aside, until it is removed.

    A service with a ballot does not need this, because the ballot keeps that model.
    """
    earlier = status.get("beforePin") or status.get("offered") or status.get("model")
    others = {field: value for field, value in status.items() if field != "beforePin"}
    if spec.rollout is None or earlier is None or earlier["training"] != spec.model.training:
        return others
    if spec.model.version:
        return others | {"beforePin": earlier}
    if "beforePin" not in status:
        return others
    return others | {field: earlier for field in ("model", "offered") if field in status}


def read_model(status: Mapping[str, Any], field: str) -> service.ModelInService | None:
    return service.ModelInService.model_validate(status[field]) if field in status else None


def read_offered(status: Mapping[str, Any], rollout: service.Rollout | None) -> service.ModelInService | None:
    """Return the model that edges were asked to serve. Up to 0.7.0, the hub may have rejected that one."""
    offered, at_hub = read_model(status, "offered"), read_model(status, "model")
    if offered is None or at_hub is None or offered.training != at_hub.training:
        return offered or at_hub
    return at_hub if "accepted" not in status and why_worse(rollout, offered, at_hub) else offered


def with_mode(
    spec: service.ModelServiceSpec, training: Trained | None
) -> tuple[service.ModelServiceSpec, str]:
    """Return the spec with a spec.rollout.mode, and a sentence for the status if that mode may be wrong.

    Edges get the mode from the hub, because older ones take a missing mode for Max.
    """
    if (rollout := spec.rollout) is None:
        return spec, ""
    direction, field = rollout.direction, "spec.rollout.mode"
    if rollout.mode is None and training is not None:
        direction = Training({"spec": training.spec}).direction(rollout.metric)
        field = "The training's spec.model.keep"
    completed = spec.model_copy(update={"rollout": rollout.model_copy(update={"mode": direction.mode})})
    if direction.source is metric_directions.Source.STATED and not direction.is_unusual:
        return completed, ""
    return completed, f"{direction.sentence(field)}. If that is wrong, set spec.rollout.mode."


def with_rejection(
    state: State,
    spec: service.ModelServiceSpec,
    training: Trained | None,
    chosen: service.ModelInService,
    about_ballot: str = "",
) -> State:
    """Return the state of a service. If it is ready with an older model, the state says why.

    about_ballot: the edges' vote on the newer model; empty if the hub's comparison decides.
    """
    if state.progress is Progress.READY and (why := about_ballot or why_kept(spec, training, chosen)):
        return State(Progress.READY, Reason.KEPT_OLDER_VERSION, why)
    return state


def why_kept(spec: service.ModelServiceSpec, training: Trained | None, chosen: service.ModelInService) -> str:
    """Return why the newest model of a completed training is not in service; empty if it is, or if the spec
    names a version.
    """
    if (
        spec.model.version
        or training is None
        or training.phase != reasons.TrainingPhase.COMPLETED
        or not training.model
    ):
        return ""
    return why_worse(spec.rollout, read_newest(spec.model.training, training), chosen)


def why_worse(
    rollout: service.Rollout | None, newest: service.ModelInService, before: service.ModelInService
) -> str:
    """Return why a newer model must not take over from the one in service; empty if it may."""
    if rollout is None or newest.uri == before.uri or rollout.metric not in before.metrics:
        return ""
    name = rollout.metric
    old, new = (decimal.Decimal(model.metrics.get(name, "nan")) for model in (before, newest))
    if not old.is_finite():
        return ""
    if not new.is_finite():
        why = f"its training reports no evaluation metric {name} for it"
    else:
        if rollout.allows(new, old):
            return ""
        new_text, old_text = sentences.format_pair(float(new), float(old))
        why = (
            f"its {name} is {new_text}, and that of version {before.version} is {old_text}. These figures "
            "come from different runs, whose data may differ, and no edge can compare both versions on "
            "current data"
        )
    return (
        f"Version {newest.version} of {newest.training} does not take over: {why}. To accept it "
        "nevertheless, remove spec.rollout until it is served, and then add spec.rollout again."
    )


def read_newest(name: str, training: Trained) -> service.ModelInService:
    assert training.model is not None
    output = training.spec["model"]
    return service.ModelInService(
        training=name,
        version=training.version or "",
        uri=training.model.uri.rstrip("/"),
        endpoint=output.get("endpoint"),
        secret_name=(output.get("credentials") or {}).get("secretName"),
        image=training.spec["server"]["image"],
        client_image=training.spec["client"]["image"],
        dataset=training.spec["dataset"],
        app_digest=training.spec["digest"],
        package_claim=training.spec.get("packageClaim"),
        metrics=dict(training.metrics),
    )


def store_of(model: service.ModelInService) -> prerequisites.ModelStore:
    """Return the store of a model. Its URL is that of the model's own directory.

    Raises: UnusableStoreError.
    """
    secret = training.SecretReference(secret_name=model.secret_name) if model.secret_name else None
    output = training.ModelOutput.model_construct(
        store=model.uri, endpoint=model.endpoint, credentials=secret
    )
    only: dict[str, Any] = {"model": output}
    return prerequisites.model_store(training.FederatedTrainingSpec.model_construct(**only), "")
