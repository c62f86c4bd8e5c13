"""`hanse datasets`: the datasets of the federation, and files for those of an edge.

The hub knows of a dataset what its owner declares: a name, labels, the number of examples, and a digest of
the schema.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from hanse.cli.common import groups, options, output
from hanse.cli.dataset import budgets, dataset_comparison, dataset_finder, machine_offers, reloads, uploads
from hanse.display import tables
from hanse.hub import offers, selectors

app = groups.group(
    "datasets",
    "List, find and compare the datasets of the federation; copy data to an edge.",
    "hanse datasets list",
)


@app.command("list", connects=True)
def show(labels: options.Labels = "", form: output.Form = output.Output.TEXT) -> None:
    """List the datasets that clusters offer.

    Example: `hanse datasets list -l modality=ct`
    """
    session = options.session()
    datasets = session.run(offers.datasets, selectors.read(labels))
    detail = f" with the labels {labels}" if labels else "; its owner declares one as an EdgeDataset"
    rows = [_row(dataset["name"], dataset["clusters"]) for dataset in datasets]
    output.listing(form, datasets, rows, f"no cluster offers a dataset{detail}", wide=["OFFERED-BY"])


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
