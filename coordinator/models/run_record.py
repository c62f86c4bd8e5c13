"""Describes what a run consisted of: run config, app, strategy, images and versions.

Model cards and simulation reports contain this record, so that runs can be compared.
"""

from __future__ import annotations

import platform
from collections.abc import Mapping
from typing import Any

from federation.api import training
from federation.apps import flower_versions
from federation.system import version


def describe(
    spec: training.FederatedTrainingSpec,
    run_config: Mapping[str, Any],
    app_digest: str,
    server_image: str = "",
) -> dict[str, Any]:
    """Return the record of a training, with the field names of its manifest.

    run_config: the complete run config, including the app's defaults.
    server_image: the image that the hub chose; empty for a process.
    """
    images = {"server": server_image, "client": spec.client.image or ""}
    record: dict[str, Any] = {
        "appDigest": app_digest,
        "runConfig": dict(sorted(run_config.items())),
        "images": {name: image for name, image in images.items() if image},
        "versions": {
            "hanse": version.version(),
            "flwr": flower_versions.read_running(),
            "python": platform.python_version(),
        },
    }
    if (strategy := spec.strategy) is not None:
        record["strategy"] = {
            "name": strategy.name,
            "rounds": strategy.rounds,
            "parameters": dict(strategy.parameters),
        }
    if spec.communication.update_precision is training.UpdatePrecision.ROUNDED:
        record["updatePrecision"] = str(training.UpdatePrecision.ROUNDED)
    return record
