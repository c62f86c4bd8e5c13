"""`hanse clusters`: lists the clusters of the federation, and approves or expels them."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Annotated

import typer

from federation.api import cluster as api_cluster
from federation.kube import client
from hanse.cli.common import groups, options, output, times
from hanse.display import tables
from hanse.hub import clusters
from hanse.session.session import Session

Names = Annotated[list[str], typer.Argument(metavar="NAME...", help="Clusters of `hanse clusters list`.")]

app = groups.group(
    "clusters", "List, approve and expel the clusters of the federation.", "hanse clusters approve zurich"
)


@app.command("list", connects=True)
def show(form: output.Form = output.Output.TEXT) -> None:
    """List the clusters, their state and their datasets.

    Example: `hanse clusters list`
    """
    session = options.session()
    joined = session.run(clusters.listed_with_trainings)
    rows = [row(cluster, datetime.now(UTC)) for cluster in joined]
    if_empty = f"no cluster has joined; invite one with: {session.command('token', 'create')}"
    entries = list(map(clusters.document, joined))
    output.listing(form, entries, rows, if_empty, wide=["LABELS"])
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


@app.command("approve", connects=True)
def approve(names: Names, form: output.Form = output.Output.TEXT) -> None:
    """Allow clusters to participate in trainings.

    Example: `hanse clusters approve zurich cleveland`
    """
    session = options.session()
    effect = "is accepted and can now participate in trainings"
    _set_acceptance(session, names, api_cluster.Acceptance.ACCEPTED, effect, form)


@app.command("expel", connects=True)
def expel(names: Names, form: output.Form = output.Output.TEXT) -> None:
    """Revoke a cluster's certificate and close its connections immediately.

    Example: `hanse clusters expel zurich`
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
