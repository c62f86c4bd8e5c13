"""Says before a run what an app of scripts cannot do."""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from federation.api import sentences
from federation.apps import bundle, config, errors
from federation.apps import scripts as app_scripts
from hanse.apps.adoption import commands, sources

_WITH_HIDDEN_STATE = frozenset(
    {"catboost", "jax", "keras", "lightgbm", "mlx", "sklearn", "tensorflow", "torch", "xgboost"}
)
_NO_MASKS = (
    "spec.privacy.secureAggregation needs one message to all edges, and the server's script asks each edge "
    f"separately. Keep the client's script: write only `client = ...` in {app_scripts.TABLE}, "
    "set spec.strategy to {name: FedAvg, rounds: N, parameters: {initial-arrays: MODULE:FUNCTION}}, and let "
    "that function return the first model's list of arrays"
)
_NO_FIRST_MODEL = (
    "the server's script asks an edge for the first model, which an owner's `release` refuses; for such "
    "sites, give its strategy initial_parameters=flwr.common.ndarrays_to_parameters(ARRAYS), or set "
    "spec.model.from"
)


def check_files(app: Path) -> None:
    """Check that each command line runs a packed file. Raises: AppError, OSError."""
    if scripts := config.load(app, needs_component=False).scripts:
        for command in filter(None, (scripts.server, scripts.client)):
            try:
                command.find_file(bundle.files(app))
            except errors.InvalidProject as error:
                raise errors.InvalidProject(f"{app / config.PROJECT_FILE}: {error}") from error


def check_masks(app: Path, spec: Mapping[str, Any]) -> None:
    """Check that a training with masks runs no server's script. Raises: AppError, OSError."""
    scripts = config.load(app, needs_component=False).scripts
    if scripts and scripts.server and (spec.get("privacy") or {}).get("secureAggregation") is not None:
        raise errors.InvalidProject(_NO_MASKS)


def about_first_model(app: Path, spec: Mapping[str, Any]) -> list[str]:
    """Return a sentence if the server's script seems to have no first model. Raises: AppError, OSError."""
    scripts = config.load(app, needs_component=False).scripts
    if not scripts or not scripts.server or (spec.get("model") or {}).get("from"):
        return []
    files = (name for name in bundle.files(app) if name.endswith((".py", ".yaml", ".yml")))
    has_one = any(re.search(rb"initial(ize)?_parameters", (app / name).read_bytes()) for name in files)
    return [] if has_one else [_NO_FIRST_MODEL]


def notes(app: Path, *, for_real_sites: bool) -> list[str]:
    """Return the sentences; none for an app without scripts. Raises: AppError, OSError."""
    scripts = config.load(app, needs_component=False).scripts
    if scripts is None:
        return []
    project, file = sources.read(app), scripts.client.find_file(bundle.files(app))
    used = sources.follow_imports([source for source in project if source.path == file], project)
    if not any(source.find_calls(commands.CLIENT) for source in used):
        simulates = any(source.find_calls(commands.SIMULATION) for source in used)
        return [_about_simulation(file)] if simulates and for_real_sites else []
    libraries = sorted(sources.find_packages(used, project) & _WITH_HIDDEN_STATE)
    if not libraries:
        return []
    return [
        f"this app may not resume exactly: a client that restarts keeps its arrays, models and optimizers, "
        f"but not all objects of {sentences.listed(libraries)}; the result then says so, and the client's "
        "log names them"
    ]


def _about_simulation(file: str) -> str:
    return (
        f"{file} calls start_simulation, so the hub and every edge run all of it, and load all partitions. "
        "For real sites, let client_fn load only its edge's data (data-at in [tool.hanse]), give each "
        "EdgeDataset its own partition-id, and set num_clients to the number of edges; or name two scripts "
        f"with start_server and start_client in {app_scripts.TABLE}"
    )
