"""`hanse logs`: shows the logs of a simulation, or of a training on a cluster."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from hanse.cli.common import options, output
from hanse.display import log_lines
from hanse.edge.membership import edge_manifests
from hanse.hub import cluster_logs
from hanse.results import run_finder, run_logs
from hanse.session.errors import Refused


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
            help="Show only this process: aggregator, coordinator, EDGE, EDGE.gate or EDGE.client; on a "
            "cluster: aggregator, client or EDGE.client.",
        ),
    ] = "",
    tail: Annotated[
        int, typer.Option(help="Show only this many lines from the end of each log (default: all).", min=0)
    ] = 0,
    follow: Annotated[
        bool, typer.Option("-f", "--follow", help="On a cluster: show new lines until the training ends.")
    ] = False,
    previous: Annotated[
        bool, typer.Option("-p", "--previous", help="On the hub: show the log of the previous attempt.")
    ] = False,
    edge_namespace: Annotated[
        str, typer.Option("--edge-namespace", metavar="NAMESPACE", help="At an edge: where its agent is.")
    ] = edge_manifests.NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Show the logs of a simulation, or of a training on a cluster.

    On the hub, it shows the aggregator's log, with what the ClientApps print where their owners let it
    leave. The whole log of a client stays at its edge, where its owner reads it with the same command until
    a week after its end.

    Examples: `hanse logs --from zurich.client --tail 20`, `hanse logs cardiology/hospitals -f`
    """
    session = options.session()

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
    if isinstance(source, str):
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
