"""`hanse support-bundle`: writes what a report of a fault needs into one file."""

from __future__ import annotations

import datetime as dt
from pathlib import Path
from typing import Annotated

import typer

from hanse.cli.common import options, output
from hanse.common.api_server import kube_api
from hanse.common.session.errors import Refused
from hanse.edge import machines
from hanse.upkeep.support import bundles


def support_bundle(
    training: Annotated[
        str | None,
        typer.Argument(metavar="TRAINING", help="A training on a hub (default: the whole hub or edge)."),
    ] = None,
    namespace: Annotated[
        str,
        typer.Option(
            "-n",
            "--namespace",
            metavar="NAMESPACE",
            help="The namespace of the training, or of Hanse (default: hanse-system or hanse).",
        ),
    ] = "",
    to: Annotated[
        Path | None,
        typer.Option(metavar="FILE", help="The file to write (default: hanse-support-TIME.tar.gz)."),
    ] = None,
    app_logs: Annotated[
        bool,
        typer.Option("--app-logs", help="At an edge, include the apps' logs, which may contain raw records."),
    ] = False,
    hub_namespace: options.InstalledIn = kube_api.HUB_NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Collect diagnostics for a bug report into one file.

    The file contains the versions, objects, Events and logs of a hub, a training or an edge. It contains no
    Secrets, and Hanse removes the keys and tokens that it recognizes elsewhere. Nothing is sent anywhere. On
    a standalone edge, the file describes that edge.

    Examples:
        # Collect the diagnostics of a hub
        hanse support-bundle --context hub
        # Collect those of one training
        hanse support-bundle cardiology/hospitals
    """
    session = options.session()
    path = to or Path(f"hanse-support-{dt.datetime.now(dt.UTC):%Y%m%d-%H%M%S}.tar.gz")
    if path.exists() or not path.parent.is_dir():
        raise Refused(f"--to {path}: choose a new file in a directory that exists")
    if training is not None:
        bundle = session.run(bundles.of_training, session.training_name(training, namespace), hub_namespace)
    elif not namespace and not session.names_cluster and (machine := machines.find(session)) is not None:
        bundle = bundles.of_machine(machine, app_logs=app_logs)
    else:
        bundle = session.run(bundles.of_cluster, namespace, app_logs=app_logs)
    bundle.write(path)
    for line in bundle.left_out:
        session.note(f"left out: {line}")
    text = f"{path} has {len(bundle.files)} files; review them before you share it"
    output.result(form, text, {"path": str(path), "files": sorted(bundle.files), "leftOut": bundle.left_out})
