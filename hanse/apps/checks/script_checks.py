"""Says before a run what an app of scripts cannot do."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from federation.api import sentences
from federation.apps import bundle, config, errors
from federation.apps import scripts as app_scripts
from federation.flower import noise_sources
from hanse.apps.checks import clock_seeds
from hanse.apps.importer import entry_points, pitfalls, sources

_WITH_STATE = {"catboost", "jax", "keras", "lightgbm", "mlx", "sklearn", "tensorflow", "torch", "xgboost"}
_NOT_EXACT = (
    "this app may not resume exactly: a client that restarts keeps its arrays, models and optimizers, but "
    "not all objects of {}; the result then says so, and the client's log names them"
)
_MAY_SEED = re.compile(rb"(import|from) (.*, *)?(time|datetime|uuid)\b")
_OF_A_LAUNCHER = (
    entry_points.START_SERVER,
    entry_points.START_CLIENT,
    r"multiprocessing\..*Process|threading\.Thread",
)
_NO_LAUNCHER = (
    "starts the server and all clients itself, and Hanse starts one client at each edge; write a script that "
    f"calls start_server, and one that calls start_client for one site, and name them in {app_scripts.TABLE}"
)
_ALL_PARTITIONS = (
    "starts a simulation, so the hub and every edge run all of it, and load all partitions. For real "
    "sites, let client_fn load only its edge's data (data-at in [tool.hanse]), give each EdgeDataset its own "
    "partition-id, and ask for as many clients as there are edges; or name two scripts with start_server and "
    f"start_client in {app_scripts.TABLE}"
)
_NO_SHARED_SEED = (
    "the script may add privacy noise ({}), so the hub and the edges do not share a seed; if it splits the "
    "data at random, give that split its own generator with a seed"
)
_WITH_OPACUS = (
    "the app imports Opacus, so real edges mix a secret into its seeds, which keeps the hub from subtracting "
    "the noise; runs on them differ from each other and from a simulation"
)
_NO_MASKS = (
    "spec.privacy.secureAggregation needs one message to all edges, and the server's script asks each edge "
    f"separately. Keep the client's script: write only `client = ...` in {app_scripts.TABLE}, "
    "set spec.strategy to {name: FedAvg, rounds: N, parameters: {initial-arrays: MODULE:FUNCTION}}, and let "
    "that function return the first model's list of arrays"
)
_NO_FIRST_MODEL = (
    "the server's script asks an edge for the first model, which an owner's egress policy (`release`) "
    "refuses; for such sites, give its strategy "
    "initial_parameters=flwr.common.ndarrays_to_parameters(ARRAYS), or set spec.model.from"
)
_OF_OWNERS = "the client's command line needs {}; ask each owner to set that in the dataset's nodeConfig"
_ONE_SCRIPT = (
    "all edges run {chosen}, although {others} can start a client too; if each edge has its own script, list "
    f"them as client = [...] in {app_scripts.TABLE}, and otherwise remove the others from the app"
)


def check(app: Path, spec: Mapping[str, Any]) -> None:
    """Check that each command line runs a packed file, and can work. Raises: AppError, OSError."""
    if not (scripts := config.load(app, needs_component=False).scripts):
        return
    try:
        files = [line.find_file(bundle.files(app)) for line in (scripts.server, *scripts.clients) if line]
    except errors.InvalidProject as error:
        raise errors.InvalidProject(f"{app / config.PROJECT_FILE}: {error}") from error
    if scripts.server and (spec.get("privacy") or {}).get("secureAggregation"):
        raise errors.InvalidProject(_NO_MASKS)
    for source in sources.read(app) if scripts.server == scripts.client else ():
        if source.path in files and all(map(source.find_calls, _OF_A_LAUNCHER)):
            raise errors.InvalidProject(f"{source.path} {_NO_LAUNCHER}")


def notes(app: Path, real_spec: Mapping[str, Any] | None = None, *, promises_privacy: bool) -> list[str]:
    """Return the sentences. Raises: AppError, OSError.

    real_spec: the training's, if it is for real sites. promises_privacy: it has `differentialPrivacy`.
    """
    described = config.load(app, needs_component=False)
    packed, warnings = bundle.files(app), []
    modules = [app / name for name in packed if name.endswith(".py")]
    if not promises_privacy and any(noise_sources.imports_opacus(path.read_bytes()) for path in modules):
        warnings.append(_WITH_OPACUS)
    warnings += _find_clock_seeds(app, described, packed)
    if not (scripts := described.scripts):
        return warnings
    project = sources.read(app)
    files = [command.find_file(packed) for command in scripts.clients]
    used = _find_used(files, project)
    if any(source.find_calls(entry_points.START_CLIENT) for source in used):
        if libraries := sorted(sources.find_packages(used, app) & _WITH_STATE):
            warnings.append(_NOT_EXACT.format(sentences.listed(libraries)))
        if len(files) == 1:
            warnings += _find_equal_clients(files[0], used, project)
    elif real_spec is not None and any(source.find_calls(entry_points.SIMULATION) for source in used):
        warnings.append(f"{files[0]} {_ALL_PARTITIONS}")
    if any(source.find_calls(entry_points.SIMULATION) for source in used):
        warnings += pitfalls.find_unseeded_generators(used)
        if promises_privacy:
            warnings.append(_NO_SHARED_SEED.format("spec.privacy.differentialPrivacy"))
        elif described.draws_noise:
            warnings.append(_NO_SHARED_SEED.format(config.NOISE_KEY))
    if not promises_privacy:
        warnings += describe_noise_guess(app)
    if scripts.server:
        files.append(scripts.server.find_file(packed))
    warnings += pitfalls.find_questions(_find_used(files, project))
    if real_spec is not None and scripts.server and not (real_spec.get("model") or {}).get("from"):
        texts = ((app / name).read_bytes() for name in bundle.files(app) if name.endswith((".py", ".yaml")))
        if not any(re.search(rb"initial(ize)?_parameters", text) for text in texts):
            warnings.append(_NO_FIRST_MODEL)
    keys = {name for command in scripts.clients for name in command.placeholders}
    if len(scripts.clients) > 1:
        keys.add(app_scripts.PARTITION_ID)
    if real_spec is not None and (of_owners := keys - {*described.defaults, "data"}):
        warnings.append(_OF_OWNERS.format(sentences.listed(sorted(of_owners))))
    return warnings


def describe_noise_guess(app: Path) -> list[str]:
    """Return a sentence if a line of the app costs its script the seed. Raises: AppError, OSError."""
    modules = (app / name for name in bundle.files(app) if name.endswith(".py"))
    guess = noise_sources.describe_guess(app, modules)
    return [guess] if guess else []


def _find_clock_seeds(app: Path, described: config.AppConfig, packed: Mapping[str, Path]) -> list[str]:
    texts = (path.read_bytes() for name, path in packed.items() if name.endswith(".py"))
    if not described.server_app or not any(_MAY_SEED.search(text) for text in texts):
        return []  # parsing takes longer than this search
    project = sources.read(app)
    if described.scripts and described.scripts.server:
        files = [described.scripts.server.find_file(packed)]
    else:
        module = described.server_app.partition(":")[0]
        files = [source.path for source in project if source.module.removeprefix("src.") == module]
    return list(clock_seeds.find(_find_used(files, project)))


def _find_used(files: Sequence[str], project: Sequence[sources.Source]) -> list[sources.Source]:
    return sources.follow_imports([source for source in project if source.path in files], project)


def _find_equal_clients(
    file: str, used: Sequence[sources.Source], project: Sequence[sources.Source]
) -> Iterator[str]:
    """Yield a sentence for each sign that the author has started different clients, and Hanse does not."""
    candidates = entry_points.find_scripts(entry_points.START_CLIENT, project)
    if unused_scripts := [script.path for script in candidates if script not in used]:
        yield _ONE_SCRIPT.format(chosen=file, others=sentences.listed(unused_scripts, 3))
    yield from pitfalls.find_fixed_numbers(used)


def tells_edges_apart(app: Path) -> bool:
    """Whether an app may read its edge's partition-id. Scripts get it only if they ask for it.

    Raises: AppError, OSError.
    """
    scripts = config.load(app, needs_component=False).scripts
    if scripts is None or len(scripts.clients) > 1 or app_scripts.PARTITION_ID in scripts.client.placeholders:
        return True
    used = _find_used([scripts.client.find_file(bundle.files(app))], sources.read(app))
    return any(
        app_scripts.PARTITION_ID in source.strings or source.find_calls(entry_points.SIMULATION)
        for source in used
    )


def advise_on_own_module(app: Path, module: str) -> str:
    """Return the step for a module that the app has and Python does not find; empty if the app lacks it.

    A package of that name would be a stranger's. Raises: AppError, OSError.
    """
    package = module.partition(".")[0]
    places = sources.list_modules(app).get(package, [])
    if not places or (sources.is_library(package) and not (app / package).exists()):
        return ""
    place = places[0].relative_to(app)
    is_packed = any(Path(file).is_relative_to(place) for file in bundle.files(app))
    if not is_packed or module != package:
        return f"{module} is not among the files that are packed, which leaves out links, tests and lib/"
    if (scripts := config.load(app, needs_component=False).scripts) is None:
        return f"the app has {place}; import it as {'.'.join([*place.parent.parts, package])}"
    directory = os.path.relpath(place.parent, scripts.client.directory)
    return f"the app has {place}; put PYTHONPATH={directory} before the script in {app_scripts.TABLE}"
