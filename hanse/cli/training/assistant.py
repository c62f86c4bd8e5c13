"""`hanse mcp`: lets an assistant look at the trainings of a hub, through the Model Context Protocol."""

from __future__ import annotations

import signal
from typing import Annotated

import typer

from hanse.cli.common import options
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session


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
        if (error.name or "").partition(".")[0] != "mcp":
            raise
        raise Refused(
            "the mcp package is missing, which Hanse's images and standalone edges omit; run this command "
            "where Hanse was installed with `pip install 'hanse[mcp]'`"
        ) from error

    async def serve_hub(hub: Session) -> None:
        # A cancellation would wait for the thread that reads standard input, which may stay open forever.
        # The command holds nothing that needs a clean-up, so a signal ends it directly.
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            if signal.getsignal(number) is not signal.SIG_IGN:
                signal.signal(number, signal.SIG_DFL)
        await assistant.server(hub, changes=allow_changes).run_stdio_async()

    session.run(serve_hub)
