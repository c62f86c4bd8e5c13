"""The options that name and describe a run."""

from __future__ import annotations

from typing import Annotated

import typer

from hanse.results import run_notes

Name = Annotated[
    str | None,
    typer.Option(
        "--name",
        help=f"A name by which other commands can find the run, of up to {run_notes.MAX_NAME_CHARACTERS} "
        "characters.",
        metavar="NAME",
    ),
]
Note = Annotated[
    str | None, typer.Option("--note", help=f"A note of up to {run_notes.MAX_NOTE_CHARACTERS:,} characters.")
]
Tags = Annotated[
    list[str] | None,
    typer.Option(
        "--tag",
        help=f"Add a tag to the run. Can be repeated up to {run_notes.MAX_TAGS} times.",
        metavar="TAG",
    ),
]
