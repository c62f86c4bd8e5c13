"""`hanse leave`: removes a cluster or a machine from its federation."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Annotated

import typer

from hanse.cli.common import options, output, times
from hanse.edge import machines
from hanse.edge.membership import leave_notice, leaving
from hanse.installation import edge_manifests


def leave(
    namespace: options.EdgeNamespace = edge_manifests.NAMESPACE,
    purge: Annotated[
        bool,
        typer.Option(
            "--purge",
            help="Also delete the EdgeDatasets, the EdgePolicies and the copies of buckets, as well as the "
            "CRDs and ClusterRoles if no other namespace uses them.",
        ),
    ] = False,
    yes: Annotated[
        bool, typer.Option("-y", "--yes", help="Skip the confirmation that --purge asks for.")
    ] = False,
    timeout: Annotated[
        float, times.option("How long to wait for the pods to stop, such as 90s or 10m (default: 2m).")
    ] = 120.0,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Leave the federation.

    This notifies the hub, stops the agent and its clients, and deletes their credentials. Datasets and
    policies are kept unless you add --purge, which lists them and asks first. The namespace, your own PVCs
    and the audit log's PVC are always kept.

    On a standalone edge, it removes the service, and always keeps the audit log, the budgets and your data.

    Examples:
        # Leave, and keep your datasets and policies
        hanse leave
        # Remove those too, without a prompt
        hanse leave --purge -y
    """
    session = options.session()
    if (machine := machines.find(session)) is not None:
        from hanse.edge import machine_access

        for line in leaving.about_trainings(machine_access.OnMachine(session, machine).trainings()):
            typer.echo(line, err=True)
        _leave_machine(machine, purge=purge, yes=yes, timeout=timeout, form=form)
        return
    plan = session.run(leaving.plan, namespace, purge=purge)
    for line in plan.lines(namespace):
        typer.echo(line, err=True)
    if plan.purged:
        output.confirm("Delete all this?", yes=yes)
    deleted, notice = session.run(leaving.leave, namespace, plan, timeout=timeout), plan.notice
    purged = [leaving.named(item) for item in plan.purged]
    if form.is_document:
        result = {
            "namespace": namespace,
            "cluster": notice.cluster or None,
            "deleted": [*deleted, *purged],
            "hubTold": notice.is_delivered if notice.is_member else None,
            "remaining": plan.remaining,
        }
        output.show(form, result)
        return
    for line in _lines(namespace, deleted, purged, plan.remaining, notice):
        typer.echo(line)


def _leave_machine(
    machine: machines.Machine, *, purge: bool, yes: bool, timeout: float, form: output.Output
) -> None:
    from hanse.edge.machine import leaving as machine_leaving

    plan = machine_leaving.plan(machine, purge=purge)
    deleted, remaining = [*map(str, (*plan.deleted, *plan.purged))], [*map(str, plan.remaining)]
    if deleted:
        typer.echo("\n  ".join(["This deletes:", *deleted]), err=True)
    if plan.purged:
        output.confirm("Delete all this?", yes=yes)
    notice = machine_leaving.leave(plan, timeout=timeout)
    lines = [notice.sentence() if notice.is_member else f"{notice.name} is not a member of a federation"]
    if remaining:
        lines.append(f"still there: {', '.join(remaining)}; `hanse audit show` reads the audit log")
    is_told = notice.is_delivered if notice.is_member else None
    document = {"cluster": notice.cluster, "deleted": deleted, "hubTold": is_told, "remaining": remaining}
    output.result(form, "\n".join(lines), document)


def _lines(
    namespace: str,
    deleted: Sequence[str],
    purged: Sequence[str],
    remaining: Sequence[str],
    notice: leave_notice.Notice,
) -> Iterator[str]:
    """Return the result as lines of text. If the command is repeated, it contains only what is known now."""
    if deleted:
        yield f"left the federation; deleted {', '.join([*deleted, *purged])}"
    elif purged:
        yield f"there was no agent in namespace {namespace} any more; deleted {', '.join(purged)}"
    elif remaining:
        yield (
            f"there is no agent in namespace {namespace} any more; your own objects remain: "
            f"{', '.join(remaining)}; `hanse leave --purge` deletes EdgeDatasets, EdgePolicies and their CRDs"
        )
    else:
        yield f"there are no objects of Hanse in namespace {namespace}"
    if notice.is_member:
        yield notice.sentence()
    if deleted and not purged:
        yield (
            "EdgeDatasets, EdgePolicies, their CRDs and ClusterRoles, PVCs with datasets that were fetched, "
            "and the default-deny NetworkPolicy stay; `hanse leave --purge` deletes them, too"
        )
    if leaving.named(leaving.GATE_CLAIM) in remaining:
        yield f"the audit log stays on PVC {edge_manifests.GATE}; `hanse audit show` reads it"
    if purged:
        yield f"the namespace stays; `kubectl delete namespace {namespace}` deletes it with everything in it"
    if notice.is_member:
        yield (
            "the hub still lists this cluster; its administrator removes it with `kubectl delete "
            f"edgecluster {notice.name}`"
        )
