"""`hanse datasets`: the datasets of the federation, and files for those of an edge.

The hub knows of a dataset what its owner declares: a name, labels, the number of examples, and a digest of
the schema.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated, Any

import typer

from hanse.cli.common import groups, listings, options
from hanse.cli.dataset import budgets, dataset_comparison, dataset_finder, machine_offers, reloads, uploads
from hanse.common.display import tables
from hanse.hub.submitting import offers, selectors

app = groups.group(
    "datasets",
    "Find and compare datasets, or provide them at an edge.",
    {
        "List the federation's datasets": "hanse datasets list",
        "Copy files to your edge": "hanse datasets upload ./heart heart-data",
    },
)


@app.command("list", connects=True)
def show(labels: options.Labels = "", form: listings.Form = listings.Output.TEXT) -> None:
    """List the datasets that clusters offer.

    -l matches the labels of a dataset together with those of the cluster that offers it.

    Examples:
        # List the CT datasets
        hanse datasets list -l modality=ct
    """
    get(None, labels, form)


@app.command("get", connects=True)
def get(
    names: Annotated[
        list[str] | None, typer.Argument(metavar="[NAME...]", help="The datasets (default: all).")
    ] = None,
    labels: options.Labels = "",
    form: listings.Form = listings.Output.TEXT,
) -> None:
    """Show one or more datasets, or list all.

    Examples:
        # See which clusters offer a dataset
        hanse datasets get heart-disease -o wide
    """
    session = options.session()
    listings.refuse_names_with_selector(names, labels)
    datasets = listings.choose(
        session.run(offers.datasets, selectors.read(labels)),
        names,
        lambda dataset: [dataset["name"]],
        kind="dataset",
        list_command=session.command("datasets", "list"),
    )
    detail = f" with the labels {labels}" if labels else "; its owner declares one as an EdgeDataset"
    rows = [_row(dataset["name"], dataset["clusters"]) for dataset in datasets]
    if_empty = f"no cluster offers a dataset{detail}"
    listings.show(form, datasets, rows, if_empty, wanted=names, name_field="name", wide=["OFFERED-BY"])


def _row(name: str, clusters: Sequence[dict[str, Any]]) -> tables.Row:
    declared = [cluster["examples"] for cluster in clusters if cluster["examples"] is not None]
    suffix = "+" if len(declared) < len(clusters) else ""  # some owners do not declare the number
    return {
        "NAME": name,
        "CLUSTERS": len(clusters),
        "CONNECTED": sum(cluster["connected"] for cluster in clusters),
        "EXAMPLES": f"{sum(declared)}{suffix}" if declared else "",
        "SCHEMAS": len({cluster["schemaDigest"] for cluster in clusters if cluster["schemaDigest"]}) or "",
        "OFFERED-BY": ",".join(cluster["name"] for cluster in clusters),
    }


app.command("find", connects=True)(dataset_finder.find)
app.command("compare", connects=True)(dataset_comparison.compare)
app.command("budget", connects=True)(budgets.budget)
app.command("offer", connects=True)(machine_offers.offer)
app.command("upload", connects=True)(uploads.upload)
app.command("reload", connects=True)(reloads.reload)
