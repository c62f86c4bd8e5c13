"""`hanse runs`: lists, compares and annotates runs."""

from __future__ import annotations

import dataclasses
import datetime as dt
from collections.abc import Sequence
from typing import Annotated

import typer

from coordinator.models.runs import Record
from federation.models import app_metrics
from hanse.cli.common import garbage, groups, listings, note_options, options, output, times
from hanse.cli.model import model_comparison
from hanse.common.display import tables
from hanse.results import rankings, records, run_finder, selection

_NARROW_SETTINGS = 5
_NARROW_METRICS = 4

app = groups.group(
    "runs", "List, compare, name and tag runs.", {"Rank your simulations": "hanse runs list --sort accuracy"}
)


@app.command("list", connects=True)
def show(
    where: Annotated[
        list[str] | None,
        typer.Option(
            metavar="CONDITION",
            help="Filter by a metric, a setting or another column, using =, !=, <, <=, >, >= or ~ "
            "(contains). Can be repeated.",
        ),
    ] = None,
    tags: Annotated[
        list[str] | None,
        typer.Option("--tag", help="List only runs with this tag. Can be repeated.", metavar="TAG"),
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
        str,
        typer.Option(
            "-n", "--namespace", metavar="NAMESPACE", help="List the trainings in this namespace of the hub."
        ),
    ] = "",
    form: output.Form = output.Output.TEXT,
) -> None:
    """List runs with their metrics and the settings that differ.

    This lists simulations, or the trainings on a hub if you pass -n, --context or --kubeconfig. To delete a
    simulation, remove its directory from hanse-runs/.

    Examples:
        # Rank the runs that have a low learning rate
        hanse runs list --where 'learning-rate<0.5' --sort auc
    """
    session = options.session()
    if namespace or session.names_cluster:
        from hanse.hub.storage import histories  # only here, because it takes long to import

        all_runs = session.run(histories.records_of, namespace)
        if_empty = f"there is no training; start one with: {session.command('apply', 'FILE')}"
    else:
        with garbage.paused():
            all_runs = records.of_simulations(session)
        if_empty = f"there is no run below {run_finder.RUNS}/; start one with: {session.command('simulate')}"
    matching = selection.select(all_runs, where=where or (), tags=tags or (), sort=sort, reverse=reverse)
    matching = rankings.sort_listed(session, matching, sort)
    if not reverse:
        selection.note_direction(session, all_runs, sort, "add --reverse")
    named = selection.named_columns(all_runs, where or (), sort)
    _print(matching, named, form, f"none of {len(all_runs)} runs matches" if all_runs else if_empty)


@app.command("get", connects=True)
def get(
    names: Annotated[
        list[str] | None,
        typer.Argument(metavar="[RUN...]", help=f"{options.SIMULATION_OR_TRAINING} (default: all)."),
    ] = None,
    namespace: options.Namespace = "",
    form: output.Form = output.Output.TEXT,
) -> None:
    """Show one or more runs, or list all.

    Examples:
        # Print a named run as JSON
        hanse runs get baseline -o json
    """
    if not names:
        show(namespace=namespace, form=form)
        return
    from hanse.hub import trainings  # only here, because it takes long to import

    session = options.session()
    sources = dict.fromkeys(
        run_finder.find(session, name, namespace, in_context=session.names_cluster) for name in names
    )
    chosen = [
        Record(session.run(trainings.get, source))
        if isinstance(source, str)
        else records.of_directory(source)
        for source in sources
    ]
    _print(chosen, (), form, "", names)


def _print(
    matching: Sequence[Record],
    named: Sequence[str],
    form: output.Output,
    if_empty: str,
    wanted: Sequence[str] = (),
) -> None:
    columns = [] if form.is_document else _columns(matching, named, is_wide=form is output.Output.WIDE)
    now = dt.datetime.now(dt.UTC)
    headings = {column: tables.plain(column.upper()) for column in columns}
    rows = [
        {heading: selection.labelled_cell(record, column) for column, heading in headings.items()}
        | {"AGE": times.age((record.training.created_at or ""), now)}
        for record in matching
    ]
    documents = [record.document() for record in matching] if form.is_document else []
    listings.show(form, documents, rows, if_empty, wanted=wanted, name_field="run")


def _columns(matching: Sequence[Record], named: Sequence[str], *, is_wide: bool) -> list[str]:
    settings = selection.setting_columns(matching, selection.differing_settings(matching))
    metrics = list(
        dict.fromkeys(
            name
            for record in reversed(matching)
            for name in (record.metrics if is_wide else record.main_metrics)
            if not app_metrics.is_auxiliary(name)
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
    help="""Compare the metrics and settings of runs side by side.

    Examples:
        # Compare two runs by their names
        hanse runs compare baseline faster
    """,
)(model_comparison.compare)


@app.command("edit")
def edit(
    run: Annotated[str, typer.Argument(metavar="RUN", help=f"{options.SIMULATION}.")],
    name: note_options.Name = None,
    note: note_options.Note = None,
    tags: note_options.Tags = None,
    untag: Annotated[
        list[str] | None, typer.Option(help="Remove a tag. Can be repeated.", metavar="TAG")
    ] = None,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Change the name, note or tags of a simulation.

    Examples:
        # Name and tag the latest simulation of hospitals
        hanse runs edit hospitals --name baseline --tag paper
    """
    session = options.session()
    notes = run_finder.with_notes_changed(
        session, run_finder.simulation(session, run), name, note, tags or (), untag or ()
    )
    text = f"name  {notes.name or '-'}\ntags  {', '.join(notes.tags) or '-'}\nnote  {notes.note or '-'}"
    output.result(form, text, dataclasses.asdict(notes))
