"""`hanse logs`: shows the logs of a simulation, or of a training on a cluster."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from hanse.cli.common import options, output
from hanse.common.display import log_lines
from hanse.common.session.errors import Refused
from hanse.edge import machines
from hanse.edge.machine import client_logs
from hanse.hub import cluster_logs
from hanse.installation import edge_manifests
from hanse.results import run_finder, run_logs


def show(
    run: Annotated[
        str | None,
        typer.Argument(
            metavar="RUN|NAMESPACE/NAME",
            help=f"{options.SIMULATION_OR_TRAINING} (default: the latest simulation).",
        ),
    ] = None,
    namespace: options.Namespace = "",
    name: Annotated[
        str,
        typer.Option(
            "--from",
            help="Show only one process. Simulations have aggregator, coordinator, EDGE, EDGE.gate and "
            "EDGE.client, and clusters have aggregator, client and EDGE.client.",
            metavar="PROCESS",
        ),
    ] = "",
    tail: Annotated[
        int,
        typer.Option(
            help="Show only the last N lines of each log, or all with -1 (default: all). Unlike in kubectl, "
            "0 also shows all lines.",
            min=-1,
        ),
    ] = 0,
    follow: Annotated[
        bool,
        typer.Option("-f", "--follow", help="Stream new lines until the training ends (only on a cluster)."),
    ] = False,
    previous: Annotated[
        bool, typer.Option("-p", "--previous", help="Show the log of the previous attempt (only on the hub).")
    ] = False,
    edge_namespace: Annotated[
        str,
        typer.Option(
            "--edge-namespace", metavar="NAMESPACE", help="The agent's namespace, when run at an edge."
        ),
    ] = edge_manifests.NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Show the logs of a simulation or a training.

    On the hub, this shows the aggregator's log, including the output of ClientApps whose owners allow it to
    leave. A client's full log stays at its edge, where the owner can read it with the same command for a week
    after the client exits.

    Examples:
        # Follow a training on the hub
        hanse logs cardiology/hospitals -f
        # Show the end of one client's log in the latest simulation
        hanse logs --from zurich.client --tail 20
    """
    session, tail = options.session(), max(tail, 0)

    def on_line(process: str, line: str) -> None:
        if form.is_document:
            output.entry(form, {"process": process, "line": line})
        else:
            typer.echo(f"{process:>18} | {log_lines.readable(line)}")

    if run is None:
        source: Path | str = run_finder.latest(session)
    elif name == cluster_logs.CLIENT and run_finder.is_training(run):
        # The logs of clients outlive their training.
        source = session.training_name(run, namespace)
    else:
        source = run_finder.find(session, run, namespace, in_context=session.has_cluster())
    machine = machines.find(session) if isinstance(source, str) else None
    if (
        isinstance(source, str)
        and machine is not None
        and (not session.has_cluster() or client_logs.locate(machine, source))
    ):
        if follow or previous:
            raise Refused("--follow and --previous are for a cluster; omit them on a standalone edge")
        client_logs.read(machine, source, tail, on_line)
    elif isinstance(source, str):
        session.run(
            cluster_logs.read,
            source,
            tail=tail,
            follow=follow,
            on_line=on_line,
            process=name,
            edge_namespace=edge_namespace,
            previous=previous,
        )
    elif previous:
        raise Refused("--previous is for a training on a hub; `hanse models list` shows earlier simulations")
    else:
        run_logs.read(source, name, tail, on_line)
