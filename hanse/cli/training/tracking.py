"""`hanse track`: logs a finished simulation in a tracker."""

from __future__ import annotations

from typing import Annotated

import typer

from hanse.cli.common import options, output
from hanse.results import run_finder
from hanse.simulation import tracking


def track(
    name: Annotated[str, typer.Argument(metavar="RUN", help=f"{options.SIMULATION}.")],
    to: Annotated[
        str,
        typer.Option(
            metavar="URL", help="An MLflow server, or wandb://ENTITY/PROJECT (default: the run's tracker)."
        ),
    ] = "",
    form: output.Form = output.Output.TEXT,
) -> None:
    """Log a finished simulation to MLflow or Weights & Biases.

    Only what the tracker does not have yet is sent.

    Examples:
        # Log the latest simulation of hospitals to a local MLflow server
        hanse track hospitals --to http://127.0.0.1:5000
    """
    session = options.session()
    run = run_finder.simulation(session, name)
    result = tracking.log(session, run, to)
    output.result(form, tracking.text(result), result)
