"""`hanse runs`: lists, compares and annotates runs."""

from __future__ import annotations

import dataclasses
import datetime as dt
from collections.abc import Sequence
from typing import Annotated

import typer

from federation.models.runs import Record
from hanse.cli.common import groups, note_options, options, output, times
from hanse.cli.model import models
from hanse.display import noise_intervals, tables
from hanse.hub import histories
from hanse.results import rankings, records, run_finder, selection

_NARROW_SETTINGS = 5
_NARROW_METRICS = 4

app = groups.group("runs", "List, compare, name and tag runs.", "hanse runs list --sort accuracy")


@app.command("list", connects=True)
def show(
    where: Annotated[
        list[str] | None,
        typer.Option(
            metavar="CONDITION",
            help="Compare a metric, a setting or another column with =, !=, <, <=, >, >= or ~ (contains); "
            "can be repeated.",
        ),
    ] = None,
    tags: Annotated[
        list[str] | None, typer.Option("--tag", help="Only runs with this tag; can be repeated.")
    ] = None,
    sort: Annotated[
        str,
        typer.Option(
            metavar="COLUMN",
            help="Sort by a metric, best first, or by another column, smallest first (default: by age).",
        ),
    ] = "",
    reverse: Annotated[bool, typer.Option("--reverse", help="Reverse the order.")] = False,
    namespace: Annotated[
        str, typer.Option("-n", "--namespace", metavar="NAMESPACE", help="List this namespace of the hub.")
    ] = "",
    form: output.Form = output.Output.TEXT,
) -> None:
    """List simulations, or a hub's trainings, with their metrics and the settings that differ.

    Example: `hanse runs list --where 'learning-rate<0.5' --sort auc`
    """
    session = options.session()
    if namespace or session.names_cluster:
        all_runs = session.run(histories.records_of, namespace)
        if_empty = f"there is no training; start one with: {session.command('apply', 'FILE')}"
    else:
        all_runs = records.of_simulations(session)
        if_empty = f"there is no run below {run_finder.RUNS}/; start one with: {session.command('simulate')}"
    matching = selection.select(all_runs, where=where or (), tags=tags or (), sort=sort, reverse=reverse)
    matching = rankings.sort_listed(session, matching, sort)
    if not reverse:
        selection.note_direction(session, all_runs, sort, "add --reverse")
    named = selection.named_columns(all_runs, where or (), sort)
    columns = [] if form.is_document else _columns(matching, named, is_wide=form is output.Output.WIDE)
    now = dt.datetime.now(dt.UTC)
    rows = [
        {
            tables.plain(column.upper()): selection.cell(record, column)
            + noise_intervals.label_metric(record, column)
            for column in columns
        }
        | {"AGE": times.age((record.training.created_at or ""), now)}
        for record in matching
    ]
    documents = [record.document() for record in matching]
    output.listing(form, documents, rows, f"none of {len(all_runs)} runs matches" if all_runs else if_empty)


def _columns(matching: Sequence[Record], named: Sequence[str], *, is_wide: bool) -> list[str]:
    settings = selection.setting_columns(matching, selection.differing_settings(matching))
    metrics = list(
        dict.fromkeys(
            name
            for record in reversed(matching)
            for name in (record.metrics if is_wide else record.main_metrics)
        )
    )
    if not is_wide:
        if len(settings) > _NARROW_SETTINGS:
            output.note(f"{len(settings)} settings differ; -o wide shows all")
        settings, metrics = settings[:_NARROW_SETTINGS], metrics[:_NARROW_METRICS]
    columns = ["run", "name", "state", *settings, *metrics, *named, "tags"]
    columns += ["training", "rounds", "note"] if is_wide else []
    return [column for column in columns if any(selection.cell(record, column) for record in matching)]


app.command(
    "compare",
    connects=True,
    help="Show all metrics of runs side by side, and the settings that differ.\n\n"
    "Example: `hanse runs compare baseline faster`",
)(models.compare)


@app.command("edit")
def edit(
    run: Annotated[str, typer.Argument(metavar="RUN", help=f"{options.SIMULATION}.")],
    name: note_options.Name = None,
    note: note_options.Note = None,
    tags: note_options.Tags = None,
    untag: Annotated[list[str] | None, typer.Option(help="Remove this tag; can be repeated.")] = None,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Change the name, the note or the tags of a simulation, and show them.

    Example: `hanse runs edit hospitals --name baseline --tag paper`
    """
    session = options.session()
    notes = run_finder.with_notes_changed(
        session, run_finder.simulation(session, run), name, note, tags or (), untag or ()
    )
    text = f"name  {notes.name or '-'}\ntags  {', '.join(notes.tags) or '-'}\nnote  {notes.note or '-'}"
    output.result(form, text, dataclasses.asdict(notes))
