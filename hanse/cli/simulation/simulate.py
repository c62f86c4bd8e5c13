"""`hanse simulate`: runs a whole federation on this machine, with the same manifests as real clusters."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import enum
import signal
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Annotated

import typer
from rich.console import Console

from hanse.cli.common import help_pages, note_options, options, output, times
from hanse.cli.simulation import lab
from hanse.display import view
from hanse.results import outcomes, run_notes
from hanse.session import suggestions
from hanse.session.errors import Refused
from hanse.simulation import examples, local_run, resuming, summary, sweep_settings
from hanse.simulation.local import checkpoints, debugger, engine, fork_servers, pools


class Where(enum.StrEnum):
    """Where a simulation runs."""

    PROCESS = "process"
    BARE = "bare"
    KIND = "kind"


@help_pages.grouped(
    {
        "Training": "--edges --set --timeout --resume --logs --ui",
        "Experiments": "--sweep --parallel --name --note --tag --track",
        "Privacy": "--private --masks --as-owner",
        "Local processes": "--pool --clients-per-gpu --drill --offline --keep --port --metrics-port",
        "Local clusters": "--on --kubernetes --node-image --keep-lab",
    }
)
def simulate(
    place: Annotated[
        Path | None,
        typer.Argument(
            metavar="[DIR]",
            help="The project's directory (default: the current one if it has a training.yaml, otherwise the "
            "example).",
        ),
    ] = None,
    edges: Annotated[
        int | None,
        typer.Option(
            help="The number of edges. Hanse uses the first N of DIR, and copies them if there are too few "
            "(default: all).",
            min=1,
        ),
    ] = None,
    pool: Annotated[
        bool | None,
        typer.Option(
            "--pool/--no-pool",
            help="Run the edges in one process per core to save memory, which makes them share the state of "
            f"libraries (default: with more than {pools.MOST_UNPOOLED} edges).",
            show_default=False,
        ),
    ] = None,
    clients_per_gpu: Annotated[
        int | None,
        typer.Option(
            help="Allow at most N clients on a GPU at a time, across all runs of a sweep, while the others "
            "wait (default: no limit).",
            min=1,
        ),
    ] = None,
    settings: options.Settings = None,
    sweep: Annotated[
        list[str] | None,
        typer.Option(
            metavar="NAME=A,B",
            help="Run once for each value of an app setting, a spec.PATH field, or partition.alpha, .edges "
            f"or .seed. Repeat it for a grid of up to {sweep_settings.MAX_RUNS:,} runs.",
        ),
    ] = None,
    parallel: Annotated[
        int | None,
        typer.Option(
            help=f"How many runs of a sweep execute at a time, up to {sweep_settings.MAX_PARALLEL} (default: "
            "depends on the cores).",
            min=1,
            max=sweep_settings.MAX_PARALLEL,
        ),
    ] = None,
    name: note_options.Name = None,
    note: note_options.Note = None,
    tags: note_options.Tags = None,
    keep: Annotated[
        Path | None,
        typer.Option(
            metavar="DIR",
            help="Keep all of the processes' files in this directory, including private keys.",
        ),
    ] = None,
    timeout: Annotated[
        float | None,
        times.option(
            "Store the last model and stop after this time, such as 90s or 2h (default: once nothing has "
            "happened for a round's deadline plus 5m)."
        ),
    ] = None,
    resume: Annotated[
        bool,
        typer.Option(
            "--resume",
            help="Continue the latest interrupted or timed-out run with its original options, or the one "
            "that DIR (a run or a project) selects. With --sweep, repeat only the runs that did not "
            "complete.",
        ),
    ] = False,
    drills: Annotated[
        list[str] | None,
        typer.Option(
            "--drill",
            metavar="EDGE@ROUND",
            help="Kill an edge, EDGE.gate or `aggregator` when the round begins. Can be repeated.",
        ),
    ] = None,
    logs: options.Logs = False,
    port: Annotated[
        int,
        typer.Option(
            help="The coordinator's port (default: any free port).",
            metavar="PORT",
            min=0,
            max=65535,
            show_default=False,
        ),
    ] = 0,
    track: options.TrackerUrl = None,
    metrics_port: Annotated[
        int | None,
        typer.Option(
            "--metrics-port",
            metavar="PORT",
            help="Serve Prometheus metrics at 127.0.0.1:PORT/metrics during the training.",
            min=1,
            max=65535,
        ),
    ] = None,
    offline: Annotated[
        bool,
        typer.Option(
            "--offline",
            help="Block downloads by the app's libraries, as a cluster does.",
        ),
    ] = False,
    private: Annotated[
        bool,
        typer.Option(
            "--private",
            help="Train with differential privacy, and compare with a run without it. Datasets without "
            "spec.privacy use DIR/edges/privacy.yaml, or epsilon 3 per row.",
        ),
    ] = False,
    masks: Annotated[
        bool,
        typer.Option(
            "--masks",
            help="Require secure aggregation among all edges, so that the hub sees only their sums.",
        ),
    ] = False,
    on: Annotated[
        Where,
        typer.Option(
            "--on",
            help="Where to run: process (without Kubernetes), or on local clusters with bare or kind.",
            metavar="WHERE",
        ),
    ] = Where.PROCESS,
    kubernetes: Annotated[
        str, typer.Option(metavar="MINOR", help="The minor version of Kubernetes, such as 1.34.")
    ] = "",
    node_image: lab.NodeImage = "",
    keep_lab: Annotated[
        bool,
        typer.Option(
            "--keep-lab", help="Keep the clusters for the next run, and print how to reach and remove them."
        ),
    ] = False,
    page: Annotated[
        bool,
        typer.Option(
            "--ui",
            help="Show the run in the web UI. In a terminal, the command then keeps running until Ctrl-C.",
        ),
    ] = False,
    owned_edge: Annotated[
        str,
        typer.Option(
            "--as-owner",
            metavar="EDGE",
            help="Act as this edge's owner: open its web UI, and make the training wait for your approval.",
        ),
    ] = "",
    form: output.Form = output.Output.TEXT,
) -> None:
    """Run a whole federation on this machine.

    Without DIR, this trains the bundled example, in which four hospitals learn to predict heart disease. In a
    terminal, you can debug your app by calling `breakpoint()` in it. With -v, the summary of a table's model
    has all details, and a pipe or a log file gets each step of each edge.

    Examples:
        # Train the example
        hanse simulate
        # Train your own project for five rounds
        hanse simulate my-project --set num-server-rounds=5
        # Try two learning rates
        hanse simulate my-project --sweep learning-rate=0.1,0.5
        # Kill an edge in round 3 to see the training recover
        hanse simulate simulations/hospitals --drill zurich@3
        # Run on real clusters, and keep them afterwards
        hanse simulate simulations/hospitals --on kind --keep-lab
    """
    session = options.session()
    request = checkpoints.Request(
        directory="" if resume and not sweep else str(examples.federation(session, place)),
        settings=tuple(settings or ()),
        edges=edges,
        keep=keep is not None,
        offline=offline,
        private=private,
        masks=masks,
        pool=pool,
        clients_per_gpu=clients_per_gpu,
        track=track,
        owned_edge=owned_edge,
    )
    notes = run_notes.checked(name or "", note or "", tags or ())
    on_clusters = on is not Where.PROCESS
    if on_clusters and resume:
        raise Refused("--resume is for --on process; a run on clusters leaves only its last model")
    if on_clusters and (drills or port or metrics_port):
        raise Refused(
            "--drill, --port and --metrics-port are for --on process; `hanse lab cut EDGE` cuts a "
            "cluster's link"
        )
    if on_clusters and (pool or clients_per_gpu):
        option = "--pool" if pool else "--clients-per-gpu"
        raise Refused(f"{option} is for --on process; on clusters each client is a pod")
    if not on_clusters and (kubernetes or keep_lab):
        raise Refused("--kubernetes and --keep-lab are for --on bare and --on kind")
    if sweep and (on_clusters or keep or drills or port or metrics_port or page):
        raise Refused(
            "--on, --keep, --drill, --port, --metrics-port and --ui are for one run, not for "
            "--sweep; `hanse ui` shows a sweep while it runs"
        )
    if owned_edge and (on_clusters or sweep):
        raise Refused(
            "--as-owner is for one run with --on process; on a cluster, use `hanse ui --kubeconfig`"
        )
    if logs and sweep:
        raise Refused("--logs is for one run; after a sweep, `hanse logs RUN` shows the lines of each")
    if parallel and not sweep:
        raise Refused("--parallel is for the runs of --sweep")
    console, is_quiet = Console(stderr=form.is_document), output.is_set(output.QUIET)
    is_verbose = output.is_set(output.VERBOSE)
    with _interruptible(), contextlib.ExitStack() as cleanup:
        cleanup.callback(fork_servers.close)  # a command has no next run
        if sweep:
            from hanse.cli.experiment import sweep_summary  # a single run does not wait for these imports
            from hanse.simulation import sweeps

            experiment = sweeps.Sweep(session, request, sweep_settings.parse(sweep), notes, timeout)
            experiment.run(parallel, view.Silent() if is_quiet else view.Lines(console), resume=resume)
            sweep_summary.show(session, experiment, form)
            return
        resumed = None
        if resume:
            keep, resumed = resuming.find(keep or place)
            request = resuming.repeated(keep, resumed, request)
        simulation = local_run.planned(
            session, request, notes, keep=keep, timeout=timeout, resumed=resumed, on_clusters=on_clusters
        )
        simulation.options = dataclasses.replace(
            simulation.options,
            drills=tuple(map(engine.Drill.parse, drills or ())),
            port=port,
            metrics_port=metrics_port,
            shows_logs=logs,
            shows_routine_logs=is_verbose,
            has_terminal=debugger.has_terminal(),
        )
        with local_run.environment_of(request), simulation.prepared():
            if keep_lab:
                cleanup.callback(_describe_kept_lab, console, simulation.plan.edges[0].name)
            if page := page or bool(request.owned_edge):
                from hanse.cli.training import ui  # only the page needs a web server

                cleanup.enter_context(ui.beside(simulation.directory, request.owned_edge))
            display = view.Silent() if is_quiet else view.for_console(console, is_verbose=is_verbose)
            outcome = session.complete(
                local_run.train_on_clusters(simulation, on.value, kubernetes, node_image, keep_lab, display)
                if on_clusters
                else simulation.train(display)
            )
            _sum_up(simulation, request, outcome, console, form)
        if outcome.state == outcomes.INTERRUPTED:
            raise typer.Exit(output.INTERRUPTED)
        if page and sys.stdout.isatty():
            _until_interrupted()
    if not outcome.succeeded:
        raise typer.Exit(output.FAILED)


@contextlib.contextmanager
def _interruptible() -> Iterator[None]:
    """End with one sentence at Ctrl-C or SIGTERM. While an event loop runs, that handles the signals."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        yield
    except (KeyboardInterrupt, asyncio.CancelledError):
        raise local_run.interruption() from None


