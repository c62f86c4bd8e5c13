"""`hanse lab`: creates and deletes a hub and edge clusters on this machine, and disturbs their
connections.
"""

from __future__ import annotations

import contextlib
import signal
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer
from rich.console import Console
from rich.table import Table

from hanse.cli.common import groups, output
from hanse.cli.simulation import lab_images
from hanse.common.session.errors import Failed, Interrupted, Refused

if TYPE_CHECKING:
    from hanse.simulation.lab import base, interface

app = groups.group(
    "lab",
    "Run a hub and edges as Kubernetes clusters on this machine.",
    {
        "Start a hub and two edges": "hanse lab up --edge zurich --edge cleveland",
        "Remove them": "hanse lab down",
    },
)

app.add_typer(lab_images.app)

_Name = Annotated[
    str,
    typer.Option(
        "--name",
        envvar="HANSE_LAB",
        help="The lab's name, which lets several labs run at the same time.",
        metavar="NAME",
    ),
]
_Edge = Annotated[str, typer.Argument(metavar="EDGE", help="An edge of the lab, such as edge-1.")]
_DEFAULT = "hanse"
NodeImage = Annotated[
    str,
    typer.Option(
        envvar="HANSE_NODE_IMAGE",
        metavar="IMAGE",
        help="The node image for kind, such as a copy in your registry (default: kind's own).",
    ),
]


