"""Converts a scenario's manifests to those for clusters. Pure, except that it reads the app's directory.

The directory of a simulation contains what `kubectl apply` accepts, with three differences. The app is a
directory, which a hub cannot read, so it becomes a ConfigMap. The app's other dependencies are in an image.
And namespaces are created first.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from federation.apps import bundle, config
from federation.apps import lock as locks
from federation.apps.errors import AppError
from hanse.apps import on_clusters, server_data
from hanse.apps.signatures import signature_files
from hanse.common.session.errors import SimulationError
from hanse.installation.distribution.images import targets
from hanse.simulation.local.scenario import Edge, Scenario

Manifest = dict[str, Any]


_NEEDED = (
    (
        re.compile(r"(transformers|peft|accelerate|tokenizers|huggingface[-_.]hub)(?![\w.-])", re.IGNORECASE),
        targets.WITH_TRANSFORMERS,
    ),
    (re.compile(r"torch(?![\w.-])", re.IGNORECASE), targets.WITH_TORCH),
    (re.compile(r"(scikit[-_.]learn|pandas|scipy|joblib)(?![\w.-])", re.IGNORECASE), targets.WITH_SKLEARN),
)


def images_for(scenario: Scenario) -> tuple[str, ...]:
    """Return the image targets of client and aggregator that have the dependencies of the app's
    pyproject.toml; none if the usual images are enough.

    Raises: OSError, tomllib.TOMLDecodeError.
    """
    if scenario.app_directory is None:
        return ()
    project = tomllib.loads((scenario.app_directory / config.PROJECT_FILE).read_text(encoding="utf-8"))
    dependencies = [
        str(dependency).strip() for dependency in project.get("project", {}).get("dependencies", [])
    ]
    return next((names for package, names in _NEEDED if any(map(package.match, dependencies))), ())


def brings_models(scenario: Scenario) -> bool:
    """Whether the app's lock has pretrained models. Raises: AppError, OSError."""
    lock = None if scenario.app_directory is None else locks.of_directory(scenario.app_directory)
    return lock is not None and bool(lock.models)


def models_for(scenario: Scenario, variables: Mapping[str, str]) -> list[Path]:
    """Return the directories of the pretrained models that the run config names, in the user's cache.

    variables: the user's environment, which says where the cache is.

    Raises: SimulationError if the app's configuration is invalid.
    """
    if scenario.app_directory is None:
        return []
    try:
        defaults = config.load(scenario.app_directory).defaults
        run_config = config.merge(defaults, dict(scenario.training.spec.app.run_config))
    except AppError as error:
        raise SimulationError(f"{scenario.title}: {error}") from error
    cache = _model_cache(variables)
    names = {f"models--{value.replace('/', '--')}" for value in run_config.values() if isinstance(value, str)}
    return [
        cache / name for name in sorted(names) if "/" not in name and (cache / name / "snapshots").is_dir()
    ]


def _model_cache(variables: Mapping[str, str]) -> Path:
    """Return where huggingface_hub keeps models."""
    if chosen := variables.get("HF_HUB_CACHE"):
        return Path(chosen).expanduser()
    base = variables.get("XDG_CACHE_HOME") or "~/.cache"
    return Path(variables.get("HF_HOME") or f"{base}/huggingface").expanduser() / "hub"


def hub(scenario: Scenario, images: Mapping[str, str] | None = None) -> tuple[list[Manifest], Manifest]:
    """Return what is applied on the hub before the training (its namespace, the clusters, the app), and the
    training.

    images: the names of the built images, by target. A training without an image gets the one with the
        packages that it needs.

    Raises: SimulationError if the app cannot be packed or is too large for a ConfigMap; OSError.
    """
    training = scenario.training.manifest(defaults=False)
    images = images or {}
    image_names = images_for(scenario) if images else ()
    for part, target in zip(("client", "server"), image_names, strict=False):
        if target in images:
            training["spec"].setdefault(part, {}).setdefault("image", images[target])
    namespace = training["metadata"].setdefault("namespace", "default")
    objects = on_clusters.namespace(namespace) + [cluster.manifest() for cluster in scenario.clusters]
    if scenario.data_directory is not None:  # a new cluster has none of the user's volumes
        training["spec"]["server"]["data"] = {"path": str(scenario.data_directory)}
    try:
        *config_maps, training = server_data.packed(training, scenario.directory)
        objects += config_maps
        if scenario.app_directory is None:
            return objects, training
        packed = bundle.pack(scenario.app_directory)
        app, training = on_clusters.training(training, packed, locks.of_bundle(packed.data))
        signature_files.attach(
            training["spec"], signature_files.of_app(scenario.app_directory), packed.digest
        )
    except AppError as error:
        raise SimulationError(f"{scenario.title}: {error}") from error
    return [*objects, app], training


def edge(scenario_edge: Edge) -> list[Manifest]:
    """Return what the owner of an edge applies there."""
    names = sorted({resource.namespace or "default" for resource in scenario_edge.resources})
    namespaces = [manifest for name in names for manifest in on_clusters.namespace(name)]
    return [*namespaces, *(resource.manifest() for resource in scenario_edge.resources)]