def _sum_up(
    simulation: local_run.LocalRun,
    request: checkpoints.Request,
    outcome: outcomes.Outcome,
    console: Console,
    form: output.Output,
) -> None:
    continuation = simulation.record(outcome)
    simulation.session.complete(simulation.fit_personal_state(outcome))
    if continuation and (form.is_document or not sys.stdout.isatty()):
        # Ctrl-C also ends the reader of a pipe, and then the summary is lost.
        output.note(f"the training is unfinished; to continue: {continuation}")
    if request.track:
        from hanse.simulation import tracking  # importing aiohttp takes a fifth of a second
    if form.is_document:
        if request.track:
            outcome.tracking = tracking.finish(simulation.session, simulation.directory, request.track)
        output.show(form, dataclasses.asdict(outcome))  # a program need not wait for a picture
        return
    if continuation:  # the note above goes into log files, so only this one is shortened
        continuation = resuming.next_command(suggestions.shorten(simulation.directory), request)
    summary.show(
        console,
        outcome,
        request,
        drilled=bool(simulation.options.drills),
        continuation=continuation,
        is_verbose=output.is_set(output.VERBOSE),
    )
    if request.track:
        typer.echo(
            tracking.sentence(tracking.finish(simulation.session, simulation.directory, request.track))
        )
    summary.draw(console, outcome, simulation.directory)  # last, because it takes a second


def _describe_kept_lab(console: Console, edge: str) -> None:
    """Print the commands that reach and remove the clusters, if the run got far enough to create them."""
    from hanse.lab import state
    from hanse.simulation.clusters import engine as cluster_engine

    name = cluster_engine.LAB
    if state.State(name).read() is None:
        return
    hub, at_edge = (suggestions.command("lab", "kubeconfig", word, "--name", name) for word in ("hub", edge))
    lines = (
        "",
        "The clusters are still running.",
        f'hub          kubectl --kubeconfig "$({hub})" get federatedtrainings -A',
        f'edge         kubectl --kubeconfig "$({at_edge})" get edgedatasets,edgepolicies -A',
        f"remove       {suggestions.command('lab', 'down', '--name', name)}",
    )
    with contextlib.suppress(*view.OUTPUT_LOST):
        console.print("\n".join(lines), highlight=False, markup=False, soft_wrap=True)


def _until_interrupted() -> None:
    """Wait for Ctrl-C or SIGTERM."""
    output.note("the web UI runs until you press Ctrl-C")
    with contextlib.suppress(KeyboardInterrupt):
        signal.pause()
