"""The commands of `hanse models` that work on stores: `list --stored`, `delete` and `tidy`."""

from __future__ import annotations

import datetime as dt
from typing import Annotated, Any

import typer

from federation.api import meta, sentences
from hanse.cli.common import help_pages, options, output, times
from hanse.cli.model import shared
from hanse.common.api_server import kube_api
from hanse.common.session.session import Session
from hanse.hub.storage import stored_versions, team_stores

Store = Annotated[
    str,
    typer.Option(
        metavar="URL", help="The store, written as in spec.model.store (default: all that the hub knows)."
    ),
]
Endpoint = Annotated[
    str, typer.Option(metavar="URL", help="The store's endpoint, for S3-compatible storage.")
]
Secret = Annotated[
    str,
    typer.Option(metavar="NAME", help="The Secret with the store's credentials (default: your environment)."),
]
Version = Annotated[
    str,
    typer.Option(
        metavar="VERSION", help="A version from `hanse models list --stored` (default: the newest)."
    ),
]
Yes = Annotated[bool, typer.Option("--yes", "-y", help="Delete without asking.")]


def show(session: Session, team: team_stores.Team, form: output.Output) -> None:
    """Print all stored models of a team, and how full its claims are."""
    contents = session.run(team_stores.contents, team)
    users = session.run(stored_versions.Users.read, team.namespace)
    documents: list[dict[str, Any]] = [
        {
            "training": f"{model.namespace}/{model.training}",
            "version": model.version,
            "bytes": model.size_bytes,
            "storedAt": meta.timestamp(dt.datetime.fromtimestamp(model.stored_at, dt.UTC)),
            "uses": users.of(model),
            "uri": model.uri,
        }
        for content in contents
        for model in content.versions
    ]
    rows = [
        {
            "TRAINING": document["training"],
            "VERSION": document["version"],
            "SIZE": sentences.size(document["bytes"]),
            "AGE": times.age(document["storedAt"], dt.datetime.now(dt.UTC)),
            "IN USE": "; ".join(document["uses"]),
            "MODEL": document["uri"],
        }
        for document in documents
    ]
    if_empty = f"namespace {team.namespace} has no stored model; pass another store with --store"
    output.listing(form, documents, rows, if_empty, wide=["MODEL"])
    for content in contents:
        if content.free_bytes is not None and content.total_bytes is not None:
            free, total = sentences.size(content.free_bytes), sentences.size(content.total_bytes)
            journals = sentences.size(sum(content.journals.values()))
            output.note(f"{content.store.url}: {free} of {total} are free, and journals take {journals}")


@help_pages.grouped({"Model store": "--store --endpoint --secret --hub-namespace"})
def delete(
    training: options.TrainingName,
    in_namespace: options.Namespace = "",
    versions: Annotated[
        list[str] | None,
        typer.Option(
            "--version", metavar="VERSION", help="Delete only this version (default: all). Can be repeated."
        ),
    ] = None,
    store: Store = "",
    endpoint: Endpoint = "",
    secret: Secret = "",
    yes: Yes = False,
    hub_namespace: options.InstalledIn = kube_api.HUB_NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Delete a training's stored models, after confirmation.

    Hanse refuses to delete a model that is being served, that a training starts from, or that the status of
    an existing training refers to. At an edge, this deletes the model that the hub has shared.

    Examples:
        # Delete one version
        hanse models delete cardiology/hospitals --version 20
    """
    session = options.session()
    if not (versions or store) and (shelf := shared.find_shelf(session, hub_namespace, training)):
        shared.delete(shelf, training, form, yes=yes)
        return
    namespace, name = kube_api.namespaced(session.training_name(training, in_namespace))
    team = team_stores.Team(namespace, hub_namespace, team_stores.named_store(store, endpoint, secret))
    _carry_out(session, session.run(stored_versions.deletion, team, name, versions or ()), yes, form)


def tidy(
    in_namespace: options.Namespace = "",
    store: Store = "",
    yes: Yes = False,
    hub_namespace: options.InstalledIn = kube_api.HUB_NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Remove what deleted trainings left behind.

    This lists their journals and packed apps, and removes them after confirmation. Models are kept. On a
    restored hub, do not run it until the trainings are back, because they need their journals.

    Examples:
        # Free space in a team's store
        hanse models tidy -n cardiology
    """
    session = options.session()
    namespace = in_namespace or session.own_namespace()
    team = team_stores.Team(namespace, hub_namespace, team_stores.named_store(store, "", ""))
    _carry_out(session, session.run(stored_versions.leftovers, team), yes, form)


def _carry_out(session: Session, plan: stored_versions.Deletion, yes: bool, form: output.Output) -> None:
    lines = list(plan.lines())
    if lines:
        session.reporter.progress("\n  ".join(["this deletes:", *lines]))
        output.confirm("Delete this?", yes=yes)
        session.run(stored_versions.delete, plan)
    document = {
        "models": [model.uri for model in plan.versions],
        "journals": [uid for sizes in plan.journals.values() for uid in sizes],
        "configMaps": [config_map["metadata"]["name"] for config_map in plan.config_maps],
        "bytes": plan.size_bytes,
    }
    text = f"deleted; that frees {sentences.size(plan.size_bytes)}" if lines else "there is nothing to delete"
    output.result(form, text, document)
