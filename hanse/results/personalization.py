"""Keeps a model from being served if its figures depend on state at the edges that it does not contain.

`hanse.simulation.personal_models` measures that, and a simulation's report has the result in `sharedModel`.
"""

from __future__ import annotations

from pathlib import Path

from federation.apps import bundle
from federation.apps import config as app_config
from federation.models import stored_models
from hanse.common.session.errors import Refused
from hanse.results import earlier_runs

CHOOSE = (
    f"Set {app_config.PERSONAL_STATE_KEY} under [tool.hanse] in the app's pyproject.toml: to false to serve "
    "the shared model anyway, or to true to serve each edge's own state"
)


def has_own_state(directory: Path) -> bool:
    """Whether the app that is stored with a model has `personal-state`."""
    return bool(read_choice(directory))


def read_choice(directory: Path) -> bool | None:
    """Return `personal-state` of the app that is stored with a model; None if it is not set."""
    file = directory / stored_models.APP
    return bundle.read_personal_state(file.read_bytes()) if file.is_file() else None


def read_doubt(directory: Path) -> str:
    """Return why the training's figures may not apply to a simulation's model; empty if they do."""
    return str(earlier_runs.read_report(directory).sharedModel.get("doubt", ""))


def check_servable(directory: Path, app: Path | None = None) -> None:
    """Raise Refused for a doubt, unless the app has chosen. app: replaces the stored one."""
    if not (doubt := read_doubt(directory)):
        return
    choice = read_choice(directory) if app is None else app_config.load(app).has_personal_state
    if choice is None:
        raise Refused(
            f"this model is not served, because {doubt}. {CHOOSE}. Then simulate again; for false, "
            "`hanse serve` and `hanse predict` also take the changed app with --app DIR."
        )
