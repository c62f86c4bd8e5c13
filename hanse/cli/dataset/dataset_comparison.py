"""`hanse datasets compare`: how different the data of the edges are, without seeing a row."""

from __future__ import annotations

import signal
from collections.abc import Mapping
from pathlib import Path
from typing import Annotated, Any, Final

import typer

from federation.api import sentences
from federation.apps.comparison.dataset_statistics import grouping
from federation.models import data_use
from hanse.cli.common import options, output, times
from hanse.common.display import tables
from hanse.common.session.errors import Refused
from hanse.projects import comparisons
from hanse.results import column_orders

_PAIRS: Final = 10
"""How many pairs of clusters are shown without `-o wide`."""

_HIDDEN: Final = "hidden"


def compare(
    dataset: Annotated[str, typer.Argument(metavar="NAME", help="The dataset's name.")],
    scenario: Annotated[
        Path | None,
        typer.Argument(
            metavar="[DIR]",
            help="Compare the simulated edges of this project (default: the edges of the hub).",
        ),
    ] = None,
    project: Annotated[
        Path | None,
        typer.Option(
            "--project",
            metavar="DIR",
            help="Compare the hub's edges by the cases that this project's app declares (default: tables).",
        ),
    ] = None,
    bins: Annotated[
        list[str] | None,
        typer.Option(
            "--bins",
            metavar="COLUMN=LIST",
            help="The bin edges, such as age=40,60,80, or values, such as sex=f,m (default: round numbers). "
            "Can be repeated.",
        ),
    ] = None,
    file: Annotated[
        str,
        typer.Option(
            "--file", metavar="PATTERN", help="Include only files whose name matches, such as *.csv."
        ),
    ] = "",
    labels: options.Labels = "",
    namespace: options.Namespace = "",
    timeout: Annotated[
        float, times.option("Stop waiting after this time, such as 90s or 2h (default: 10m).")
    ] = 600.0,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Compare a dataset's tables or cases between clusters.

    This compares the rows, missing values and histograms of CSV, Parquet and Excel files, and lists the files
    and columns that it skipped. Each owner's policy applies as it does to a training. Run the command again
    later to see which edges have changed.

    For other files, such as scans, a project's app can declare a function under `[tool.hanse.cases]` that
    gives a row of facts for each case. The command then compares those rows, and counts the unreadable cases.

    The stability index measures how much two edges differ in the column that differs most. Below 0.1 they are
    alike and above 0.25 they are different, although both limits are higher with few rows. Counts of fewer
    than ten rows are merged with their neighbors, or hidden.

    Examples:
        # Compare the edges of a hub
        hanse datasets compare heart-disease -n cardiology
        # Compare simulated edges, with histograms
        hanse datasets compare heart-disease simulations/hospitals -o wide
    """
    session = options.session()
    if scenario is not None and project is not None:
        raise Refused(
            "--project is for the edges of a hub, and DIR for simulated ones; pass only one of them"
        )
    if scenario is None:
        where = namespace or session.own_namespace()
        training = comparisons.training_for(dataset, where, bins or [], file, labels)
        if project is None:
            run = session.run(comparisons.on_hub, training, timeout)
        else:
            run = comparisons.of_project_on_hub(session, training, project, timeout)
    else:
        signal.signal(signal.SIGTERM, signal.default_int_handler)
        run = comparisons.simulated(
            session, scenario, dataset, bins or [], file, labels, timeout, shows_progress=not form.is_document
        )
    result = comparisons.summary(dataset, run)
    if form.is_document:
        output.show(form, result)
    else:
        typer.echo("\n".join(lines(result, wide=form is output.Output.WIDE)))
    if not any(cluster["rows"] for cluster in result["clusters"]):
        raise typer.Exit(output.FAILED)


def lines(result: Mapping[str, Any], *, wide: bool) -> list[str]:
    """Return the result as tables. wide: with all pairs of clusters, and the histograms."""
    clusters = [cluster for cluster in result["clusters"] if cluster["rows"]]
    changes = {change["cluster"]: change for change in result["sinceLastTime"]}
    rows = []
    for cluster in result["clusters"]:
        change = changes.get(cluster["name"])
        since = (
            f"{change['verdict']} ({change['stabilityIndex']:.2f} in {change['column']})" if change else ""
        )
        name, count = cluster["name"], cluster["rows"] or ""
        rows.append(
            {
                "CLUSTER": name,
                "ROWS": count,
                "UNREADABLE": cluster["unreadable"] or "",
                "UNLIKE-OTHERS-IN": sentences.listed(result["unlikeOthers"].get(name, []), 5),
                "SINCE-LAST-TIME": since,
                "PROBLEM": cluster["problem"],
            }
        )
    optional = ("UNREADABLE", "UNLIKE-OTHERS-IN", "SINCE-LAST-TIME", "PROBLEM")
    unused = [head for head in optional if not any(row[head] for row in rows)]
    blocks = [tables.of_rows(rows, unused)] if rows else []
    if result["differences"]:
        pairs = result["differences"] if wide else result["differences"][:_PAIRS]
        heads = ("CLUSTERS", "STABILITY-INDEX", "VERDICT", "MOST-IN")
        table = [
            (", ".join(pair["clusters"]), f"{pair['stabilityIndex']:.2f}", _verdict(pair), pair["column"])
            for pair in pairs
        ]
        blocks += ["", tables.table(heads, table)]
        if len(pairs) < len(result["differences"]):
            blocks.append(f"({len(result['differences']) - len(pairs)} more pairs with -o wide)")
    if orders := column_orders.describe({cluster["name"]: list(cluster["columns"]) for cluster in clusters}):
        blocks += [
            "",
            *(f"{'' if number else 'order':<10}{tables.plain(text)}" for number, text in enumerate(orders)),
        ]
    columns = list(dict.fromkeys(column for cluster in clusters for column in cluster["columns"]))
    if columns:
        by_cluster = ("COLUMN", *(f"MISSING-{cluster['name'].upper()}" for cluster in clusters))
        missing = [[name, *(_missing(cluster, name) for cluster in clusters)] for name in columns]
        blocks += ["", tables.table(by_cluster, missing)]
        if any(_HIDDEN in row[1:] for row in missing):
            least = grouping.MINIMUM_ROWS
            blocks.append(
                f"({_HIDDEN}: fewer than {least} rows have a value, or fewer than {least} have none)"
            )
    blocks += _left_out(result)
    if wide:
        histograms = [
            (
                column,
                cluster["name"],
                "  ".join(
                    f"{cell['name']}: {cell['rows']}" for cell in cluster["columns"][column] if cell["rows"]
                ),
            )
            for column in columns
            for cluster in clusters
            if column in cluster["columns"]
        ]
        blocks += ["", tables.table(("COLUMN", "CLUSTER", "HISTOGRAM"), histograms)]
    return blocks


def _verdict(pair: Mapping[str, Any]) -> str:
    return f"{pair['verdict']} (other column order)" if pair["reorderedColumns"] else str(pair["verdict"])


def _left_out(result: Mapping[str, Any]) -> list[str]:
    """Return lines about the files that were read or not, and the columns that no verdict covers."""
    files = [
        {**group, "clusters": [cluster["name"]]}
        for cluster in result["clusters"]
        for group in cluster["files"]
    ]
    columns = [{"names": [name], "used": False, "reason": why} for name, why in result["notCompared"].items()]
    use = data_use.DataUse(columns=data_use.groups(columns), files=data_use.groups(files))
    texts = [f"{label:<10}{text}" for label, text in data_use.lines(use, all_in="-o json")]
    return ["", *texts] if texts else []


def _missing(cluster: Mapping[str, Any], column: str) -> str:
    """Return the part of rows without a value, if no person can be recognised by it."""
    if column not in cluster["columns"]:
        return "no column"
    bins = {cell["name"]: cell["rows"] for cell in cluster["columns"][column]}
    if "missing" in bins:
        return f"{100 * bins['missing'] / cluster['rows']:.0f}%"
    return _HIDDEN if sum(rows > 0 for rows in bins.values()) == 1 else f"<{grouping.MINIMUM_ROWS} rows"
