"""`hanse simulate`: runs a whole federation on this machine, with the same manifests as real clusters."""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import signal
import sys
from collections.abc import Iterator

import typer
from rich.console import Console

from coordinator.models.runs import Notes
from hanse.cli.common import help_pages, note_options, options, output
from hanse.cli.simulation import lab, simulate_options
from hanse.common.display import view
from hanse.common.session import suggestions
from hanse.common.session.session import Session
from hanse.results import outcomes, run_notes
from hanse.simulation import examples, local_run, resuming, summary, sweep_settings
from hanse.simulation.local import checkpoints, debugger, engine, fork_servers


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
    place: simulate_options.Place = None,
    edges: simulate_options.Edges = None,
    pool: simulate_options.Pool = None,
    clients_per_gpu: simulate_options.ClientsPerGpu = None,
    settings: options.Settings = None,
    sweep: simulate_options.Sweep = None,
    parallel: simulate_options.Parallel = None,
    name: note_options.Name = None,
    note: note_options.Note = None,
    tags: note_options.Tags = None,
    keep: simulate_options.Keep = None,
    timeout: simulate_options.Timeout = None,
    resume: simulate_options.Resume = False,
    drills: simulate_options.Drills = None,
    logs: options.Logs = False,
    port: simulate_options.Port = 0,
    track: options.TrackerUrl = None,
    metrics_port: simulate_options.MetricsPort = None,
    offline: simulate_options.Offline = False,
    private: simulate_options.Private = False,
    masks: simulate_options.Masks = False,
    on: simulate_options.On = simulate_options.Where.PROCESS,
    kubernetes: simulate_options.Kubernetes = "",
    node_image: lab.NodeImage = "",
    keep_lab: simulate_options.KeepLab = False,
    page: simulate_options.Page = False,
    owned_edge: simulate_options.OwnedEdge = "",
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
    call = simulate_options.Invocation(
        place=place,
        sweep=sweep or [],
        parallel=parallel,
        keep=keep,
        timeout=timeout,
        resume=resume,
        drills=drills or [],
        logs=logs,
        port=port,
        metrics_port=metrics_port,
        on=on,
        kubernetes=kubernetes,
        node_image=node_image,
        keep_lab=keep_lab,
        page=page,
    )
    simulate_options.check_combination(call, request)
    with _interruptible(), contextlib.ExitStack() as cleanup:
        cleanup.callback(fork_servers.close)  # only a notebook keeps them for its next run
        if sweep:
            _run_sweep(session, request, notes, call, form)
        else:
            _run_once(*_plan(session, request, notes, call), call, form)


def _run_sweep(
    session: Session,
    request: checkpoints.Request,
    notes: Notes,
    call: simulate_options.Invocation,
    form: output.Output,
) -> None:
    from hanse.cli.experiment import sweep_summary  # a single run does not wait for these imports
    from hanse.simulation import sweeps

    experiment = sweeps.Sweep(session, request, sweep_settings.parse(call.sweep), notes, call.timeout)
    display = view.Silent() if output.is_set(output.QUIET) else view.Lines(Console(stderr=form.is_document))
    experiment.run(call.parallel, display, resume=call.resume)
    sweep_summary.show(session, experiment.results, form)


def _plan(
    session: Session, request: checkpoints.Request, notes: Notes, call: simulate_options.Invocation
) -> tuple[local_run.LocalRun, checkpoints.Request]:
    """Return the run and its request, which with --resume is the request of the interrupted run."""
    keep, resumed = call.keep, None
    if call.resume:
        keep, resumed = resuming.find(keep or call.place)
        request = resuming.repeated(keep, resumed, request)
    simulation = local_run.planned(
        session,
        request,
        notes,
        keep=keep,
        timeout=call.timeout,
        resumed=resumed,
        on_clusters=call.on_clusters,
    )
    simulation.options = dataclasses.replace(
        simulation.options,
        drills=tuple(map(engine.Drill.parse, call.drills)),
        port=call.port,
        metrics_port=call.metrics_port,
        shows_logs=call.logs,
        shows_routine_logs=output.is_set(output.VERBOSE),
        has_terminal=debugger.has_terminal(),
    )
    return simulation, request


def _run_once(
    simulation: local_run.LocalRun,
    request: checkpoints.Request,
    call: simulate_options.Invocation,
    form: output.Output,
) -> None:
    """Train, and print the summary. Raises: typer.Exit unless the training has succeeded."""
    console = Console(stderr=form.is_document)
    shows_page = call.page or bool(request.owned_edge)
    with contextlib.ExitStack() as cleanup:
        with local_run.environment_of(request), simulation.prepared():
            if call.keep_lab:
                cleanup.callback(_describe_kept_lab, console, simulation.plan.edges[0].name)
            if shows_page:
                from hanse.cli.training import ui  # only the web UI needs a web server

                cleanup.enter_context(ui.beside(simulation.directory, request.owned_edge))
            outcome = _train(simulation, call, console)
            _sum_up(simulation, request, outcome, console, form)
        if outcome.state == outcomes.INTERRUPTED:
            raise typer.Exit(output.INTERRUPTED)
        if shows_page and sys.stdout.isatty():
            _until_interrupted()
    if not outcome.succeeded:
        raise typer.Exit(output.FAILED)


def _train(
    simulation: local_run.LocalRun, call: simulate_options.Invocation, console: Console
) -> outcomes.Outcome:
    is_quiet, is_verbose = output.is_set(output.QUIET), output.is_set(output.VERBOSE)
    display = view.Silent() if is_quiet else view.for_console(console, is_verbose=is_verbose)
    if not call.on_clusters:
        return simulation.session.complete(simulation.train(display))
    return simulation.session.complete(
        local_run.train_on_clusters(
            simulation, call.on.value, call.kubernetes, call.node_image, call.keep_lab, display
        )
    )


@contextlib.contextmanager
def _interruptible() -> Iterator[None]:
    """Turn Ctrl-C and SIGTERM into a one-line error instead of a traceback.

    While the training's event loop runs, the loop handles these signals itself.
    """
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
    if continuation:  # the note may be read later in a log file, so only the summary shortens the path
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
    from hanse.simulation.clusters import engine as cluster_engine
    from hanse.simulation.lab import state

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
