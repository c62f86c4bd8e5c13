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

_WITH_STATE = {"catboost", "jax", "keras", "lightgbm", "mlx", "sklearn", "tensorflow", "torch", "xgboost"}
_NOT_EXACT = (
    "this app may not resume exactly: a client that restarts keeps its arrays, models and optimizers, but "
    "not all objects of {}; the result then says so, and the client's log names them"
)
_OF_A_LAUNCHER = (commands.SERVER, commands.CLIENT, r"multiprocessing\..*Process|threading\.Thread")
_NO_LAUNCHER = (
    "starts the server and all clients itself, and Hanse starts one client at each edge; write a script that "
    f"calls start_server, and one that calls start_client for one site, and name them in {app_scripts.TABLE}"
)
_ALL_PARTITIONS = (
    "calls start_simulation, so the hub and every edge run all of it, and load all partitions. For real "
    "sites, let client_fn load only its edge's data (data-at in [tool.hanse]), give each EdgeDataset its own "
    "partition-id, and set num_clients to the number of edges; or name two scripts with start_server and "
    f"start_client in {app_scripts.TABLE}"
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
_OF_OWNERS = "the client's command line needs {}; ask each owner to set that in the data set's nodeConfig"


def check(app: Path, spec: Mapping[str, Any]) -> None:
    """Check that each command line runs a packed file, and can work. Raises: AppError, OSError."""
    if not (scripts := config.load(app, needs_component=False).scripts):
        return
    try:
        files = [line.find_file(bundle.files(app)) for line in (scripts.server, scripts.client) if line]
    except errors.InvalidProject as error:
        raise errors.InvalidProject(f"{app / config.PROJECT_FILE}: {error}") from error
    if scripts.server and (spec.get("privacy") or {}).get("secureAggregation"):
        raise errors.InvalidProject(_NO_MASKS)
    for source in sources.read(app) if scripts.server == scripts.client else ():
        if source.path in files and all(map(source.find_calls, _OF_A_LAUNCHER)):
            raise errors.InvalidProject(f"{source.path} {_NO_LAUNCHER}")


def notes(app: Path, real_spec: Mapping[str, Any] | None = None) -> list[str]:
    """Return the sentences. real_spec: the training's, if it is for real sites. Raises: AppError, OSError."""
    described = config.load(app, needs_component=False)
    if not (scripts := described.scripts):
        return []
    project, file = sources.read(app), scripts.client.find_file(bundle.files(app))
    used = sources.follow_imports([source for source in project if source.path == file], project)
    warnings = []
    if any(source.find_calls(commands.CLIENT) for source in used):
        if libraries := sorted(sources.find_packages(used, project) & _WITH_STATE):
            warnings.append(_NOT_EXACT.format(sentences.listed(libraries)))
    elif real_spec is not None and any(source.find_calls(commands.SIMULATION) for source in used):
        warnings.append(f"{file} {_ALL_PARTITIONS}")
    if real_spec is not None and scripts.server and not (real_spec.get("model") or {}).get("from"):
        texts = ((app / name).read_bytes() for name in bundle.files(app) if name.endswith((".py", ".yaml")))
        if not any(re.search(rb"initial(ize)?_parameters", text) for text in texts):
            warnings.append(_NO_FIRST_MODEL)
    if real_spec is not None and (keys := scripts.client.placeholders - {*described.defaults, "data"}):
        warnings.append(_OF_OWNERS.format(sentences.listed(sorted(keys))))
    return warnings
