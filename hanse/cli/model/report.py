"""`hanse report`: writes a model's card for people, as one HTML file."""

from __future__ import annotations

import shutil
import signal
import textwrap
from pathlib import Path
from typing import Annotated

import typer

from hanse.cli.common import help_pages, options, output, times
from hanse.common.api_server import kube_api
from hanse.common.display import tables
from hanse.projects.reports import own_models, writing
from hanse.results import earlier_runs, run_finder

_LINE_CHARACTERS = 100


@help_pages.grouped({"Baselines": "--compare --no-alone --leave-out --timeout --federation --copies"})
def report(
    run: Annotated[
        str | None,
        typer.Argument(
            metavar="RUN|NAMESPACE/NAME",
            help=f"{options.SIMULATION_OR_TRAINING} (default: the latest simulation that has a model).",
        ),
    ] = None,
    in_namespace: options.Namespace = "",
    to: Annotated[
        Path | None,
        typer.Option(
            "--to",
            metavar="FILE",
            help=f"The file to write (default: {writing.FILE} in a simulation's directory, or "
            f"NAME-{writing.FILE}).",
        ),
    ] = None,
    metric: Annotated[
        str,
        typer.Option(
            metavar="NAME",
            help="The metric that decides who gains (default: the main one, or one that has an interval).",
        ),
    ] = "",
    no_alone: Annotated[bool, typer.Option("--no-alone", help="Do not train local-only baselines.")] = False,
    compare: Annotated[
        bool,
        typer.Option(
            "--compare",
            help="Also train local-only baselines on a hub, subject to the owners' rules, and in simulations "
            f"of more than {own_models.MAXIMUM_CLUSTERS} clusters.",
        ),
    ] = False,
    leave_out: Annotated[
        bool,
        typer.Option(
            "--leave-out",
            help="In a simulation, also train without each cluster and evaluate there, to show what a site "
            "that has not joined can expect.",
        ),
    ] = False,
    timeout: Annotated[
        float | None,
        times.option("On a hub, stop waiting for baselines after this time (default: never)."),
    ] = None,
    copies: Annotated[
        int | None,
        typer.Option(
            help="An older spelling of --compare for simulations. The number has no effect.", min=1, max=1000
        ),
    ] = None,
    federation: Annotated[
        Path | None,
        typer.Option(
            metavar="DIR", help="The directory with the simulation's edges (default: its original location)."
        ),
    ] = None,
    hub_namespace: options.InstalledIn = kube_api.HUB_NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Write an HTML report on a trained model.

    The report covers the model's data, its metrics by cluster and class, and how to reproduce it. To show
    whether federating was worthwhile, the first report of a simulation also trains a local-only baseline for
    each cluster, which all clusters evaluate.

    To state what the model is for, set `intended-use` and `not-for` under `[tool.hanse]` in the app's
    pyproject.toml.

    Examples:
        # Report on the latest simulation
        hanse report
        # Report on a training, with baselines
        hanse report cardiology/hospitals --compare --to heart.html
    """
    session = options.session()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    source = (
        run_finder.latest(session, prefer_model=True)
        if run is None
        else run_finder.find(session, run, in_namespace)
    )
    written = writing.write(
        session,
        source,
        to,
        alone=not no_alone,
        copies=copies,
        federation=federation,
        compare=compare,
        leave_out=leave_out,
        timeout=timeout,
        metric=metric,
        hub_namespace=hub_namespace,
    )
    width = min(shutil.get_terminal_size((_LINE_CHARACTERS, 0)).columns, _LINE_CHARACTERS)
    lines = [*textwrap.wrap(tables.plain(written.summary), width, break_on_hyphens=False)]
    lines.append(f"the report is in {earlier_runs.shown(written.path)}")
    output.result(form, "\n".join(lines), {**vars(written), "path": str(written.path)})
