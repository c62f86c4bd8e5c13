"""`hanse checkpoints`: lists and deletes what unfinished simulations keep for `--resume`."""

from __future__ import annotations

import datetime as dt
from pathlib import Path
from typing import Annotated, Any

import typer

from federation.api import meta, sentences
from hanse.cli.common import groups, listings, output, times
from hanse.common.display import tables
from hanse.common.session.errors import Refused
from hanse.results import earlier_runs, outcomes, run_notes
from hanse.simulation.local import checkpoints

_ID_DIGITS = 8

app = groups.group(
    "checkpoints",
    "List and delete the checkpoints of unfinished simulations.",
    {"See which runs can be resumed": "hanse checkpoints list"},
)


@app.command("list")
def show(form: output.Form = output.Output.TEXT) -> None:
    """List your checkpoints on this machine.

    A checkpoint is kept until its run completes or you delete it.

    Examples:
        # List them with their directories
        hanse checkpoints list -o wide
    """
    get(None, form)


@app.command("get")
def get(
    names: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[ID|RUN...]", help="The checkpoints, by their ID or their run (default: all)."
        ),
    ] = None,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Show one or more checkpoints, or list all.

    Examples:
        # Show the checkpoint of a named run
        hanse checkpoints get baseline
    """
    chosen = map(_find, dict.fromkeys(names)) if names else checkpoints.listed()
    documents = sorted(map(_document, chosen), key=lambda document: document["savedAt"])
    rows = list(map(_row, documents))
    listings.show(
        form, documents, rows, "there is no checkpoint", wanted=names, name_field="id", wide=["DIRECTORY"]
    )


@app.command("delete")
def delete(
    names: Annotated[
        list[str] | None,
        typer.Argument(metavar="[ID|RUN]…", help="The checkpoints, by their ID or their run."),
    ] = None,
    orphaned: Annotated[
        bool, typer.Option("--orphaned", help="Delete the checkpoints whose results were removed or moved.")
    ] = False,
    yes: Annotated[bool, typer.Option("-y", "--yes", help="Delete without asking.")] = False,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Delete checkpoints, after confirmation.

    The results are kept, but the runs can no longer be resumed.

    Examples:
        # Clean up after deleting results
        hanse checkpoints delete --orphaned
    """
    if not names and not orphaned:
        raise Refused("specify a checkpoint from `hanse checkpoints list`, or add --orphaned")
    orphans = [checkpoint for checkpoint in checkpoints.listed() if orphaned and checkpoint.is_orphaned]
    by_uid = {str(checkpoint.uid): checkpoint for checkpoint in (*map(_find, names or ()), *orphans)}
    if by_uid:
        typer.echo(tables.of_rows([_row(_document(checkpoint)) for checkpoint in by_uid.values()]), err=True)
        output.confirm("Delete these checkpoints?", yes=yes)
    for checkpoint in by_uid.values():
        if outcomes.is_running(Path(checkpoint.results)):
            raise Refused(f"nothing was deleted, because {checkpoint.results} is running; wait for its end")
    for checkpoint in by_uid.values():
        checkpoint.remove()
    output.result(form, f"deleted {', '.join(by_uid) or 'nothing'}", {"deleted": list(by_uid)})


def _find(name: str) -> checkpoints.Checkpoint:
    if name and (of_run := checkpoints.of_run(Path(name))):
        return of_run
    matching = [checkpoint for checkpoint in checkpoints.listed() if name and name in _names(checkpoint)]
    if len(matching) != 1:
        problem = "names several checkpoints" if matching else "names no checkpoint"
        raise Refused(f"{name} {problem}; give an ID that `hanse checkpoints list` prints")
    return matching[0]


def _names(checkpoint: checkpoints.Checkpoint) -> set[str]:
    uid, run = str(checkpoint.uid), Path(checkpoint.results)
    return {uid, uid[:_ID_DIGITS], str(run), run.name, run_notes.read(run).name}


def _document(checkpoint: checkpoints.Checkpoint) -> dict[str, Any]:
    directory = checkpoint.directory
    return {
        "id": str(checkpoint.uid),
        "round": checkpoint.round,
        "bytes": sum(path.lstat().st_size for path in directory.rglob("*")),
        "savedAt": meta.timestamp(dt.datetime.fromtimestamp(directory.stat().st_mtime, dt.UTC)),
        "results": checkpoint.results,
        "orphaned": checkpoint.is_orphaned,
        "directory": str(directory),
    }


def _row(document: dict[str, Any]) -> tables.Row:
    return {
        "ID": document["id"][:_ID_DIGITS],
        "ROUND": document["round"],
        "SIZE": sentences.size(document["bytes"]),
        "AGE": times.age(document["savedAt"], dt.datetime.now(dt.UTC)),
        "RUN": earlier_runs.shown(document["results"])
        + (" (removed or moved)" if document["orphaned"] else ""),
        "DIRECTORY": earlier_runs.shown(document["directory"]),
    }
