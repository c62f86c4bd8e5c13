"""The part of `hanse datasets offer --from` that updates a dataset which is offered already."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import typer

from federation.api.text import yaml_text
from hanse.cli.common import output
from hanse.common.session.errors import Refused
from hanse.common.session.session import Session
from hanse.edge import machines
from hanse.edge.datasets import offered, proposals, updates
from hanse.edge.reviews import hidden_text


def run(
    session: Session,
    machine: machines.Machine | None,
    earlier: offered.Offered,
    proposal: proposals.Proposal,
    directory: Path,
    options: Mapping[str, Mapping[str, Any]],
    *,
    yes: bool,
) -> dict[str, Any]:
    """Show the difference, and store it if the owner agrees. Return the dataset's spec. Raises: Refused.

    options: the fields of the dataset that the owner has passed.
    """
    current = earlier.documents[0]["spec"]
    path = current["volume"].get("hostPath", {}).get("path")
    if machine is not None and (machine.at.resources / (path or "")).resolve() != directory:
        raise Refused(f"{proposal.name} offers {path}; pass that directory, or change it in {earlier.file}")
    chosen = {field: dict(values) for field, values in options.items() if values}
    person = proposal.data.get("columns", {}).get("person")
    if person and "person" not in current.get("columns", {}):  # a further column may identify people
        chosen["columns"] = {"person": person, **chosen.get("columns", {})}
    update = updates.plan(earlier.documents, proposal.record, chosen)
    for line in (*update.difference, *(f"warning: {text}" for text in (*update.notes, *proposal.warnings))):
        typer.echo(hidden_text.visible(line, is_code=True), err=True)
    if not update.difference:
        session.note(f"the file changes nothing in {proposal.name}")
    elif earlier.is_managed:
        typer.echo(yaml_text.dump(map(updates.strip, update.documents)), nl=False)
        raise Refused(
            "nothing was changed, because a GitOps tool manages these objects; commit the manifests above"
        )
    else:
        output.confirm(f"Update {proposal.name} as shown?", yes=yes, verb="update")
        offered.replace(session, earlier, update)
    spec: dict[str, Any] = update.documents[0]["spec"]
    return spec
