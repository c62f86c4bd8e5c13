"""The one rule for which stored models must stay, for `spec.model.keepRounds` and `hanse models delete`."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from typing import Any, NamedTuple

from coordinator.models.training_view import Training
from federation.api import sentences
from federation.api.statuses import conditions, reasons
from federation.api.training import FirstModel, RetrainPolicy

EVERY_VERSION = "*"
_NAMED_EDGES = 5
_STATUS_FIELDS = ("model", "offered", "trial", "accepted", "beforePin")
_MODEL_URL = re.compile(r"(.*/([^/]+)/([^/]+)/(\d+(?:-\d+)?))(?:/[^/]*)?")
"""The URL of a stored model, or of one of its files. It ends with namespace, training and version."""


class Use(NamedTuple):
    """A training or a service needs one version of the models that are stored under a training's name.

    uri: the model's URL; empty if the user does not name its store.
    sentence: who uses it, and how.
    """

    namespace: str
    training: str
    version: str
    uri: str
    sentence: str


def of(resource: Mapping[str, Any]) -> frozenset[Use]:
    """Return the models that a FederatedTraining or a ModelService uses."""
    return _of_service(resource) if resource["kind"] == "ModelService" else _of_training(Training(resource))


def awaited_by(resource: Mapping[str, Any]) -> frozenset[Use]:
    """Return the models among which a FederatedTraining or a ModelService has yet to choose.

    It will choose the newest, which `keepRounds` keeps anyway. But a user could delete that one.
    """
    metadata = resource["metadata"]
    if resource["kind"] == "ModelService":
        is_ready = conditions.is_true(resource, reasons.CommonCondition.READY)
        name = None if is_ready else resource["spec"]["model"]["training"]
        sentence = f"ModelService {metadata['name']} needs it"
    else:
        name = first_training(resource)
        sentence = f"training {metadata['name']} starts from it"
    return frozenset([Use(metadata["namespace"], name, EVERY_VERSION, "", sentence)] if name else [])


def first_training(resource: Mapping[str, Any]) -> str | None:
    """Return the training of its namespace from whose model a FederatedTraining may yet start."""
    return _first_model(Training(resource)).training


def _first_model(training: Training) -> FirstModel:
    """Return `spec.model.from`; empty if the training will not start again."""
    may_begin_again = training.may_retry and not training.current_round  # later it has its own copy
    if training.has_ended and not may_begin_again and training.spec.retrain_policy != RetrainPolicy.ON_CHANGE:
        return FirstModel()
    return training.spec.model.first or FirstModel()


def _of_training(training: Training) -> frozenset[Use]:
    urls = {
        f"the status of training {training.name} names it": training.model_uri or "",
        f"training {training.name} starts from it": _first_model(training).url or "",
    }
    if (earlier_model := training.status.earlier_model) is not None and training.model is None:
        urls[f"training {training.name} keeps it if its retry fails"] = earlier_model.uri
    run = training.status.run
    if run and run.last_completed_model and training.phase != reasons.TrainingPhase.COMPLETED:
        urls[f"training {training.name} may retrain from it"] = run.last_completed_model.uri
    uses = set()
    for sentence, url in urls.items():
        if match := _MODEL_URL.fullmatch(url):
            uri, namespace, name, version = match.groups()
            uses.add(Use(namespace, name, version, uri, sentence))
    return frozenset(uses)


def _of_service(service: Mapping[str, Any]) -> frozenset[Use]:
    metadata, status = service["metadata"], service.get("status") or {}
    requested = service["spec"]["model"]
    models = [requested]
    is_ready = conditions.is_true(service, reasons.CommonCondition.READY)
    if "model" in status and "hubModels" not in status and service["spec"].get("hub", True) and not is_ready:
        # In a status of 0.9.0 or from a backup, older pods may answer with versions that it does not list.
        models.append({"training": status["model"]["training"], "version": EVERY_VERSION})
    is_unread = not status.get("conditions") and not requested.get("version")
    if is_unread or _list_restored_edges(status):
        # A backup restores a service without its status, or with reports that may be out of date.
        models.append({"training": requested["training"], "version": EVERY_VERSION})
    namespace = metadata["namespace"]
    sentence = f"ModelService {metadata['name']} {'serves' if is_ready else 'needs'} it"
    return _build_uses(namespace, models, sentence) | of_status(
        namespace, requested["training"], status, sentence
    )


def of_status(namespace: str, training: str, status: Mapping[str, Any], sentence: str) -> frozenset[Use]:
    """Return the models that a ModelService's status lists. training: the one in the service's spec."""
    models = [status[field] for field in _STATUS_FIELDS if field in status]
    names = set(status.get("hubModels") or ())
    for cluster in status.get("clusters") or ():
        models.append({"training": training, "version": cluster.get("version")})
        # An edge compares a newer model with its baseline.
        names.update(cluster[field] for field in ("baseline", "lastOffered") if field in cluster)
    return _build_uses(namespace, models, sentence) | of_names(namespace, names, sentence)


def of_names(namespace: str, names: Iterable[str], sentence: str) -> frozenset[Use]:
    """Return the uses of models that are named TRAINING.VERSION."""
    models = [{"training": name.partition(".")[0], "version": name.partition(".")[2]} for name in names]
    return _build_uses(namespace, models, sentence)


def _build_uses(namespace: str, models: Iterable[Mapping[str, Any]], sentence: str) -> frozenset[Use]:
    return frozenset(
        Use(namespace, model["training"], model["version"], model.get("uri", ""), sentence)
        for model in models
        if model.get("version")
    )


def describe_unknown_uses(status: Mapping[str, Any]) -> str:
    """Return why a service with this status protects every version; empty if it does not."""
    names = _list_restored_edges(status)
    if not names:
        return ""
    return (
        "spec.model.keepRounds deletes no version of the training, because the service was restored and the "
        f"hub does not know which versions are in use at {sentences.listed(names, _NAMED_EDGES)}. Wait until "
        "those edges reconnect, or exclude them with spec.clusters.selector."
    )


def _list_restored_edges(status: Mapping[str, Any]) -> list[str]:
    return [cluster["name"] for cluster in status.get("clusters") or () if cluster.get("restored")]
