"""`hanse ui`: opens a page with simulations, with the trainings of a hub, or with an owner's edge."""

from __future__ import annotations

import asyncio
import contextlib
import signal
import threading
import webbrowser
from collections.abc import Coroutine, Iterator, Sequence
from pathlib import Path
from typing import Annotated, Any, TypeVar

import typer

from federation.api import meta, sentences
from federation.kube import errors
from federation.system import operating_system
from hanse.cli.common import garbage, options, output
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.edge import access, machines
from hanse.installation import edge_manifests
from hanse.results import earlier_runs, edge_reports, outcomes, run_finder
from hanse.ui import owner_pages, run_directories, server

_T = TypeVar("_T")


def ui(
    names: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[RUN…]",
            help=f"What to show first (default: a list of all). {options.SIMULATION_OR_TRAINING}.",
        ),
    ] = None,
    namespace: options.Namespace = "",
    edge: Annotated[
        str, typer.Option(metavar="NAME", help="Show this edge of the simulation as its owner sees it.")
    ] = "",
    port: Annotated[
        int,
        typer.Option(
            help="The port on 127.0.0.1 (default: any free port).",
            metavar="PORT",
            min=0,
            max=65535,
            show_default=False,
        ),
    ] = 0,
    no_browser: Annotated[
        bool, typer.Option("--no-browser", help="Print the address without opening a browser.")
    ] = False,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Open the web UI for trainings, rounds and clusters.

    The UI shows the simulations in hanse-runs/, and whatever your kubeconfig allows you to read on a hub. Its
    address works in one browser only. Press Ctrl-C to stop it.

    With an edge's kubeconfig, it shows the owner's view: what is waiting for approval, what is running, and
    what has left the edge. In that case, -n is the agent's namespace (default: hanse).

    Examples:
        # List all runs
        hanse ui
        # Open a training on the hub
        hanse ui cardiology/hospitals
        # See a simulated edge as its owner would
        hanse ui hospitals --edge zurich
    """
    session = options.session()
    directories, trainings = _runs_and_trainings(session, names or [], namespace)
    keys = [*(run_directories.key_of(path) for path in directories), *(f"hub:{name}" for name in trainings)]
    if edge:
        _check_edge(edge, directories, trainings)
    local = run_directories.Runs(run_finder.RUNS, directories)

    async def serve() -> None:
        task = asyncio.current_task()
        assert task is not None
        for number in (signal.SIGINT, signal.SIGTERM):
            asyncio.get_running_loop().add_signal_handler(number, task.cancel)
        with garbage.paused():
            page = await _started(local, port)
        async with contextlib.AsyncExitStack() as connections:
            try:
                page.owner.knows_cluster.clear()
                address = _address(page, keys, edge)
                output.result(form, f"open {address}", {"address": address})
                if not no_browser:
                    _open(_address(page, keys, edge))
                edge_namespace = ("" if names else namespace) or edge_manifests.NAMESPACE
                await _connect(session, page, connections, edge_namespace, needed=bool(trainings))
                await asyncio.Event().wait()
            finally:
                await page.stop()  # before the connection is closed that its watches use

    with contextlib.suppress(KeyboardInterrupt, asyncio.CancelledError):
        asyncio.run(serve())


def _runs_and_trainings(
    session: Session, arguments: Sequence[str], namespace: str
) -> tuple[list[Path], list[str]]:
    """Return the directories and the trainings among the arguments. Ends the command for anything else."""
    directories, trainings = [], []
    for text in arguments:
        if len(arguments) > 1 and (reason := earlier_runs.why_unreadable(Path(text))):  # as in hanse-runs/*
            output.note(earlier_runs.about_skipped([reason]))
            continue
        run = run_finder.find(session, text, "" if earlier_runs.is_run(Path(text)) else namespace)
        if isinstance(run, str):
            trainings.append(run)
        elif earlier_runs.is_run(run):
            directories.append(run)
        else:
            raise Refused(
                f"{text}: has no simulation; give the directory of a run, as hanse simulate prints it, or "
                "NAMESPACE/NAME of a training on a cluster"
            )
    return list(dict.fromkeys(directories)), list(dict.fromkeys(trainings))


def _check_edge(edge: str, directories: Sequence[Path], trainings: Sequence[str]) -> None:
    if len(directories) != 1 or trainings:
        raise Refused("--edge chooses an edge of one simulation; pass the run, or use an edge's --kubeconfig")
    choices = edge_reports.names(directories[0])
    if edge not in choices and not outcomes.is_running(directories[0]):  # its agents may be starting
        raise Refused(
            f"--edge {edge}: {directories[0]} has no report of this edge; "
            + (f"choose one of {sentences.listed(choices)}" if choices else "simulate with --as-owner EDGE")
        )


def _address(page: server.Server, keys: Sequence[str], edge: str) -> str:
    return page.address_of_edge(owner_pages.key_of(keys[0], edge)) if edge else page.address(*keys)


async def _started(local: run_directories.Runs, port: int) -> server.Server:
    """Start the page with the simulations. Raises: Refused."""
    await local.poll()
    page = server.Server([local], port=port)
    try:
        await page.start()
    except OSError as error:
        await page.stop()
        raise Refused(
            f"--port {port}: {error.strerror}; choose another port, or none for any that is free"
        ) from error
    return page


# ---- the cluster -----------------------------------------------------------------------------------------


async def _connect(
    session: Session,
    page: server.Server,
    connections: contextlib.AsyncExitStack,
    edge_namespace: str,
    *,
    needed: bool,
) -> None:
    """Add the cluster of the kubeconfig to the page: a hub, an edge, or both. Or add this machine's edge.

    needed: whether the command ends without it. Raises: Refused.
    """
    try:
        if not needed and (machine := machines.find(session)) is not None:
            page.owner.add_machine(machine)
            page.owner.knows_cluster.set()
            return
        connected = await connections.enter_async_context(session.connected())
    except (Refused, errors.NotConfigured) as error:
        if needed or session.names_cluster:
            raise Refused(str(error)) from error
        page.notes.append(f"Trainings on a hub are not shown: {error}.")
        page.owner.knows_cluster.set()
        return
    from hanse.ui import hub  # a page with only simulations need not wait for this import

    kinds = await _served_kinds(connected)
    is_only_edge = kinds is not None and access.POLICY in kinds and hub.TRAINING not in kinds
    if not is_only_edge:  # it also says why a cluster does not answer
        page.add(hub.Hub(connected, session.own_namespace()))
    page.owner.knows_cluster.set()  # the browser asks only after the next lines, unless they wait
    while kinds is None:
        await asyncio.sleep(hub.RETRY_SECONDS)
        kinds = await _served_kinds(connected)
    if access.POLICY in kinds:
        page.owner.add_cluster(connected, edge_namespace, is_first=is_only_edge)


async def _served_kinds(session: Session) -> set[str] | None:
    """Return Hanse's kinds on the cluster; None if it does not say."""
    try:
        return await session.api.served_kinds(meta.API_VERSION)
    except errors.KubernetesError:
        return None


# ---- beside a simulation ---------------------------------------------------------------------------------


@contextlib.contextmanager
def beside(run: Path, edge: str = "") -> Iterator[None]:
    """Serve the page in a thread, print its address, and open it for a run or for one of its edges."""
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever, name="hanse-ui", daemon=True)
    thread.start()

    def do(work: Coroutine[Any, Any, _T]) -> _T:
        return asyncio.run_coroutine_threadsafe(work, loop).result()

    try:
        page = do(_started(run_directories.Runs(run_finder.RUNS, [run]), 0))
        try:
            keys = [run_directories.key_of(run)]
            typer.echo(f"page: {_address(page, keys, edge)}", err=True)
            _open(_address(page, keys, edge))
            yield
        finally:
            do(page.stop())
    finally:
        do(loop.shutdown_default_executor())
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        loop.close()


def _open(address: str) -> None:
    """Open the user's browser, if this machine has a screen. Python would also start one for the terminal."""
    if operating_system.has_screen():
        threading.Thread(target=webbrowser.open, args=(address,), daemon=True).start()
