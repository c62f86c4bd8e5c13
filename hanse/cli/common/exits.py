"""Ends a command with one sentence and an exit code if the library raises an error."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

import typer

from hanse.cli.common import output
from hanse.common.session import errors, suggestions
from hanse.common.session.session import NoKubeconfig

_ABOUT_RUNS = frozenset({"trainings", "models", "runs", "watch", "logs", "report", "serve", "journal"})
"""A user who types these commands without a cluster may mean a simulation."""


@contextlib.contextmanager
def after_errors(command: str, family: str) -> Iterator[None]:
    """family: the command or group directly below `hanse`."""
    try:
        with errors.explained(command):
            yield
    except (errors.Error, errors.Interrupted) as error:
        output.print_error(f"{error}{_alternative(error) if family in _ABOUT_RUNS else ''}")
        raise typer.Exit(_exit_code(error)) from None


def _exit_code(error: Exception) -> int:
    if isinstance(error, errors.Interrupted):
        return output.INTERRUPTED
    return output.FAILED if isinstance(error, errors.Failed) else output.CANNOT_START


def _alternative(error: Exception) -> str:
    """Return a hint for a user who has no cluster, but has run simulations."""
    if not isinstance(error, NoKubeconfig):
        return ""
    from hanse.results import earlier_runs  # only needed for this message

    listing = suggestions.command("models", "list")
    return f", or see the simulations on this machine with: {listing}" if earlier_runs.RUNS.is_dir() else ""
