"""Keeps a model from being served if its figures depend on state at the edges that it does not contain.

`hanse.simulation.personal_models` measures that, and a simulation's report has the result in `sharedModel`.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence
from pathlib import Path

from federation.apps import bundle, errors
from federation.apps import config as app_config
from federation.models import stored_models
from hanse.common.session.errors import Refused
from hanse.results import earlier_runs

CHOOSE = (
    f"Set {app_config.PERSONAL_STATE_KEY} under [tool.hanse] in the app's pyproject.toml: to false to serve "
    "the shared model anyway, or to true to serve each edge's own state"
)
NOT_MEASURED = (
    "its figures were measured with the edges' context.state, and the evaluation without it was interrupted "
    "(`hanse simulate --resume` repeats it)"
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


def describe_refusal(app: Path, runs: Sequence[Path]) -> str:
    """Return why an app must not go to a hub, which cannot measure the doubt; empty if it may.

    Only the simulation of an app with a predictor has a doubt.

    runs: oldest first. The last one with a model of the app's code counts.
    """
    with contextlib.suppress(errors.AppError, OSError):  # other checks report an app that cannot be read
        if not runs or app_config.load(app).has_personal_state is not None:
            return ""
        if not any(map(read_doubt, runs)):
            return ""  # reading the apps of all runs takes longer
        code = _select_code(bundle.read(bundle.pack(app).data))
        run = next((run for run in reversed(runs) if _has_completed_with(run, code)), None)
        if run is not None and (doubt := read_doubt(run)) and doubt != NOT_MEASURED:
            return (
                f"a hub would serve this model without the edges' state, but in {run.name} {doubt}. {CHOOSE}"
            )
    return ""


def _has_completed_with(run: Path, code: Mapping[str, bytes]) -> bool:
    """Compare only the code, because a lock or a key may have been added since."""
    with contextlib.suppress(errors.AppError, OSError):
        packed = (run / stored_models.APP).read_bytes()
        return _select_code(bundle.read(packed)) == code and earlier_runs.read_report(run).succeeded
    return False


def _select_code(files: Mapping[str, bytes]) -> dict[str, bytes]:
    return {name: content for name, content in files.items() if name.endswith(".py")}
