"""`hanse datasets offer`: offers a directory of a machine that has joined."""

from __future__ import annotations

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
    form: output.Form = output.Output.TEXT,
) -> None:
    """Offer a directory of this machine as a data set. Each training on it waits for `hanse approve`.

    It writes an EdgeDataset and an EdgePolicy into one file, which you can edit or remove. The hub learns the
    name, and nothing of the files. It needs `hanse join --machine`.

    Example: `hanse datasets offer heart-disease /srv/heart --examples 123`
    """
    from hanse.machine import offering

    node_config = {}
    for key, equals, value in (setting.partition("=") for setting in settings or ()):
        if not (key and equals):
            raise Refused(f"--node-config {key[:80]!r}: want KEY=VALUE")
        node_config[key] = yaml_text.value(value)
    offered = offering.offer(options.session(), name, directory, node_config=node_config, examples=examples)
    lines = [
        f"{offered.directory} is offered as {name}; its manifests are in {offered.file}",
        *(f"an app finds node_config[{key!r}] = {value!r}" for key, value in offered.node_config.items()),
        "each training waits for you; `hanse approve` lists them",
    ]
    document = {"dataset": name, "file": str(offered.file), "nodeConfig": dict(offered.node_config)}
    output.result(form, "\n".join(map(tables.plain, lines)), document)
