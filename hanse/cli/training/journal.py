"""`hanse journal`: shows a training's journal and checks it for damage, without changing it."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Any

import typer

from federation.api import sentences
from hanse.cli.common import groups, options, output
from hanse.common.api_server import kube_api
from hanse.common.display import tables
from hanse.hub.storage import journals

app = groups.group(
    "journal",
    "Show or verify a training's journal.",
    {"See what happened in each round": "hanse journal show cardiology/hospitals"},
)

Where = Annotated[
    str,
    typer.Argument(
        metavar="[DIR|TRAINING]",
        help="A journal's directory, a directory from `hanse simulate --keep`, or NAMESPACE/NAME on a "
        "cluster (default: the latest run). With --keep, also a training's NAME or uid.",
    ),
]
Keep = Annotated[
    Path | None,
    typer.Option("--keep", metavar="DIR", help="Look for journals in this directory (default: hanse-runs/)."),
]
Claim = Annotated[
    str,
    typer.Option(
        "--claim",
        metavar="CLAIM",
        help="The PVC that holds the journals of trainings whose models are stored elsewhere.",
    ),
]
CLAIM = "hanse-models"


@app.command("show", connects=True)
def show(
    where: Where = "",
    namespace: options.Namespace = "",
    keep: Keep = None,
    hub_namespace: options.InstalledIn = kube_api.HUB_NAMESPACE,
    claim: Claim = CLAIM,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Show the messages, replies and restarts of each round.

    This changes nothing, and works while the training is running. Exit codes: 0 read, 2 not readable.

    Examples:
        # Read the journal of `hanse simulate --keep run`
        hanse journal show ./run
        # Read a journal on the hub
        hanse journal show cardiology/hospitals -o json
    """
    session = options.session()
    if namespace:
        where = session.training_name(where, namespace)
    report = journals.report(session, where, keep, hub_namespace, claim, arrays=False)
    if form.is_document:
        output.show(form, {name: value for name, value in report.items() if name != "damages"})
        return
    facts, size = report["facts"], report["bytes"]
    training, uid, format_ = (facts.get(name, "?") for name in ("training", "uid", "format"))
    typer.echo(tables.plain(f"{training}  uid {uid}  format {format_}"))
    if rows := [row for event in report["happened"] for row in _rows(event)]:
        typer.echo(
            tables.table(("ENTRY", "ROUND", "WHAT", "CLUSTER", "REPLY", "EXAMPLES", "BYTES", "DETAIL"), rows)
        )
    if "diverged" in facts:
        typer.echo(tables.plain(facts["diverged"]))
    dropped = f", dropped: {facts['dropped']}" if "dropped" in facts else ""
    index, arrays = sentences.size(size["index"]), sentences.size(size["arrays"])
    typer.echo(tables.plain(f"{report['entries']} entries in {index}, arrays {arrays}{dropped}"))


@app.command("verify", connects=True)
def verify(
    where: Where = "",
    namespace: options.Namespace = "",
    keep: Keep = None,
    hub_namespace: options.InstalledIn = kube_api.HUB_NAMESPACE,
    claim: Claim = CLAIM,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Check that a training can resume from its journal.

    This verifies every entry and array. It changes nothing, and works while the training is running. Exit
    codes: 0 intact, 1 damaged, 2 not readable.

    Examples:
        # Check a journal on the hub
        hanse journal verify cardiology/hospitals
    """
    session = options.session()
    if namespace:
        where = session.training_name(where, namespace)
    report = journals.report(session, where, keep, hub_namespace, claim, arrays=True)
    if form.is_document:
        output.show(form, {name: value for name, value in report.items() if name != "happened"})
    else:
        for damage in report["damages"]:
            typer.echo(tables.plain(f"{damage['what'][:1].upper()}{damage['what'][1:]}. {damage['resume']}"))
        if not report["damages"]:
            arrays = (
                "the arrays were dropped"
                if "dropped" in report["facts"]
                else (f"{sentences.size(report['bytes']['arrays'])} of arrays")
            )
            typer.echo(f"{report['entries']} entries are as they were written, {arrays}")
    if report["damages"]:
        raise typer.Exit(output.FAILED)


def _rows(event: dict[str, Any]) -> list[tuple[str, ...]]:
    entry = str(event["entry"])
    match event["what"]:
        case "Batch":
            number = "" if event["round"] is None else str(event["round"])
            return [
                (entry, number, event["kind"], message["cluster"], _reply(message),
                 "" if message["examples"] is None else str(message["examples"]),
                 sentences.size(message["bytes"]) if message["bytes"] else "", message["detail"])
                for message in event["messages"]
            ]  # fmt: skip
        case "Nodes":
            return [(entry, "", "Nodes", ", ".join(event["clusters"]), "", "", "", "")]
        case "Restart":
            return [(entry, "", "Restart", "", "", "", "", f"at {event['at']}, after all entries above")]
        case "Snapshot":
            detail = f"stands for the rounds up to this one, {sentences.size(event['bytes'])}"
            return [(entry, str(event["round"]), "Snapshot", "", "", "", "", detail)]
        case other:
            detail = "" if event["known"] else "this version cannot read it"
            return [(entry, "", other, "", "", "", "", detail)]


def _reply(message: dict[str, Any]) -> str:
    if message["outcome"] == "Waiting":
        return "not yet"
    words = message["verdict"] or (
        "none" if message["outcome"] in ("Missing", "Error") else message["outcome"]
    )
    return f"{words}, late" if message["late"] else words
