"""Names and reads the ConfigMap in which the hub records a completed training; see `final_statuses`."""

from __future__ import annotations

import hashlib
import json

from federation.api import meta
from federation.api import training as training_api
from federation.kube import stores

KEY = "training.json"
PREFIX = "hanse-finished-"
"""The prefix of the ConfigMaps' names."""


def key_of(namespace: str, training: str) -> stores.Key:
    return stores.Key("ConfigMap", f"{PREFIX}{hashlib.sha256(training.encode()).hexdigest()[:16]}", namespace)


def training_in(record: stores.Object, name: str = "") -> stores.Object | None:
    """Return the recorded FederatedTraining; None if a user has damaged the record.

    name: the training's. A record does not have it.
    """
    try:
        content = json.loads(record["data"][KEY])
        spec, status = content["spec"], dict(content["status"])
        training_api.read_spec(spec)
    except (KeyError, TypeError, ValueError):
        return None
    return {
        "apiVersion": meta.API_VERSION,
        "kind": "FederatedTraining",
        "metadata": {"namespace": record["metadata"]["namespace"], "name": name},
        "spec": spec,
        "status": status,
    }
