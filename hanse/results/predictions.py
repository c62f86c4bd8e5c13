"""Loads a stored model with its app's predictor, so that it can answer."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

from coordinator.models.runs import Record
from federation.api import sentences
from federation.api.statuses.reasons import TrainingPhase
from federation.apps import bundle
from federation.models import stored_models
from hanse.common.session.errors import Refused
from hanse.results import earlier_runs, personalization

if TYPE_CHECKING:
    from federation.models import personal_state
    from federation.serving import server


def load(
    where: Path,
    app: Path | None,
    place: Path,
    prepare: Callable[[Path], None] = lambda _: None,
    edge: str = "",
) -> server.LoadedModel:
    """Open a stored model and load its predictor. Raises: Refused.

    app: the app that answers (default: the stored one). place: a directory into which that is unpacked.
    prepare: gets the app's directory before the app is imported.
    edge: whose own state is served; empty for the shared model.
    """
    from federation.serving import predictors, server  # other commands do not wait for its libraries

    try:
        stored = stored_models.open_model(where)
        personalization.check_servable(where, app)
        directory = _app(stored, app, place)
        prepare(directory)
        return server.load(stored, directory, state=read_state(where, edge))
    except predictors.NoPredictor as error:
        if app is not None:
            raise Refused(str(error)) from error
        # The copy of the stored app is deleted, so the user has to change the original.
        message = str(error).replace(f"{place / 'app'}/", f"{where}: the app's ")
        raise Refused(f"{message}; then name the app with --app DIR") from error
    except OSError as error:
        raise Refused(f"{error.filename or where}: {error.strerror or error}") from error


def read_state(directory: Path, edge: str) -> personal_state.Records | None:
    """Return the state that a simulation has kept for an edge; None without an edge. Raises: Refused."""
    from federation.models import personal_state

    if not edge:
        return None
    edges = personal_state.list_edges(directory)
    if edge in edges:
        card = stored_models.read_card(directory)
        file = personal_state.locate_in_run(directory, edge)
        try:
            return personal_state.read(file, card.get("sha256", ""), card.get("dataset", ""))
        except stored_models.ModelUnreadable as error:
            raise Refused(f"{error}; run the simulation again, or omit the edge") from error
    if edges:
        raise Refused(
            f'this run has no state of the edge "{edge}"; choose one of {sentences.listed(edges, 20)}'
        )
    if not personalization.has_own_state(directory):
        raise Refused(
            f'this model is the same at "{edge}" as everywhere, because its app does not set '
            "personal-state in [tool.hanse]; omit the edge"
        )
    if earlier_runs.is_run(directory):
        raise Refused(
            f'this run has no state of the edge "{edge}", because the evaluation that ends its simulation '
            "has not left one; let a simulation run to its end, if necessary with --resume, or omit the edge"
        )
    raise Refused(
        f'this model has no state of the edge "{edge}", because only a completed simulation keeps it, and a '
        "real edge's state never leaves that edge; omit the edge, or query the edge's own server"
    )


def describe_missing_state(directory: Path) -> str:
    """Return what a model that is used without an edge's state may lack; empty if nothing."""
    if not personalization.has_own_state(directory):
        doubt = personalization.read_doubt(directory)
        return doubt and f"The training's figures may not apply to this model, because {doubt}."
    return "This is the shared model without any edge's own state, so the edges' figures do not apply to it."


def list_cautions(run: Record, *, is_named: bool) -> list[str]:
    """Return what the user of a model must know about its run. Raises: Refused for an unnamed failed one."""
    if run.state in ("", TrainingPhase.COMPLETED):
        return []
    shown = earlier_runs.shown(run.directory) if run.directory else run.run
    if run.state == TrainingPhase.FAILED and not is_named:
        raise Refused(
            f"the latest run has {run.shown_state.lower()}, so its model may be unusable; name another "
            f"run from `hanse runs list`, or {shown} to use it anyway"
        )
    model = run.training.status.model
    number = run.card.get("round", model and model.round)
    return [
        f"this model is from round {number} of {shown}, which has not completed "
        f"({run.shown_state}); to choose another run, see `hanse runs list`"
    ]


def _app(stored: stored_models.StoredModel, app_path: Path | None, place: Path) -> Path:
    if app_path is not None:
        return app_path
    if stored.app is None:
        raise Refused("the app is not stored with this model; pass its directory with --app DIR")
    directory = place / "app"
    bundle.unpack(stored.app, directory)
    return directory
