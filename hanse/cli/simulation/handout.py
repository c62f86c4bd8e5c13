"""`hanse handout`: writes what the owners of real edges need for a simulated project."""

from __future__ import annotations

import shlex
from pathlib import Path
from typing import Annotated

import typer

from hanse.cli.common import options, output
from hanse.common.session import suggestions
from hanse.projects.handout import handouts, kustomization


def handout(
    project: Annotated[Path, typer.Argument(metavar="DIR", help="A project that you have simulated.")],
    clusters: Annotated[
        list[str] | None,
        typer.Argument(metavar="[CLUSTER]...", help="The real edges (default: those of the simulation)."),
    ] = None,
    masks: Annotated[
        bool,
        typer.Option("--masks", help="Use secure aggregation, so that the hub sees only the edges' sums."),
    ] = False,
    compare: Annotated[
        bool,
        typer.Option(
            "--compare",
            help="Let the owners' approval also cover `hanse report --compare` and `hanse datasets compare`. "
            "Other sites then receive each site's own model.",
        ),
    ] = False,
    daily_limit: Annotated[
        bool,
        typer.Option(
            "--daily-limit",
            help="Limit only the bytes that leave an edge in a day, for an app whose replies no egress "
            "policy can carry. The owners then rely on their review of its code.",
        ),
    ] = False,
    purpose: Annotated[str, typer.Option(help="What the training is for (default: its spec.purpose).")] = "",
    run: Annotated[
        Path | None, typer.Option(help="The simulation's results (default: the latest).", metavar="DIR")
    ] = None,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Generate the files that take a project to real edges.

    This writes the training for the hub, and one file for each owner. An owner's file contains the steps to
    follow, a dataset with the columns that the project uses, and a rule that requires approval and allows
    little more to leave than the simulation sent. It works on a cluster and on a standalone edge.

    Examples:
        # Prepare a simulated project for three sites, with secure aggregation
        hanse handout trial zurich cleveland budapest --masks
        # Prepare it so that the report can say whether federating was worth it
        hanse handout trial --compare
    """
    proposed = handouts.write(
        options.session(),
        project,
        clusters or (),
        masks=masks,
        purpose=purpose,
        run=run,
        compares=compare,
        daily_limit=daily_limit,
    )
    target, invited = project / handouts.DIRECTORY, (f"--cluster {name}" for name in proposed)
    lines = [
        f"{target} has the training for the hub, and a file for each of {len(proposed)} owners",
        f"invite    {suggestions.command('token', 'create', '--approve', *invited)}",
        "          for an owner without Kubernetes, add --machine",
        f"send      each owner their invitation, and their file in {target / handouts.OWNERS}",
        f"start     {suggestions.command('apply', shlex.quote(str(target)))}",
    ]
    if (target / kustomization.FILE).exists():
        lines.append(f"          or kubectl apply --server-side -k {shlex.quote(str(target))}")
    if compare:
        rule = next(iter(proposed.values())).rule
        namespace, _, name = rule["approvedWith"].partition("/")
        lines.append(f"compare   {suggestions.command('report', rule['approvedWith'], '--compare')}")
        lines.append(f"          {suggestions.command('datasets', 'compare', name, '-n', namespace)}")
    output.result(form, "\n".join(lines), {"path": str(target), "clusters": list(proposed)})
