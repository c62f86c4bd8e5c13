"""`hanse mcp`: lets an assistant look at the trainings of a hub, through the Model Context Protocol."""

from __future__ import annotations

from typing import Annotated

import typer

from hanse.cli.common import options
from hanse.session.errors import Refused


def serve(
    allow_changes: Annotated[
        bool,
        typer.Option(
            "--allow-changes",
            help="Also allow it to suspend and resume trainings. You are asked to confirm each change.",
        ),
    ] = False,
) -> None:
    """Give an AI assistant read access to the hub.

    The assistant starts this command, which speaks the Model Context Protocol on standard input and output.
    It can read trainings, rounds, clusters, datasets and models with the permissions of your kubeconfig.

    Examples:
        # Register the hub with an assistant
        claude mcp add hanse -- hanse mcp --context hub
    """
    session = options.session()
    try:
        from hanse import assistant
    except ModuleNotFoundError as error:
        if (error.name or "").partition(".")[0] not in ("mcp", "mcp_types"):
            raise
        raise Refused("the package mcp is missing; install it with `pip install 'hanse[mcp]'`") from error

    session.run(lambda hub: assistant.server(hub, changes=allow_changes).run_stdio_async())
