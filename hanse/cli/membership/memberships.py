"""`hanse clusters`: lists the clusters of the federation, and approves or expels them."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Annotated

import typer

from federation.api import cluster as api_cluster
from federation.kube import client
from hanse.cli.common import groups, listings, options, output, times
from hanse.cli.membership import cluster_description
from hanse.common.display import tables
from hanse.common.session.session import Session
from hanse.hub.administration import clusters
from hanse.hub.submitting import selectors

Names = Annotated[
    list[str], typer.Argument(metavar="NAME...", help="The clusters, as `hanse clusters list` shows them.")
]

app = groups.group(
    "clusters",
    "List, describe, approve and expel edge clusters.",
    {
        "See which clusters are connected": "hanse clusters list",
        "Admit a cluster that has joined": "hanse clusters approve zurich",
    },
)


@app.command("list", connects=True)
def show(labels: options.Labels = "", form: listings.Form = listings.Output.TEXT) -> None:
    """List the clusters with their state and datasets.

    -l matches the labels by which trainings select clusters, which -o wide shows.

    Examples:
        # List all clusters
        hanse clusters list
        # Print the names of those in a region
        hanse clusters list -l region=europe -o name
    """
    get(None, labels, form)


@app.command("get", connects=True)
def get(
    names: Annotated[
        list[str] | None, typer.Argument(metavar="[NAME...]", help="The clusters (default: all).")
    ] = None,
    labels: options.Labels = "",
    form: listings.Form = listings.Output.TEXT,
) -> None:
    """Show one or more clusters, or list all.

    Examples:
        # Print one cluster as YAML
        hanse clusters get zurich -o yaml
    """
    session, selector = options.session(), selectors.read(labels)
    listings.refuse_names_with_selector(names, labels)
    joined = [
        cluster
        for cluster in _find(session, names)
        if selector.matches(api_cluster.read_cluster(cluster).selectable_labels)
    ]
    rows = [row(cluster, datetime.now(UTC)) for cluster in joined]
    if_empty = f"no cluster has joined; invite one with: {session.command('token', 'create')}"
    if labels:
        if_empty = f"no cluster has the labels {labels}"
    entries = list(map(clusters.document, joined))
    listings.show(form, entries, rows, if_empty, wanted=names, name_field="name", wide=["LABELS"])
    for name in (entry["name"] for entry in entries if entry["hasDuplicate"]):
        session.note(
            f"two agents use the certificate of {name}; ask its owner to switch the copy off, or run "
            f"`{session.command('clusters', 'expel', name)}`"
        )
    for entry in entries:
        if offset := entry["clockOffsetSeconds"]:
            session.note(
                f"the clock of {entry['name']} is {abs(offset):,} s {'ahead of' if offset > 0 else 'behind'} "
                "the hub's, which can make certificates invalid there; ask its owner to synchronize it by NTP"
            )


@app.command("describe", connects=True)
def describe(
    name: Annotated[str, typer.Argument(metavar="NAME", help="The cluster.")],
    form: output.Form = output.Output.TEXT,
) -> None:
    """Show a cluster's conditions, datasets and trainings.

    Only the trainings that you have permission to list are shown.

    Examples:
        # See why a cluster is not participating
        hanse clusters describe zurich
    """
    (cluster,) = _find(options.session(), [name])
    if form.is_document:
        conditions = (cluster.get("status") or {}).get("conditions") or []
        output.show(form, clusters.document(cluster) | {"conditions": conditions})
    else:
        typer.echo("\n".join(cluster_description.render(cluster, datetime.now(UTC))))


def _find(session: Session, names: list[str] | None) -> list[client.Object]:
    return listings.choose(
        session.run(clusters.listed_with_trainings),
        names,
        lambda cluster: [cluster["metadata"]["name"]],
        kind="cluster",
        list_command=session.command("clusters", "list"),
    )


@app.command("approve", connects=True)
def approve(names: Names, form: output.Form = output.Output.TEXT) -> None:
    """Allow clusters to participate in trainings.

    Examples:
        # Admit two clusters
        hanse clusters approve zurich cleveland
    """
    session = options.session()
    effect = "is accepted and can now participate in trainings"
    _set_acceptance(session, names, api_cluster.Acceptance.ACCEPTED, effect, form)


@app.command("expel", connects=True)
def expel(names: Names, form: output.Form = output.Output.TEXT) -> None:
    """Revoke a cluster's certificate, and disconnect it.

    Its connections are closed immediately.

    Examples:
        # Remove a cluster from the federation
        hanse clusters expel zurich
    """
    session = options.session()
    effect = "is expelled: its certificate is revoked and its connections are closed"
    _set_acceptance(session, names, api_cluster.Acceptance.EXPELLED, effect, form)


def _set_acceptance(
    session: Session, names: list[str], acceptance: api_cluster.Acceptance, effect: str, form: output.Output
) -> None:
    for name in dict.fromkeys(names):
        session.run(clusters.set_acceptance, name, acceptance)
        if form is output.Output.YAML and len(names) > 1:
            typer.echo("---")
        output.result(form, f"{name} {effect}", {"name": name, "acceptance": str(acceptance)})


def row(cluster: client.Object, now: datetime) -> tables.Row:
    entry, summary = clusters.document(cluster), api_cluster.read_status(cluster).summary
    return {
        "NAME": entry["name"],
        "ACCEPTED": entry["acceptance"],
        "CONNECTED": "Left" if entry["left"] else "Twice" if entry["hasDuplicate"] else entry["connected"],
        "DATASETS": ",".join(dataset["name"] for dataset in entry["datasets"]),
        "TRAININGS": summary.trainings if summary else None,
        "VERSION": entry["version"],
        "CERT-EXPIRES": times.age(entry["certificateExpiresAt"], now),
        "AGE": times.age(cluster["metadata"].get("creationTimestamp"), now),
        "LABELS": ",".join(f"{key}={value}" for key, value in sorted(entry["labels"].items())),
    }
