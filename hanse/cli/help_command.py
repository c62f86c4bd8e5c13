"""`hanse help`: another way to ask for `--help`, as in kubectl and gh."""

from __future__ import annotations

from typing import Annotated

import click
import typer


def show(
    words: Annotated[
        list[str] | None, typer.Argument(metavar="[COMMAND...]", help="The command (default: list all).")
    ] = None,
) -> None:
    """Show the help of a command.

    Examples:
        # Show how to list trainings
        hanse help trainings list
    """
    context = click.get_current_context().find_root()
    for word in words or ():
        group = context.command
        command = group.get_command(context, word) if isinstance(group, click.Group) else None
        if command is None:
            raise click.UsageError(f"`{context.command_path}` has no command {word!r}", context)
        context = click.Context(command, parent=context, info_name=command.name)
    typer.echo(context.get_help())
