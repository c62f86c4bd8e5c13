"""The options of `hanse simulate`, and which of them can be combined."""

from __future__ import annotations

import dataclasses
import enum
from pathlib import Path
from typing import Annotated

import typer

from hanse.cli.common import times
from hanse.common.session.errors import Refused
from hanse.simulation import sweep_settings
from hanse.simulation.local import checkpoints, pools


class Where(enum.StrEnum):
    """Where a simulation runs."""

    PROCESS = "process"
    BARE = "bare"
    KIND = "kind"


Place = Annotated[
    Path | None,
    typer.Argument(
        metavar="[DIR]",
        help="The project's directory (default: the current one if it has a training.yaml, otherwise the "
        "example).",
    ),
]
Edges = Annotated[
    int | None,
    typer.Option(
        help="The number of edges. Hanse uses the first N of DIR, and copies them if there are too few "
        "(default: all).",
        min=1,
    ),
]
Pool = Annotated[
    bool | None,
    typer.Option(
        "--pool/--no-pool",
        help="Run the edges in one process per core to save memory, which makes them share the state of "
        f"libraries (default: with more than {pools.MOST_UNPOOLED} edges).",
        show_default=False,
    ),
]
ClientsPerGpu = Annotated[
    int | None,
    typer.Option(
        help="Allow at most N clients on a GPU at a time, across all runs of a sweep, while the others "
        "wait (default: no limit).",
        min=1,
    ),
]
Sweep = Annotated[
    list[str] | None,
    typer.Option(
        metavar="NAME=A,B",
        help="Run once for each value of an app setting, a spec.PATH field, or partition.alpha, .edges "
        f"or .seed. Repeat it for a grid of up to {sweep_settings.MAX_RUNS:,} runs.",
    ),
]
Parallel = Annotated[
    int | None,
    typer.Option(
        help=f"How many runs of a sweep execute at a time, up to {sweep_settings.MAX_PARALLEL} (default: "
        "depends on the cores).",
        min=1,
        max=sweep_settings.MAX_PARALLEL,
    ),
]
Keep = Annotated[
    Path | None,
    typer.Option(
        metavar="DIR",
        help="Keep all of the processes' files in this directory, including private keys.",
    ),
]
Timeout = Annotated[
    float | None,
    times.option(
        "Store the last model and stop after this time, such as 90s or 2h (default: once nothing has "
        "happened for a round's deadline plus 5m)."
    ),
]
Resume = Annotated[
    bool,
    typer.Option(
        "--resume",
        help="Continue the latest interrupted or timed-out run with its original options, or the one "
        "that DIR (a run or a project) selects. With --sweep, repeat only the runs that did not "
        "complete.",
    ),
]
Drills = Annotated[
    list[str] | None,
    typer.Option(
        "--drill",
        metavar="EDGE@ROUND",
        help="Kill an edge, EDGE.gate or `aggregator` when the round begins, and restart it. An edge stays "
        "away if the training allows dropouts. Can be repeated.",
    ),
]
Port = Annotated[
    int,
    typer.Option(
        help="The coordinator's port (default: any free port).",
        metavar="PORT",
        min=0,
        max=65535,
        show_default=False,
    ),
]
MetricsPort = Annotated[
    int | None,
    typer.Option(
        "--metrics-port",
        metavar="PORT",
        help="Serve Prometheus metrics at 127.0.0.1:PORT/metrics during the training.",
        min=1,
        max=65535,
    ),
]
Offline = Annotated[
    bool,
    typer.Option(
        "--offline",
        help="Block downloads by the app's libraries, as a cluster does.",
    ),
]
Private = Annotated[
    bool,
    typer.Option(
        "--private",
        help="Train with differential privacy, and compare with a run without it. Datasets without "
        "spec.privacy use DIR/edges/privacy.yaml, or epsilon 3 per row.",
    ),
]
Masks = Annotated[
    bool,
    typer.Option(
        "--masks",
        help="Require secure aggregation among all edges, so that the hub sees only their sums.",
    ),
]
On = Annotated[
    Where,
    typer.Option(
        "--on",
        help="Where to run: process (without Kubernetes), or on local clusters with bare or kind.",
        metavar="WHERE",
    ),
]
Kubernetes = Annotated[
    str, typer.Option(metavar="MINOR", help="The minor version of Kubernetes, such as 1.34.")
]
KeepLab = Annotated[
    bool,
    typer.Option(
        "--keep-lab", help="Keep the clusters for the next run, and print how to reach and remove them."
    ),
]
Page = Annotated[
    bool,
    typer.Option(
        "--ui",
        help="Show the run in the web UI. In a terminal, the command then keeps running until Ctrl-C.",
    ),
]
OwnedEdge = Annotated[
    str,
    typer.Option(
        "--as-owner",
        metavar="EDGE",
        help="Act as this edge's owner: open its web UI, and make the training wait for your approval.",
    ),
]


@dataclasses.dataclass(frozen=True, kw_only=True)
class Invocation:
    """The options that apply only to this call. Those that `--resume` repeats are a `checkpoints.Request`."""

    place: Path | None
    sweep: list[str]
    parallel: int | None
    keep: Path | None
    timeout: float | None
    resume: bool
    drills: list[str]
    logs: bool
    port: int
    metrics_port: int | None
    on: Where
    kubernetes: str
    node_image: str
    keep_lab: bool
    page: bool

    @property
    def on_clusters(self) -> bool:
        return self.on is not Where.PROCESS


def check_combination(call: Invocation, request: checkpoints.Request) -> None:
    """Raise Refused for options that do not work together."""
    if call.on_clusters and call.resume:
        raise Refused("--resume is for --on process; a run on clusters leaves only its last model")
    if call.on_clusters and (call.drills or call.port or call.metrics_port):
        raise Refused(
            "--drill, --port and --metrics-port are for --on process; `hanse lab cut EDGE` cuts a "
            "cluster's link"
        )
    if call.on_clusters and (request.pool or request.clients_per_gpu):
        option = "--pool" if request.pool else "--clients-per-gpu"
        raise Refused(f"{option} is for --on process; on clusters each client is a pod")
    if not call.on_clusters and (call.kubernetes or call.keep_lab):
        raise Refused("--kubernetes and --keep-lab are for --on bare and --on kind")
    if call.sweep and (
        call.on_clusters or call.keep or call.drills or call.port or call.metrics_port or call.page
    ):
        raise Refused(
            "--on, --keep, --drill, --port, --metrics-port and --ui are for one run, not for "
            "--sweep; `hanse ui` shows a sweep while it runs"
        )
    if request.owned_edge and (call.on_clusters or call.sweep):
        raise Refused(
            "--as-owner is for one run with --on process; on a cluster, use `hanse ui --kubeconfig`"
        )
    if call.logs and call.sweep:
        raise Refused("--logs is for one run; after a sweep, `hanse logs RUN` shows the lines of each")
    if call.parallel and not call.sweep:
        raise Refused("--parallel is for the runs of --sweep")
