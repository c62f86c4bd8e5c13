"""`hanse completion`: the script with which a shell completes commands, as for kubectl."""

from __future__ import annotations

import enum
from typing import Annotated

import click
import typer
from click import shell_completion

from hanse.cli.common import output


class Shell(enum.StrEnum):
    """The shells for which typer has a script."""

    BASH = "bash"
    ZSH = "zsh"
    FISH = "fish"


def completion(
    shell: Annotated[Shell, typer.Argument(metavar="SHELL", help="The shell: bash, zsh or fish.")],
    form: output.Form = output.Output.TEXT,
) -> None:
    """Print the shell completion script.

    To install it permanently, run `hanse --install-completion`.

    Examples:
        # Enable completion in this shell
        source <(hanse completion bash)
    """
    completion_class = shell_completion.get_completion_class(shell.value)
    assert completion_class is not None  # typer has registered its own
    command = click.get_current_context().find_root().command
    script = completion_class(command, {}, "hanse", "_HANSE_COMPLETE").source()
    output.result(form, script, {"shell": shell.value, "script": script})
