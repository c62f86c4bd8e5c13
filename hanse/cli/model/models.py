"""`hanse models`: fetches, lists, describes and compares models, of trainings on a hub and of simulations."""

from __future__ import annotations

import datetime as dt
from pathlib import Path
from typing import Annotated

import click
import typer

from coordinator.models import model_store
from federation.api import training as training_api
from federation.apps import written_files
from federation.models import app_metrics, figure_coverage, stored_models
from hanse.cli.common import groups, help_pages, options, output, times
from hanse.cli.model import model_comparison, shared, stored
from hanse.common.api_server import kube_api
from hanse.common.display import tables
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.edge import shared_models
from hanse.hub import trainings
from hanse.hub.storage import downloads, models, stored_versions, team_stores
from hanse.results import earlier_runs, model_cards, run_finder

FETCH = "fetch"


class _Models(groups.Group):
    """Accepts `hanse models NAMESPACE/NAME` for `hanse models fetch NAMESPACE/NAME`."""

    fallback = FETCH

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Add `fetch` if no command was typed."""
        typed = groups.as_kubectl(args)
        if typed and typed[0] not in ctx.help_option_names and self.get_command(ctx, typed[0]) is None:
            typed = [self.fallback, *args]
        return super().parse_args(ctx, typed)


app = groups.group(
    "models",
    "Fetch, list, evaluate, compare and delete trained models.\n\n`hanse models TRAINING` is short for "
    "`hanse models fetch TRAINING`.",
    {
        "Download a training's model": "hanse models cardiology/hospitals --to ./hospitals",
        "List the models of all namespaces": "hanse models list -A",
    },
    cls=_Models,
)

Model = Annotated[
    str,
    typer.Argument(
        metavar="RUN|TRAINING",
        help=f"{options.SIMULATION_OR_TRAINING}.",
    ),
]


@app.command(FETCH, connects=True)
@help_pages.grouped({"Model store": "--store --endpoint --secret --hub-namespace"})
def fetch(
    training: Annotated[
        str,
        typer.Argument(
            metavar="TRAINING|RUN",
            help="A training as NAME or NAMESPACE/NAME, or the path of a simulation. If there is no "
            "cluster, a name also means a simulation.",
        ),
    ],
    in_namespace: options.Namespace = "",
    to: Annotated[
        Path | None,
        typer.Option("--to", metavar="DIR", help="The directory for the files (default: NAME-ROUND)."),
    ] = None,
    version: stored.Version = "",
    store: stored.Store = "",
    endpoint: stored.Endpoint = "",
    secret: stored.Secret = "",
    namespace: options.InstalledIn = kube_api.HUB_NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Download the last stored model of a training, or copy that of a simulation.

    This writes model.safetensors, card.json and the packed app.fab, and puts any files that the ServerApp
    wrote into DIR/files. It also works after the training has been deleted. If DIR already contains a
    different model, that one is moved to a subdirectory named after its SHA-256.

    At an edge, this downloads the model that the hub has shared.

    Examples:
        # Download a training's model
        hanse models fetch cardiology/hospitals --to ./hospitals
    """
    session = options.session()
    choice = stored_versions.Choice(version, team_stores.named_store(store, endpoint, secret))
    if choice == stored_versions.NEWEST and (shelf := _find_shelf(session, training, namespace)):
        where, model = shared.fetch(shelf, training, to)
    elif choice == stored_versions.NEWEST and (
        run := models.find_simulation(session, training, in_namespace)
    ):
        where, model = models.copy_simulated(session, run, to)
    else:
        name = session.training_name(training, in_namespace)
        where, fetched = session.run(stored_versions.into_directory, name, to, namespace, choice)
        assert fetched.model is not None
        model = fetched.model
    app_files = downloads.app_files_of(where / model_store.CARD)
    directory = where / written_files.DIRECTORY
    if form.is_document:
        paths = {"path": str(where / model_store.MODEL), "card": str(where / model_store.CARD)}
        output.show(form, {**paths, "files": [str(directory / name) for name in app_files], **model.stored()})
    else:
        typer.echo(f"{where / model_store.MODEL}  {model.sha256}\n{where / model_store.CARD}")
        if app_files:
            typer.echo(
                f"{directory}  {len(app_files)} file{'s' if len(app_files) > 1 else ''} of the ServerApp"
            )


def _find_shelf(session: Session, typed: str, namespace: str) -> shared_models.Shelf | None:
    run = run_finder.exact(typed)
    return None if run and earlier_runs.is_run(run) else shared.find_shelf_to_read(session, namespace, typed)


