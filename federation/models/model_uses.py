"""The one rule for which stored models must stay, for `spec.model.keepRounds` and `hanse models delete`."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, NamedTuple

from federation.api import conditions, reasons
from federation.models.training_view import Training

EVERY_VERSION = "*"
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


def _of_training(training: Training) -> frozenset[Use]:
    """`spec.model.from.training` needs no entry: it means the model that the other's status names."""
    urls = {f"the status of training {training.name} names it": training.model_uri or ""}
    may_start = not training.has_ended or training.spec.get("retrainPolicy") == "OnChange"
    if may_start:
        first_model = (training.spec.get("model") or {}).get("from") or {}
        urls[f"training {training.name} starts from it"] = first_model.get("url", "")
    uses = set()
    for sentence, url in urls.items():
        if match := _MODEL_URL.fullmatch(url):
            uri, namespace, name, version = match.groups()
            uses.add(Use(namespace, name, version, uri, sentence))
    return frozenset(uses)


def _of_service(service: Mapping[str, Any]) -> frozenset[Use]:
    metadata, status = service["metadata"], service.get("status") or {}
    requested = service["spec"]["model"]
    models = [requested, *(status[field] for field in ("model", "offered") if field in status)]
    models += [requested | {"version": cluster.get("version")} for cluster in status.get("clusters") or ()]
    if "model" in status and not conditions.is_true(service, reasons.CommonCondition.READY):
        # Until a rollout is complete, older pods answer with versions that the status no longer names.
        models.append({"training": status["model"]["training"], "version": EVERY_VERSION})
    sentence = f"ModelService {metadata['name']} serves it"
    return frozenset(
        Use(metadata["namespace"], model["training"], model["version"], model.get("uri", ""), sentence)
        for model in models
        if model.get("version")
    )
