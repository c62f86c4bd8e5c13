"""Runs the checks of a cluster or of this machine's edge, and prints each finding as it comes."""

from __future__ import annotations

import collections

import typer

from hanse.cli.common import output
from hanse.common.session import suggestions
from hanse.common.session.session import Session
from hanse.edge import machine_access, machines
from hanse.upkeep.doctor import examination, installations, machine_checks
from hanse.upkeep.doctor.findings import Finding, Result

_COLOURS = {Result.OK: "green", Result.WARNING: "yellow", Result.FAILED: "red", Result.SKIPPED: None}


async def show(
    session: Session, namespace: str, hub_address: str, timeout_seconds: float, form: output.Output
) -> set[Result]:
    """Return the results that occurred. Raises: Refused, KubernetesError."""
    printed = _Findings(form)
    for side, deployment in await installations.deployments(session.api, namespace):
        installation = installations.Installation(session, side, deployment, hub_address, timeout_seconds)
        printed.begin(f"{side.name} in namespace {installation.namespace}:")
        async for name, finding in examination.findings_of(installation):
            printed.add(side.name, name, finding)
    return printed.end()


def show_machine(session: Session, machine: machines.Machine, form: output.Output) -> set[Result]:
    printed = _Findings(form)
    printed.begin(f"edge {machine.config.cluster} on this machine:")
    for name, finding in machine_checks.findings_of(machine_access.OnMachine(session, machine)):
        printed.add(installations.EDGE.name, name, finding)
    return printed.end()


class _Findings:
    def __init__(self, form: output.Output) -> None:
        self._form = form
        self._documents: list[dict[str, object]] = []
        self._counts = collections.Counter[Result]()

    def begin(self, title: str) -> None:
        if not self._form.is_document:
            typer.echo(title)

    def add(self, side: str, name: str, finding: Finding) -> None:
        self._counts[finding.result] += 1
        self._documents.append(_document(side, name, finding))
        if not self._form.is_document:
            _print(name, finding)

    def end(self) -> set[Result]:
        if self._form.is_document:
            output.show(self._form, self._documents)
        else:
            typer.echo(
                ", ".join(f"{result}: {self._counts[result]}" for result in Result if self._counts[result])
            )
        return set(self._counts)


def _document(side: str, name: str, finding: Finding) -> dict[str, object]:
    """Return the fields that a check of this machine has, and `result`."""
    return {
        "name": name,
        "wantedFor": side,
        "ok": finding.result is Result.OK,
        "result": finding.result,
        "found": finding.text,
        "toDo": finding.next_step,
    }


def _print(name: str, finding: Finding) -> None:
    result = typer.style(f"{finding.result:7}", fg=_COLOURS[finding.result])
    typer.echo(f"  {result} {name}: {suggestions.sentence(finding.text)}")
    if finding.next_step:
        typer.echo(f"{'':10}{suggestions.sentence(finding.next_step)}")
