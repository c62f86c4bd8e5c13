"""`hanse datasets offer`: offers a directory of a machine that has joined."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Annotated

import typer

from federation.api import yaml_text
from hanse.cli.common import options, output
from hanse.display import tables
from hanse.session.errors import Refused


def offer(
    name: Annotated[str, typer.Argument(metavar="NAME", help="The name by which trainings select the data.")],
    directory: Annotated[
        Path, typer.Argument(metavar="DIRECTORY", help="Clients can read all that is in it.")
    ],
    settings: Annotated[
        list[str] | None,
        typer.Option(
            "--node-config",
            metavar="KEY=VALUE",
            help="What the app finds in context.node_config; can be repeated. $(MOUNT_PATH) stands for the "
            "directory (default: data, with the path of its only file or else of the directory).",
        ),
    ] = None,
    examples: Annotated[
        int | None, typer.Option(min=0, metavar="N", help="Tell the hub this number of examples.")
    ] = None,
    person: Annotated[
        str,
        typer.Option(metavar="COLUMN", help="The column that has the same value in all rows of a person."),
    ] = "",
    allow: Annotated[
        list[str] | None,
        typer.Option(
            metavar="COLUMN", help="Let templates use only this column; can be repeated (default: all)."
        ),
    ] = None,
    deny: Annotated[
        list[str] | None,
        typer.Option(metavar="COLUMN", help="Let no template use this column; can be repeated."),
    ] = None,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Offer a directory of this machine as a data set. Each training on it waits for `hanse approve`.

    It writes an EdgeDataset and an EdgePolicy into one file, which you can edit or remove. The hub learns the
    name, and nothing of the files. It warns of columns that look personal. It needs `hanse join --machine`.

    Example: `hanse datasets offer heart-disease /srv/heart --examples 123`
    """
    from hanse.machine import offering

    node_config = {}
    for key, equals, value in (setting.partition("=") for setting in settings or ()):
        if not (key and equals):
            raise Refused(f"--node-config {key[:80]!r}: want KEY=VALUE")
        node_config[key] = yaml_text.value(value)
    columns = {key: value for key, value in {"person": person, "allow": allow, "deny": deny}.items() if value}
    offered = offering.offer(
        options.session(), name, directory, node_config=node_config, examples=examples, columns=columns
    )
    warnings, proposal = offered.advice.warnings, offered.advice.proposal
    lines = [
        f"{offered.directory} is offered as {name}; its manifests are in {offered.file}",
        *(f"an app finds node_config[{key!r}] = {value!r}" for key, value in offered.node_config.items()),
        *(f"warning: {warning}" for warning in warnings),
        *[f"if that is right, write below `spec:` of the EdgeDataset:  columns: {proposal}"] * bool(proposal),
        "each training waits for you; `hanse approve` lists them",
    ]
    document: dict[str, object] = {
        "dataset": name,
        "file": str(offered.file),
        "nodeConfig": dict(offered.node_config),
    }
    document |= {"warnings": list(warnings), "proposedColumns": json.loads(proposal or "null")}
    output.result(form, "\n".join(map(tables.plain, lines)), document)