@app.command()
def up(
    edges: Annotated[
        int | None,
        typer.Option(
            help="The number of edges, up to 32, named edge-1, edge-2 and so on (default: as before, or 3).",
            min=0,
            max=32,
        ),
    ] = None,
    edge: Annotated[
        list[str] | None,
        typer.Option("--edge", metavar="NAME", help="An edge's name, instead of --edges. Can be repeated."),
    ] = None,
    provider: Annotated[
        str | None,
        typer.Option(
            help="What runs the clusters: bare or kind (default: kind if Docker works, otherwise bare).",
            metavar="NAME",
        ),
    ] = None,
    kubernetes: Annotated[
        str,
        typer.Option(
            help="The minor version of Kubernetes (default: as before, or one that is prebuilt).",
            metavar="MINOR",
        ),
    ] = "",
    node_image: NodeImage = "",
    ipv6: Annotated[
        bool,
        typer.Option(
            "--ipv6", help="Give nodes, pods and Services only IPv6 addresses. Requires the bare provider."
        ),
    ] = False,
    with_images: Annotated[
        bool,
        typer.Option(
            "--load", help="Also build Hanse's images, and load each into the clusters that need it."
        ),
    ] = False,
    name: _Name = _DEFAULT,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Start a lab, and wait until every node is ready.

    If the lab already exists, this starts the parts that are not running.

    Examples:
        # Start a hub and three edges
        hanse lab up --edges 3
    """
    with _refusing():
        from hanse.simulation.lab import choose, cluster_images, interface, state

        lab = choose.lab(name, requested=_provider(provider))
        before = state.State(name).read()
        previous_plan = (
            before[0]
            if before
            else interface.LabSpec(name, interface.numbered(3), choose.kubernetes(lab.provider))
        )
        names = tuple(edge or ()) or (previous_plan.edges if edges is None else interface.numbered(edges))
        plan = interface.LabSpec(
            name, names, kubernetes or previous_plan.kubernetes, node_image, ipv6 or previous_plan.ipv6
        )
        if plan.ipv6 and lab.provider is not interface.Provider.BARE:
            raise interface.LabError("only labs with the bare provider support IPv6: add --provider bare")
        began = time.monotonic()
        if with_images:
            cluster_images.start_and_load(lab, plan, _Progress(form))
        else:
            lab.up(plan, _Progress(form))
        _show(lab.status(), name, form, up_seconds=round(time.monotonic() - began, 1))


@app.command()
def status(name: _Name = _DEFAULT, form: output.Form = output.Output.TEXT) -> None:
    """Show the state of each cluster and link.

    The exit code is 1 if something is not working.

    Examples:
        # Check the lab from a script
        hanse lab status -o json
    """
    with _refusing():
        lab_status = _existing_lab(name).status()
        _show(lab_status, name, form)
    if lab_status is None or not lab_status.ready:
        raise typer.Exit(output.FAILED)


@app.command()
def down(name: _Name = _DEFAULT, form: output.Form = output.Output.TEXT) -> None:
    """Remove a lab with its processes, networks, mounts and data.

    If there is no such lab, this does nothing.

    Examples:
        # Remove the clusters that `hanse simulate --keep-lab` kept
        hanse lab down --name simulation
    """
    with _refusing():
        from hanse.simulation.lab import choose, state

        progress = _Progress(form)
        if saved_state := state.State(name).read():
            clusters = ", ".join(saved_state[0].clusters)
            progress(name, f"removing the clusters {clusters} and everything stored in them")
        removed = choose.lab(name).down(progress)
        message = f"lab {name} is gone" if removed else f"there is no lab {name}"
        output.result(form, message, {"name": name, "removed": removed})


@app.command()
def kubeconfig(
    cluster: Annotated[str, typer.Argument(metavar="CLUSTER", help="An edge's name, or `hub`.")],
    content: Annotated[
        bool, typer.Option("--content", help="Print the kubeconfig itself instead of its path.")
    ] = False,
    name: _Name = _DEFAULT,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Print the path of a cluster's kubeconfig.

    Examples:
        # List the hub's nodes
        kubectl --kubeconfig $(hanse lab kubeconfig hub) get nodes
    """
    with _refusing():
        path = _existing_lab(name).kubeconfig(cluster)
        text = path.read_text(encoding="utf-8") if content else str(path)
        output.result(form, text.rstrip(), {"cluster": cluster, "path": str(path)})


@app.command()
def cut(edge: _Edge, name: _Name = _DEFAULT, form: output.Form = output.Output.TEXT) -> None:
    """Cut an edge's network link.

    Its connections stall, while its cluster keeps running.

    Examples:
        # Disconnect an edge
        hanse lab cut edge-1
    """
    with _refusing():
        _existing_lab(name).cut(edge)
        output.result(
            form,
            f"{edge} is cut off; `hanse lab restore {edge}{_name_option(name)}` undoes it",
            {"edge": edge, "link": "cut"},
        )


@app.command()
def limit(
    edge: _Edge,
    mbit: Annotated[float, typer.Option(help="Megabits per second in each direction.", min=0.01)] = 8.0,
    name: _Name = _DEFAULT,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Limit the bandwidth of an edge's link.

    Examples:
        # Slow an edge down to 8 Mbit/s
        hanse lab limit edge-2 --mbit 8
    """
    with _refusing():
        _existing_lab(name).limit(edge, mbit)
        message = f"{edge} has {mbit:g} Mbit/s; `hanse lab restore {edge}{_name_option(name)}` undoes it"
        output.result(form, message, {"edge": edge, "link": f"limited to {mbit:g} Mbit/s"})


@app.command()
def restore(edge: _Edge, name: _Name = _DEFAULT, form: output.Form = output.Output.TEXT) -> None:
    """Restore a link that was cut or limited.

    Examples:
        # Reconnect an edge at full speed
        hanse lab restore edge-1
    """
    with _refusing():
        _existing_lab(name).restore(edge)
        output.result(form, f"{edge}: the limits of its link are removed", {"edge": edge, "link": "open"})


@app.command("start-node")
def start_node(edge: _Edge, name: _Name = _DEFAULT, form: output.Form = output.Output.TEXT) -> None:
    """Add a second node to a cluster, or switch it back on.

    This works for an edge or the hub, and requires the bare provider.

    Examples:
        # Give an edge a second node
        hanse lab start-node edge-1
    """
    with _refusing():
        node = _existing_lab(name).start_second_node(edge, _Progress(form))
        output.result(form, f"node {node} is ready", {"edge": edge, "node": node, "running": True})


@app.command("stop-node")
def stop_node(edge: _Edge, name: _Name = _DEFAULT, form: output.Form = output.Output.TEXT) -> None:
    """Switch off a cluster's second node, like a power failure.

    Examples:
        # Simulate the loss of a node
        hanse lab stop-node edge-1
    """
    with _refusing():
        node = _existing_lab(name).stop_second_node(edge)
        message = f"node {node} is off; `hanse lab start-node {edge}{_name_option(name)}` switches it on"
        output.result(form, message, {"edge": edge, "node": node, "running": False})


@app.command()
def load(
    archives: Annotated[
        list[Path] | None,
        typer.Argument(
            metavar="IMAGE.tar…",
            help="Image archives in Docker or OCI format (default: build and load Hanse's images).",
        ),
    ] = None,
    cluster: Annotated[
        list[str] | None,
        typer.Option("--cluster", metavar="NAME", help="Load only into this cluster. Can be repeated."),
    ] = None,
    name: _Name = _DEFAULT,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Load images into the clusters' nodes, without a registry.

    Examples:
        # Build and load Hanse's images
        hanse lab load
        # Load an archive into one cluster
        hanse lab load images.tar --cluster edge-1
    """
    with _refusing():
        from hanse.installation.distribution import images

        lab = _existing_lab(name)
        lab_status = lab.status()
        assert lab_status is not None
        if absent := [str(path) for path in archives or () if not path.is_file()]:
            raise Refused(f"there is no file {absent[0]}")
        clusters = cluster or [cluster.name for cluster in lab_status.clusters]
        files = [str(path) for path in archives or ()]
        if archives:
            lab.load(archives, clusters)
        else:
            progress = _Progress(form)
            archive, names = images.ready(images.DEFAULT, lambda line: progress("images", line))
            progress("images", "loading")
            lab.load([archive], clusters)
            files = list(names.values())
        message = f"loaded {', '.join(files)} into {', '.join(clusters)}"
        output.result(form, message, {"loaded": files, "clusters": clusters})


# --- common functions --------------------------------------------------------------------------------


class _Progress:
    """Prints one line for each step to standard error, with the seconds since the start."""

    def __init__(self, form: output.Output) -> None:
        self._console = None if output.is_set(output.QUIET) else Console(stderr=True, highlight=False)
        self._began = time.monotonic()
        self._lock = threading.Lock()

    def __call__(self, subject: str, step: str) -> None:
        if self._console is not None:
            with self._lock:
                self._console.print(
                    f"{time.monotonic() - self._began:6.1f} s  {subject}: {step}", markup=False
                )


@contextlib.contextmanager
def _refusing() -> Iterator[None]:
    """Give a sentence to errors of the operating system, and to Ctrl-C and SIGTERM."""
    if threading.current_thread() is threading.main_thread():
        signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        yield
    except OSError as error:
        raise Failed(f"{error.filename or 'the lab'}: {error.strerror or error}") from error
    except KeyboardInterrupt:
        raise Interrupted("interrupted; `hanse lab down` removes what was created") from None


def _provider(text: str | None) -> interface.Provider | None:
    from hanse.simulation.lab import interface

    if text is None:
        return None
    try:
        return interface.Provider(text)
    except ValueError as error:
        raise interface.LabError(f"there is no provider {text}; there are bare and kind") from error


def _existing_lab(name: str) -> base.Lab:
    """Return the lab with this name. It must exist."""
    from hanse.simulation.lab import choose, interface, state

    if state.State(name).read() is None:
        raise interface.LabError(
            f"there is no lab {name}; bring one up with `hanse lab up{_name_option(name)}`"
        )
    return choose.lab(name)


def _name_option(name: str) -> str:
    """Return the option `--name` for a command in a message, if it is needed."""
    return "" if name == _DEFAULT else f" --name {name}"


def _show(
    lab_status: interface.LabStatus | None, name: str, form: output.Output, *, up_seconds: float | None = None
) -> None:
    if form.is_document:
        took = {} if up_seconds is None else {"upSeconds": up_seconds}
        output.show(form, None if lab_status is None else {**_document(lab_status), **took})
        return
    if lab_status is None:
        typer.echo(f"there is no lab {name}")
        return
    console = Console(highlight=False, soft_wrap=True)
    console.print(
        f"lab {lab_status.name}, {lab_status.provider}; edges reach the hub at {lab_status.hub_address}",
        markup=False,
    )
    table = Table(box=None, pad_edge=False)
    for title in ("CLUSTER", "READY", "KUBERNETES", "LINK"):
        table.add_column(title, no_wrap=True)
    for cluster in lab_status.clusters:
        table.add_row(cluster.name, "yes" if cluster.ready else "no", cluster.version, cluster.link)
    console.print(table)
    for cluster in lab_status.clusters:
        if cluster.problem:
            console.print(f"{cluster.name}: {cluster.problem}", markup=False)
    if up_seconds is not None:
        console.print(f"up after {up_seconds:g} s", markup=False)


def _document(lab_status: interface.LabStatus) -> dict[str, Any]:
    return {
        "name": lab_status.name,
        "provider": lab_status.provider,
        "phase": lab_status.phase,
        "ready": lab_status.ready,
        "directory": str(lab_status.directory),
        "hubAddress": lab_status.hub_address,
        "clusters": [
            {
                "name": cluster.name,
                "ready": cluster.ready,
                "version": cluster.version,
                "link": cluster.link,
                "kubeconfig": str(cluster.kubeconfig),
                "problem": cluster.problem,
            }
            for cluster in lab_status.clusters
        ],
    }
