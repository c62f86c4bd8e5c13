"""`hanse handout`: writes what the owners of real edges need for a simulated project."""

from __future__ import annotations

import shlex
from pathlib import Path
from typing import Annotated

import typer

from hanse.cli.common import options, output
from hanse.common.session import suggestions
from hanse.projects.handout import earlier_handouts, handouts, kustomization


def handout(
    project: Annotated[Path, typer.Argument(metavar="DIR", help="A project that you have simulated.")],
    clusters: Annotated[
        list[str] | None,
        typer.Argument(metavar="[CLUSTER]...", help="The real edges (default: those of the simulation)."),
    ] = None,
    masks: Annotated[
        bool | None,
        typer.Option(
            "--masks/--no-masks", help="Use secure aggregation, so that the hub sees only the edges' sums."
        ),
    ] = None,
    compare: Annotated[
        bool | None,
        typer.Option(
            "--compare/--no-compare",
            help="Let the owners' approval also cover `hanse report --compare` and `hanse datasets compare`. "
            "Other sites then receive each site's own model. This implies --fixed-limits.",
        ),
    ] = None,
    daily_limit: Annotated[
        bool | None,
        typer.Option(
            "--daily-limit/--no-daily-limit",
            help="Limit only the bytes that leave an edge in a day, for an app whose replies no egress "
            "policy can carry. The owners then rely on their review of its code.",
        ),
    ] = None,
    fixed_limits: Annotated[
        bool | None,
        typer.Option(
            "--fixed-limits/--no-fixed-limits",
            help="Write the limits into the owners' rules, as edges on 0.13.0 need. An approval then covers "
            "only one run.",
        ),
    ] = None,
    vary: Annotated[
        list[str] | None,
        typer.Option(
            metavar="KEY=VALUES",
            help="Ask the owners to approve a setting for a range (lr=0.001..0.1) or for several strings "
            "(optimizer=adam,sgd). Can be repeated. An empty value removes all.",
        ),
    ] = None,
    purpose: Annotated[str, typer.Option(help="What the training is for (default: its spec.purpose).")] = "",
    run: Annotated[
        Path | None, typer.Option(help="The simulation's results (default: the latest).", metavar="DIR")
    ] = None,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Generate the files that take a project to real edges.

    This writes the training for the hub, and one file for each owner. An owner's file contains the steps to
    follow, a dataset with the columns that the project uses, and a rule that lets only what the owner has
    approved leave. It works on a cluster and on a standalone edge.

    Run it again after you have changed and simulated the project. It remembers the edges and the options,
    and tells you whether any owner needs a new file.

    Examples:
        # Prepare a simulated project for three sites, with secure aggregation
        hanse handout trial zurich cleveland budapest --masks
        # Prepare it so that the report can say whether federating was worth it
        hanse handout trial --compare
    """
    target = project / handouts.DIRECTORY
    given = {
        "clusters": tuple(clusters) if clusters else None,
        "purpose": purpose or None,
        "masks": masks,
        "compares": compare,
        "daily_limit": daily_limit,
        "fixed_limits": fixed_limits,
        "varied": tuple(filter(None, vary)) if vary else None,
    }
    changed = {name: value for name, value in given.items() if value is not None}
    chosen = earlier_handouts.read_options(target).model_copy(update=changed)
    before = earlier_handouts.read_specs(target / handouts.OWNERS)
    proposed = handouts.write(options.session(), project, chosen, run)
    after = earlier_handouts.read_specs(target / handouts.OWNERS)
    lines = [f"{target} has the training for the hub, and a file for each of {len(proposed)} owners"]
    if invited := [f"--cluster {name}" for name in proposed if name not in before]:
        lines.append(f"invite    {suggestions.command('token', 'create', '--approve', *invited)}")
        lines.append("          for an owner without Kubernetes, add --machine")
    if not before:
        lines.append(f"send      each owner their invitation, and their file in {target / handouts.OWNERS}")
    else:
        lines[0] += f"; the earlier files are in {target / earlier_handouts.PREVIOUS}"
        recipients = earlier_handouts.describe_changes(before, after)
        lines.append(f"send      {recipients or 'nothing, because no owner needs a new file'}")
    lines.append(f"start     {suggestions.command('apply', shlex.quote(str(target)))}")
    if (target / kustomization.FILE).exists():
        lines.append(f"          or kubectl apply --server-side -k {shlex.quote(str(target))}")
    if chosen.compares:
        rule = next(iter(proposed.values())).rule
        namespace, _, name = rule["approvedWith"].partition("/")
        lines.append(f"compare   {suggestions.command('report', rule['approvedWith'], '--compare')}")
        lines.append(f"          {suggestions.command('datasets', 'compare', name, '-n', namespace)}")
    new_files = [name for name in proposed if before.get(name) != after[name]]
    document = {"path": str(target), "clusters": list(proposed), "newFiles": new_files}
    output.result(form, "\n".join(lines), document)
