"""`hanse models evaluate`, and what the other commands of `hanse models` do at an edge."""

from __future__ import annotations

import tempfile
from pathlib import Path
from typing import Annotated

import typer

from coordinator.models.runs import Record
from coordinator.models.training_view import KIND
from federation.api import meta
from federation.api import training as training_api
from federation.api.statuses.reasons import TrainingPhase
from federation.models import app_metrics
from hanse.cli.common import options, output, times
from hanse.cli.training import watch
from hanse.common.api_server import kube_api
from hanse.common.display import tables
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.edge import access, machines, shared_models
from hanse.hub import trainings
from hanse.hub.storage import models
from hanse.hub.submitting import evaluating
from hanse.installation import edge_manifests
from hanse.results import earlier_runs


def evaluate(
    training: options.TrainingName,
    clusters: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[CLUSTER]...",
            help="The sites that must all evaluate it (default: those that the training selects).",
        ),
    ] = None,
    in_namespace: options.Namespace = "",
    share: Annotated[
        bool, typer.Option("--share", help="Let each site keep the model, if its owner approves that.")
    ] = False,
    timeout: Annotated[
        float | None, times.option("Stop watching after this time, such as 10m (default: never).")
    ] = None,
    hub_namespace: options.InstalledIn = kube_api.HUB_NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Evaluate a training's model on the sites' present data, and share it with them if you wish.

    This applies the training NAME-evaluation, which replaces an earlier one. It also works at a site that
    has never trained the model. After Ctrl-C, the evaluation continues, and the same command follows it.

    Examples:
        # Evaluate a model at a site that has joined later
        hanse models evaluate cardiology/hospitals basel
        # Give the model to the hospitals
        hanse models evaluate cardiology/hospitals --share
    """
    session = options.session(form)
    name = session.training_name(training, in_namespace)
    started = session.run(evaluating.start, name, clusters or [], hub_namespace, shares=share)
    output.note(f"{started} is applied; Ctrl-C stops watching, and the evaluation continues")
    ended = session.run(trainings.follow, started, timeout)
    is_completed = ended.phase == TrainingPhase.COMPLETED
    lines = trainings.ending(session, ended)
    if is_completed:
        metrics = Record(ended).metrics_line
        lines = [f"{name} has been evaluated: {metrics}" if metrics else "the app has reported no metrics"]
        lines += evaluating.describe_sharing(ended) if share else []
        lines += [f"next    {session.command('report', started)}"]
    output.result(form, "\n".join(map(tables.plain, lines)), watch.summary(ended))
    if not is_completed:
        raise typer.Exit(output.FAILED)


def find_shelf(session: Session, namespace: str, typed: str = "") -> shared_models.Shelf | None:
    """Return the shared models, if the user works on a standalone edge or on a cluster that is no hub.

    typed: a model's name. On a machine that also has a kubeconfig or simulations, the edge must have it.
    """
    edge_namespace = edge_manifests.NAMESPACE if namespace == kube_api.HUB_NAMESPACE else namespace
    shelf = shared_models.Shelf(session, edge_namespace)
    if machines.find(session) is not None:
        return shelf if not _has_other_models(session) or shelf.has_model(typed) else None
    return shelf if session.has_cluster() and session.run(_is_edge) else None


def find_shelf_to_read(session: Session, namespace: str, typed: str = "") -> shared_models.Shelf | None:
    """Like `find_shelf`, but an edge that cannot be asked hides no model of a hub or a simulation."""
    try:
        return find_shelf(session, namespace, typed)
    except Refused:
        if _has_other_models(session):
            return None
        raise


def _has_other_models(session: Session) -> bool:
    return session.has_cluster() or bool(earlier_runs.below(earlier_runs.RUNS).directories)


async def _is_edge(session: Session) -> bool:
    kinds = await session.api.served_kinds(meta.API_VERSION)
    return access.POLICY in kinds and KIND not in kinds


def fetch(shelf: shared_models.Shelf, typed: str, to: Path | None) -> tuple[Path, training_api.ModelStatus]:
    project, card = shelf.find(typed)
    with tempfile.TemporaryDirectory(prefix="hanse-model-") as directory:
        shelf.write(project, card, Path(directory))
        where, model = models.copy_simulated(shelf.session, Path(directory), to)
    return where, model.model_copy(update={"uri": where.resolve().as_uri()})


def show(shelf: shared_models.Shelf, form: output.Output) -> None:
    cards = shelf.list_cards()
    rows: list[tables.Row] = [
        {
            "PROJECT": project,
            "TRAINING": card["training"],
            "ROUND": card["round"],
            "METRICS AT THIS SITE": app_metrics.line(card["metrics"][0]["values"]),
        }
        for project, card in cards.items()
    ]
    documents = [{"project": project, **card} for project, card in cards.items()]
    output.listing(form, documents, rows, "the hub has shared no model with this edge")


def delete(shelf: shared_models.Shelf, typed: str, form: output.Output, *, yes: bool) -> None:
    project, card = shelf.find(typed)
    output.confirm(f"Delete this edge's copy of the model of {card['training']}?", yes=yes)
    shelf.delete(project)
    output.result(form, f"the model of {card['training']} is deleted", {"models": [project]})
