"""The output of commands: one sentence for an error, an exit code, and results as text, JSON or YAML."""

from __future__ import annotations

import contextlib
import contextvars
import json
import sys
from collections.abc import Iterator, Mapping, Sequence
from enum import StrEnum
from typing import Annotated, Any

import typer
from rich.console import Console

from federation.api.user_errors import Refused
from hanse.common.display import json_text, tables
from hanse.common.session import suggestions

CANNOT_START = 2
FAILED = 1
INTERRUPTED = 130

EXIT_CODES = {
    0: "The command worked. `watch`, `apply` and `simulate`: the training completed.",
    FAILED: (
        "The command ran and failed. `watch` and `apply`: the training failed, was stopped or deleted, or "
        "did not end within `--timeout`."
    ),
    CANNOT_START: "Nothing was done. The message says what to fix.",
    INTERRUPTED: "The command was interrupted by Ctrl-C or SIGTERM.",
}
"""What the exit codes of all commands mean."""

QUIET, VERBOSE = "hanse.quiet", "hanse.verbose"
"""What `-q` and `-v` set in the meta of a command's context."""
KUBECONFIG, CONTEXT = "hanse.kubeconfig", "hanse.context"
"""What `--kubeconfig` and `--context` set there."""

_OPTIONS: contextvars.ContextVar[Mapping[str, Any]] = contextvars.ContextVar("options")
"""Tasks and `asyncio.to_thread` inherit this. Only the command's own thread has click's context."""


class Output(StrEnum):
    """The formats of a command's result."""

    TEXT = "text"
    WIDE = "wide"
    JSON = "json"
    YAML = "yaml"

    @property
    def is_document(self) -> bool:
        """Whether a program reads it: standard output then has the result and nothing else."""
        return self in (Output.JSON, Output.YAML)


Form = Annotated[
    Output,
    typer.Option(
        "-o", "--output", metavar="FORMAT", help="The output format: text, wide (more columns), json or yaml."
    ),
]


def show(form: Output, document: Any) -> None:
    """Print a result for programs."""
    text = json_text.indented(document)
    typer.echo(_yaml(json.loads(text)) if form is Output.YAML else text, nl=form is not Output.YAML)


def result(form: Output, text: str, document: dict[str, Any]) -> None:
    """Print a command's result: as text, as one JSON object on one line, or as YAML."""
    if form is Output.YAML:
        show(form, document)
    else:
        typer.echo(json.dumps(document) if form is Output.JSON else text)


def listing(
    form: Output, documents: Any, rows: Sequence[tables.Row], if_empty: str, wide: Sequence[str] = ()
) -> None:
    """Print documents, a table, or a note if there is no row. wide: the columns that only `-o wide` has."""
    if form.is_document:
        show(form, documents)
    elif rows:
        typer.echo(tables.of_rows(rows, hidden=() if form is Output.WIDE else wide))
    else:
        note(if_empty)


def entry(form: Output, document: dict[str, Any]) -> None:
    """Print one entry of a list whose length is not known yet: a line of JSON, or an entry of a YAML list."""
    typer.echo(_yaml([document]) if form is Output.YAML else json.dumps(document), nl=form is not Output.YAML)


def _yaml(document: Any) -> str:
    import yaml

    text: str = yaml.safe_dump(document, sort_keys=False, allow_unicode=True)
    return text


def note(text: str) -> None:
    """Print a hint to standard error, unless `-q` was given."""
    if not is_set(QUIET):
        print_note(text)


def print_note(text: str) -> None:
    typer.echo(f"hanse: {suggestions.pasteable(text)}", err=True)


@contextlib.contextmanager
def with_options(options: Mapping[str, Any]) -> Iterator[None]:
    """Set the common options, such as QUIET, for a block and for the tasks and threads that it starts."""
    token = _OPTIONS.set(options)
    try:
        yield
    finally:
        _OPTIONS.reset(token)


def option(name: str) -> Any:
    """Return the value of a common option, such as CONTEXT; None if it was not given."""
    return _OPTIONS.get({}).get(name)


def is_set(name: str) -> bool:
    """Whether `-q` (QUIET) or `-v` (VERBOSE) was given."""
    return bool(option(name))


def confirm(question: str, *, yes: bool, verb: str = "delete") -> None:
    """Ask for confirmation, and end the command unless the answer is yes.

    yes: whether --yes was given, for scripts. Without a terminal the command ends.
    verb: what is done then. It ends with e.
    """
    if yes:
        return
    if not sys.stdin.isatty():
        raise Refused(
            f"nothing was {verb}d, because there is no terminal to ask at; add --yes to {verb} all this"
        )
    if not typer.confirm(question, err=True):
        raise Refused(f"nothing was {verb}d")


def print_error(message: str) -> None:
    """Print one sentence to standard error, without terminal control characters."""
    Console(stderr=True, soft_wrap=True).print(
        f"hanse: {suggestions.sentence(message)}", style="red", highlight=False, markup=False
    )
