"""Says before a run what an app of scripts cannot do."""

from __future__ import annotations

from pathlib import Path

from federation.api import sentences
from federation.apps import bundle, config, errors
from federation.apps import scripts as app_scripts
from hanse.apps.adoption import commands, sources

_WITH_HIDDEN_STATE = frozenset(
    {"catboost", "jax", "keras", "lightgbm", "mlx", "sklearn", "tensorflow", "torch", "xgboost"}
)


def check_files(app: Path) -> None:
    """Check that each command line runs a packed file. Raises: AppError, OSError."""
    if scripts := config.load(app, needs_component=False).scripts:
        for command in filter(None, (scripts.server, scripts.client)):
            try:
                command.find_file(bundle.files(app))
            except errors.InvalidProject as error:
                raise errors.InvalidProject(f"{app / config.PROJECT_FILE}: {error}") from error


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
        f"this app may not resume exactly: a client that restarts keeps its numbers and arrays, but not all "
        f"objects of {sentences.listed(libraries)}, such as an optimizer; its log then names what was reset"
    ]


def _about_simulation(file: str) -> str:
    return (
        f"{file} calls start_simulation, so the hub and every edge run all of it, and load all partitions. "
        "For real sites, let client_fn load only its edge's data (data-at in [tool.hanse]), give each "
        "EdgeDataset its own partition-id, and set num_clients to the number of edges; or name two scripts "
        f"with start_server and start_client in {app_scripts.TABLE}"
    )