@app.command("list", connects=True)
@help_pages.grouped({"Model store": "--store --endpoint --secret --hub-namespace"})
def show(
    namespace: options.Namespace = "",
    everywhere: Annotated[
        bool, typer.Option("-A", "--all-namespaces", help="List the models of all namespaces on the hub.")
    ] = False,
    all_stored: Annotated[
        bool,
        typer.Option(
            "--stored",
            help="List every version in the namespace's stores with its size, including those of deleted "
            "trainings.",
        ),
    ] = False,
    store: stored.Store = "",
    endpoint: stored.Endpoint = "",
    secret: stored.Secret = "",
    hub_namespace: options.InstalledIn = kube_api.HUB_NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """List the models of trainings or simulations.

    On a hub, this shows each training's newest model, and at an edge the shared ones. Without options, it
    lists the simulations in hanse-runs/ if there are any.

    Examples:
        # List the models of all namespaces
        hanse models list -A
        # List every stored version of a team's models
        hanse models list --stored -n cardiology
    """
    session = options.session()
    named_store = team_stores.named_store(store, endpoint, secret)
    if all_stored or named_store is not None:
        if everywhere:
            raise Refused("--stored starts a pod in one namespace; pass it with -n, and omit -A")
        stored.show(
            session, team_stores.Team(namespace or session.own_namespace(), hub_namespace, named_store), form
        )
        return
    on_hub = bool(namespace or everywhere or session.names_cluster)
    where, listed = "", [] if on_hub else models.of_simulations(session)
    of_hub = session.command("models", "list", "-A")
    if listed:
        output.note(f"these are simulations; see the hub's models with: {of_hub}")
    elif shelf := shared.find_shelf_to_read(session, hub_namespace):
        shared.show(shelf, form)
        return
    else:
        where = "" if everywhere else namespace or session.own_namespace()
        existing = session.run(trainings.listed, namespace, everywhere=everywhere)
        listed = [models.of_training(training) for training in existing if training.model]
    if_empty = f"there is no model yet; see the trainings with: {session.command('trainings', 'list', '-A')}"
    if where:
        if_empty = f"there is no model in namespace {where}; see those of all namespaces with: {of_hub}"
        of_deleted = session.command("models", "list", "--stored", "-n", where)
        if_empty += f"; or those of deleted trainings with: {of_deleted}"
    documents = [model.document for model in listed]
    output.listing(form, documents, list(map(_row, listed)), if_empty, wide=["MODEL"])


def _row(model: models.Listed) -> tables.Row:
    document = model.document
    metrics = app_metrics.line(document["metrics"], model.deciding_metric, figure_coverage.read(document))
    if document["metricsPhase"] == training_api.MetricPhase.TRAIN:
        metrics = f"not evaluated; in training: {metrics}"
    return {
        **({"RUN": earlier_runs.shown(document["run"])} if "run" in document else {}),
        "TRAINING": document["training"],
        "ROUND": document["round"],
        "METRICS": metrics,
        "SHA-256": model_cards.shown(document["sha256"]),
        "AGE": times.age(document["storedAt"], dt.datetime.now(dt.UTC)),
        "MODEL": earlier_runs.shown(document["uri"]),
    }


@app.command("describe", connects=True)
@help_pages.grouped({"Model store": "--store --endpoint --secret --hub-namespace"})
def describe(
    model: Model,
    in_namespace: options.Namespace = "",
    version: stored.Version = "",
    store: stored.Store = "",
    endpoint: stored.Endpoint = "",
    secret: stored.Secret = "",
    namespace: options.InstalledIn = kube_api.HUB_NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Show a model's parent, app, settings, clusters and metrics.

    Examples:
        # Describe a model on the hub
        hanse models describe cardiology/hospitals
        # Describe the model of a simulation
        hanse models describe hospitals
    """
    session = options.session()
    choice = stored_versions.Choice(version, team_stores.named_store(store, endpoint, secret))
    ((title, card),) = models.cards(
        session, [model], in_namespace, namespace, stored_models.read_card, choice
    )
    if form.is_document:
        output.show(form, card)
    else:
        typer.echo("\n".join(model_cards.description(title, card)))


app.command("evaluate", connects=True)(shared.evaluate)
app.command("delete", connects=True)(stored.delete)
app.command("tidy", connects=True)(stored.tidy)


app.command("compare", connects=True)(model_comparison.compare)
