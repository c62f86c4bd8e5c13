"""The options that name and describe a run."""

from __future__ import annotations

from typing import Annotated

import typer

from hanse.results import run_notes

Name = Annotated[
    str | None,
    typer.Option(
        "--name",
        help=f"A name of up to {run_notes.MAX_NAME_CHARACTERS} characters, by which commands find the run.",
    ),
]
Note = Annotated[
    str | None, typer.Option("--note", help=f"A note of up to {run_notes.MAX_NOTE_CHARACTERS:,} characters.")
]
Tags = Annotated[
    list[str] | None,
    typer.Option("--tag", help=f"Add this tag to the run; up to {run_notes.MAX_TAGS} times."),
]
