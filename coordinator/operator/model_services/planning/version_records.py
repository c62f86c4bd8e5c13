"""Describes a version of a model: its weights, app, packages, run config, images and metrics. Pure.

A record is made once, and never changes. It comes from the training while that still has the spec and the app
that made the model. Otherwise it comes from the card and the app in the model store; see `stored_versions`.

It is a ConfigMap, because the coordinator cannot open a team's model store. Versions with different code are
compared by two evaluations, since one client has only one image, one set of packages and one approval.
"""

from __future__ import annotations

import copy
from collections.abc import Mapping
from typing import Any

import pydantic

from coordinator.operator.model_services.planning import served_models
from federation.api import meta, service, training
from federation.wire.messages import served_models as wire


class Record(pydantic.BaseModel, frozen=True):
    """origin: the training as it was, see `Trained`. is_unedited: see `wire.ModelVersion`."""

    model: service.ModelInService
    sha256: meta.Sha256
    origin: dict[str, Any]
    is_unedited: bool = False

    @property
    def code_digest(self) -> str:
        return digest_code(self.origin["spec"]["app"])


def digest_code(app: Mapping[str, Any]) -> str:
    """Return the digest that an edge computes for an evaluation with this spec.app."""
    client_app = app["source"].get("image", {}).get("clientApp")
    return wire.digest_code("" if client_app else app.get("digest", ""), client_app, app.get("runConfig", {}))


def copy_training(model: service.ModelInService, trained: served_models.Trained, config_map: str) -> Record:
    """Return the record of an unedited training's model. config_map: will have its app."""
    assert trained.model is not None
    assert trained.origin is not None
    origin = copy.deepcopy(dict(trained.origin))
    if model.app_digest:
        origin["spec"]["app"] |= {"source": {"configMap": {"name": config_map}}, "digest": model.app_digest}
    return Record(model=model, sha256=trained.model.sha256, origin=origin, is_unedited=True)


def build_origin(record: Record, trained: served_models.Trained | None) -> dict[str, Any]:
    """Return the training from which a version's evaluation is made.

    Users can add a signature later. They can also change the resources or the queue of an unedited training.
    """
    origin = copy.deepcopy(record.origin)
    if trained is None or trained.origin is None:
        return origin
    if trained.is_unedited and trained.model is not None and trained.model.uri == record.model.uri:
        origin = copy.deepcopy(dict(trained.origin))
        origin["spec"]["app"] = copy.deepcopy(record.origin["spec"]["app"])
    elif signatures := trained.origin["spec"].get("signatures"):
        distinct = dict.fromkeys([*origin["spec"].get("signatures", ()), *signatures])
        origin["spec"]["signatures"] = list(distinct)[: training.MAXIMUM_SIGNATURES]
    return origin
