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

from hanse.cli.common import note_options, options, output, times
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


def simulate(
    place: Annotated[
        Path | None,
        typer.Argument(
            metavar="[DIR]",
            help="The directory with the manifests of a federation (default: this one if it has a "
            "training.yaml, else the example that Hanse contains).",
        ),
    ] = None,
    edges: Annotated[
        int | None,
        typer.Option(
            help="The number of edges: the first ones of DIR, then copies of them (default: as in DIR).",
            min=1,
        ),
    ] = None,
    pool: Annotated[
        bool | None,
        typer.Option(
            "--pool/--no-pool",
            help="Let the edges take turns in one process for each core. They share what an app changes "
            "inside libraries, and wait for an app that sleeps. Edges of drills and with private data keep "
            f"their own processes (default: with more than {pools.MOST_UNPOOLED} edges).",
            show_default=False,
        ),
    ] = None,
    clients_per_gpu: Annotated[
        int | None,
        typer.Option(
            help="The most clients on one GPU at a time, in all runs of a sweep together. Further clients "
            "take turns in a pool (default: no limit).",
            min=1,
        ),
    ] = None,
    settings: options.Settings = None,
    sweep: Annotated[
        list[str] | None,
        typer.Option(
            metavar="NAME=A,B",
            help="Run once with each value of a setting of the app, of a field spec.PATH, or of "
            "partition.alpha, partition.edges or partition.seed. Repeat it for "
            f"all combinations, up to {sweep_settings.MAX_RUNS:,}.",
        ),
    ] = None,
    parallel: Annotated[
        int | None,
        typer.Option(
            help="With --sweep: the runs at a time, each with its own memory (default: by the cores).",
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
            help="Keep all files of the processes in this directory, private keys included.",
        ),
    ] = None,
    timeout: Annotated[
        float | None,
        times.option(
            "Store the last model and stop after this time, such as 90s or 2h (default: when nothing "
            "has happened for 5m longer than a round's deadline)."
        ),
    ] = None,
    resume: Annotated[
        bool,
        typer.Option(
            "--resume",
            help="Continue the latest run that was interrupted or timed out, with its options. DIR may name "
            "the run or its federation. With --sweep, repeat only the runs that have not completed.",
        ),
    ] = False,
    drills: Annotated[
        list[str] | None,
        typer.Option(
            "--drill",
            metavar="EDGE@ROUND",
            help="Kill this edge, EDGE.gate or `aggregator` when this round has begun; can be repeated.",
        ),
    ] = None,
    logs: options.Logs = False,
    port: Annotated[
        int,
        typer.Option(
            help="The coordinator's port (default: any that is free).", min=0, max=65535, show_default=False
        ),
    ] = 0,
    track: options.TrackerUrl = None,
    metrics_port: Annotated[
        int | None,
        typer.Option(
            "--metrics-port",
            metavar="PORT",
            help="Serve Prometheus metrics at 127.0.0.1:PORT/metrics while the training runs.",
            min=1,
            max=65535,
        ),
    ] = None,
    offline: Annotated[
        bool,
        typer.Option(
            "--offline",
            help="Block downloads by the app's libraries, as on a cluster, where clients reach only a gate.",
        ),
    ] = False,
    private: Annotated[
        bool,
        typer.Option(
            "--private",
            help="Train with differential privacy: datasets without spec.privacy get that of "
            "DIR/edges/privacy.yaml, or else epsilon 3 for each row. The model is then compared with that "
            "of a run without privacy.",
        ),
    ] = False,
    masks: Annotated[
        bool,
        typer.Option(
            "--masks",
            help="Let each owner demand secure aggregation among all edges. The hub then reads only their "
            "sums, and a small edge can add its rare classes and levels.",
        ),
    ] = False,
    on: Annotated[
        Where,
        typer.Option(
            "--on",
            help=(
                "Where to run: process, as processes without Kubernetes; bare or kind, on real clusters on "
                "this machine."
            ),
        ),
    ] = Where.PROCESS,
    kubernetes: Annotated[
        str, typer.Option(metavar="MINOR", help="With --on bare or kind: the minor version of Kubernetes.")
    ] = "",
    node_image: lab.NodeImage = "",
    keep_lab: Annotated[
        bool,
        typer.Option("--keep-lab", help="With --on bare or kind: keep the clusters for the next run."),
    ] = False,
    page: Annotated[
        bool,
        typer.Option(
            "--ui", help="Show the run in the web UI. In a terminal, the command then runs until Ctrl-C."
        ),
    ] = False,
    owned_edge: Annotated[
        str,
        typer.Option(
            "--as-owner",
            metavar="EDGE",
            help="Play the owner of this edge: open its web UI, and let the training wait for your approval.",
        ),
    ] = "",
    form: output.Form = output.Output.TEXT,
) -> None:
    """Run a whole federation on this machine.

    Without DIR, four hospitals of the example learn to recognise heart disease. In a terminal,
    `breakpoint()` in the app stops there.

    Examples: `hanse simulate`, `hanse simulate simulations/hospitals --drill zurich@3`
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
