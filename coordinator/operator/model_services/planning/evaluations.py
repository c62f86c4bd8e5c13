"""Describes trainings that only evaluate a model, for the edges that are to serve it. Pure.

The clients beside the data get the model with the message to evaluate it, and store it there. So models need
no other way to an edge, and the owner's policy applies as to any training.
"""

from __future__ import annotations

import copy
import hashlib
import json
from collections.abc import Mapping, Sequence
from typing import Any

from coordinator.operator.planning import snapshot
from federation.api import meta, service
from federation.api import training as training_api
from federation.api.fields import queues
from federation.api.statuses import kept_models

_STRATEGY_PARAMETERS = ("arrayrecord-key", "configrecord-key", "weighted-by-key")
_STORE_FIELDS = ("store", "endpoint", "credentials")
_KEPT_FIELDS = (
    "app",
    "signatures",
    "statement",
    "client",
    "server",
    "dataset",
    "communication",
    "privacy",
    "confidential",
    "purpose",
)
_NO_WEIGHTS = {"initial-arrays": "flwr.app:ArrayRecord", f"evaluate-config.{kept_models.USE_STORED}": True}
"""The strategy parameters for an empty model, in place of which a client evaluates its stored copy."""


def evaluates_at(resource: Mapping[str, Any], cluster: str) -> bool:
    """Whether a training of this module selects a cluster, as far as names decide."""
    return bool(filter_selected(resource, [cluster]))


def filter_selected(resource: Mapping[str, Any], clusters: Sequence[str]) -> list[str]:
    """Return those of the clusters that a training of this module selects, as far as names decide."""
    selector = meta.LabelSelector.model_validate(resource["spec"]["clusters"].get("selector") or {})
    return _filter_by_name(selector, clusters)


def _filter_by_name(selector: meta.LabelSelector, clusters: Sequence[str]) -> list[str]:
    by_name = meta.LabelSelector(
        match_labels={
            key: value for key, value in selector.match_labels.items() if key == meta.CLUSTER_LABEL
        },
        match_expressions=tuple(
            expression for expression in selector.match_expressions if expression.key == meta.CLUSTER_LABEL
        ),
    )
    return [cluster for cluster in clusters if by_name.matches({meta.CLUSTER_LABEL: cluster})]


def omits_reachable(
    resource: Mapping[str, Any],
    selector: meta.LabelSelector,
    clusters: Sequence[str],
    other_clusters: Sequence[str],
) -> bool:
    """Whether a training of this module omits one of these clusters that a new one would select."""
    reachable = _filter_by_name(_only(selector, clusters, other_clusters), clusters)
    return len(filter_selected(resource, reachable)) < len(reachable)


def carries_weights(resource: Mapping[str, Any]) -> bool:
    return "from" in (resource["spec"].get("model") or {})


def _only(
    selector: meta.LabelSelector, clusters: Sequence[str], other_clusters: Sequence[str]
) -> meta.LabelSelector:
    """Return a selector for these clusters, or for as many as its limits allow, and for none of the others.

    An evaluation must reach no other edge, where it could spend a privacy budget on a trial.
    """
    size = meta.MAXIMUM_SELECTOR_VALUES
    free_expressions = meta.MAXIMUM_SELECTOR_EXPRESSIONS - len(selector.match_expressions)
    if not free_expressions:
        labels = {**selector.match_labels, meta.CLUSTER_LABEL: min(clusters)}
        return selector.model_copy(update={"match_labels": labels})
    operator, groups = meta.SelectorOperator.IN, [sorted(clusters)[:size]]
    if len(clusters) > size and len(other_clusters) <= size * free_expressions:
        operator = meta.SelectorOperator.NOT_IN
        groups = [list(other_clusters[start : start + size]) for start in range(0, len(other_clusters), size)]
    named = [
        meta.SelectorExpression(key=meta.CLUSTER_LABEL, operator=operator, values=tuple(group))
        for group in groups
    ]
    return selector.model_copy(update={"match_expressions": (*selector.match_expressions, *named)})


def training(
    owner: Mapping[str, Any],
    trained: Mapping[str, Any],
    model: service.ModelInService,
    selector: meta.LabelSelector,
    clusters: Sequence[str],
    minimum: int,
    moment: float,
    sha256: str,
    *,
    other_clusters: Sequence[str] = (),
    with_weights: bool = True,
) -> dict[str, Any]:
    """Return the FederatedTraining that has edges evaluate and store a model.

    owner: the ModelService. trained: the FederatedTraining as it made the model; see `version_records`.
    clusters: those that need the model, among the selected ones.
    minimum: for how many edges it waits before it starts.
    moment: makes the name unique, because the record of a completed training belongs to its name.
    sha256: of the model's weights.
    other_clusters: all others of the federation.
    with_weights: False if the clusters have stored the model.
    """
    metadata, spec = owner["metadata"], derive_spec(trained["spec"])
    digest = hashlib.sha256(f"{metadata['uid']}/{moment}/{with_weights}".encode()).hexdigest()[:5]
    output = spec["model"]
    if model.endpoint:
        output["endpoint"] = model.endpoint
    if model.secret_name:
        output["credentials"] = {"secretName": model.secret_name}
    if with_weights:
        output["from"] = {"url": model.uri, "sha256": sha256}
    else:
        spec["strategy"]["parameters"] |= _NO_WEIGHTS
    selector = _only(selector, clusters, other_clusters)
    minimum = min(minimum, len(_filter_by_name(selector, clusters)))
    spec["dataset"] = model.dataset or spec["dataset"]
    creator = (trained["metadata"].get("annotations") or {}).get(training_api.CREATOR_ANNOTATION)
    about = {"service": metadata["name"], "training": model.training, "version": model.version}
    return {
        "apiVersion": meta.API_VERSION,
        "kind": "FederatedTraining",
        "metadata": {
            "name": f"{metadata['name'][:24].rstrip('-')}-{model.version}-{digest}",
            "namespace": metadata["namespace"],
            "labels": {
                "app.kubernetes.io/name": "hanse",
                "app.kubernetes.io/managed-by": "hanse",
                **queues.labels_in(trained["metadata"].get("labels")),
            },
            "annotations": {
                snapshot.EVALUATES_ANNOTATION: json.dumps(about, sort_keys=True),
                **({training_api.CREATOR_ANNOTATION: creator} if creator else {}),
            },
            "ownerReferences": [
                {
                    "apiVersion": meta.API_VERSION,
                    "kind": "ModelService",
                    "name": metadata["name"],
                    "uid": metadata["uid"],
                }
            ],
        },
        "spec": spec | {"clusters": {"selector": selector.manifest(), "minimum": minimum}},
    }


def derive_spec(trained: Mapping[str, Any]) -> dict[str, Any]:
    """Return the spec that evaluates a model with its training's app, without the model and clusters."""
    spec = copy.deepcopy(dict(trained))
    spec["app"]["source"].get("image", {}).pop("serverApp", None)
    parameters = {
        name: value
        for name, value in ((spec.get("strategy") or {}).get("parameters") or {}).items()
        if name in _STRATEGY_PARAMETERS or name.startswith("evaluate-config.")
    }
    output = {name: value for name, value in (spec.get("model") or {}).items() if name in _STORE_FIELDS}
    return {
        **{name: spec[name] for name in _KEPT_FIELDS if name in spec},
        "strategy": {"name": training_api.EVALUATION, "rounds": 1, "parameters": parameters},
        "round": {
            "deadlineSeconds": (spec.get("round") or {}).get("deadlineSeconds", 600),
            "minimumFraction": "0",
        },
        "model": {**output, "keepRounds": 1},
    }
