"""What `list` and `get` share: `-o name`, and choosing objects by name as `kubectl get` does."""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from enum import StrEnum
from typing import Annotated, Any, TypeVar

import typer

from hanse.cli.common import output
from hanse.common.display import tables
from hanse.common.session.errors import Refused

_T = TypeVar("_T")


class Output(StrEnum):
    """The formats of a list of a cluster's objects."""

    TEXT = "text"
    WIDE = "wide"
    NAME = "name"
    JSON = "json"
    YAML = "yaml"


Form = Annotated[
    Output,
    typer.Option(
        "-o",
        "--output",
        metavar="FORMAT",
        help="The output format: text, wide (more columns), name (as other commands accept it), json or "
        "yaml.",
    ),
]


def choose(
    items: Sequence[_T],
    wanted: Sequence[str] | None,
    names_of: Callable[[_T], Collection[str]],
    *,
    kind: str,
    list_command: str,
) -> list[_T]:
    """Return the items with the wanted names, or all. Raises: Refused if a name matches nothing."""
    for name in wanted or ():
        if not any(name in names_of(item) for item in items):
            raise Refused(f"there is no {kind} {name!r}; `{list_command}` shows all")
    return [item for item in items if not wanted or any(name in names_of(item) for name in wanted)]


def refuse_names_with_selector(names: Sequence[str] | None, labels: str) -> None:
    if names and labels:
        raise Refused("names and --selector exclude each other; pass only one of them")


def show(
    form: Output | output.Output,
    documents: Sequence[Any],
    rows: Sequence[tables.Row],
    if_empty: str,
    *,
    wanted: Sequence[str] | None,
    name_field: str,
    wide: Sequence[str] = (),
) -> None:
    """Print a list. As with kubectl, JSON and YAML have the object itself if one name was given."""
    if form is Output.NAME:
        for document in documents:
            typer.echo(tables.plain(document[name_field]))
        return
    is_single = len(wanted or ()) == len(documents) == 1
    output.listing(output.Output(form.value), documents[0] if is_single else documents, rows, if_empty, wide)
