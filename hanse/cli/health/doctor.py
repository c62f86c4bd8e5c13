"""`hanse doctor`: checks this machine, a hub or an edge, and says what to do about each fault."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated

import typer
from rich.console import Console

from hanse.cli.common import options, output, times
from hanse.edge import machines
from hanse.installation import edge_manifests

if TYPE_CHECKING:
    from hanse.simulation.lab import machine

POD_SECONDS = 120.0


def doctor(
    cluster: Annotated[
        bool, typer.Option("--cluster", help="Check the hub or edge of the current context.")
    ] = False,
    namespace: Annotated[
        str,
        typer.Option(
            "-n",
            "--namespace",
            metavar="NAMESPACE",
            help="The namespace of the hub or edge (default: hanse-system or hanse).",
        ),
    ] = "",
    hub: Annotated[
        str, typer.Option(metavar="HOST:PORT", help="The hub's address for edges (default: its Service's).")
    ] = "",
    timeout: Annotated[
        float | None, times.option("How long a pod may take to start or respond (default: 2m).")
    ] = None,
    strict: Annotated[
        bool, typer.Option("--strict", help="On a cluster, treat warnings and skipped checks as failures.")
    ] = False,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Check this machine, a hub or an edge for problems.

    Without options, this checks whether simulations and clusters can run on this machine, and changes
    nothing. The exit code is 1 if `hanse simulate` cannot run. On a standalone edge, it checks that edge
    instead.

    With --context, --kubeconfig or --cluster, it checks that hub or edge, and exits with 1 if a check fails.
    One short-lived pod tests the training image and the NetworkPolicies, and two more test whether they can
    share a temporary 1 GiB PVC, which SELinux may prevent. Checks that you have no permission for are
    skipped.

    Examples:
        # Check this machine
        hanse doctor
        # Check a hub
        hanse doctor --context hub
    """
    session = options.session()
    means_cluster = cluster or namespace or hub or session.names_cluster
    edge = None
    try:
        edge = None if means_cluster else machines.find(session)
    except machines.NeedsRoot:
        session.note("this machine is an edge; `sudo hanse doctor` checks it")
    if not means_cluster and edge is None:
        _check_machine(form)
        return
    from hanse.cli.health import cluster_report
    from hanse.upkeep.doctor import findings

    if hub:
        edge_manifests.address(hub)  # refuses what is no address
    if edge is not None:
        results = cluster_report.show_machine(session, edge, form)
    else:
        results = session.run(cluster_report.show, namespace, hub, timeout or POD_SECONDS, form)
    if findings.Result.FAILED in results or (strict and results != {findings.Result.OK}):
        raise typer.Exit(output.FAILED)


def _check_machine(form: output.Output) -> None:
    from hanse.simulation.lab import machine

    checks = machine.run_checks()
    if form.is_document:
        listed = [
            {
                "name": check.name,
                "wantedFor": check.wanted_for,
                "ok": check.passed,
                "found": check.finding,
                "toDo": check.to_do,
            }
            for check in checks
        ]
        output.show(form, listed)
    else:
        _show(checks)
    if not all(check.passed for check in checks if check.wanted_for == machine.PROCESSES):
        raise typer.Exit(output.FAILED)


def _show(checks: Sequence[machine.Check]) -> None:
    console = Console(highlight=False, soft_wrap=True)
    for group in dict.fromkeys(check.wanted_for for check in checks):
        console.print(f"for {group}:", markup=False)
        for check in (check for check in checks if check.wanted_for == group):
            console.print(f"  {'ok' if check.passed else 'no':3} {check.name}: {check.finding}", markup=False)
            if check.to_do:
                console.print(f"      {check.to_do}", markup=False)
