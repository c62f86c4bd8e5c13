"""`hanse datasets upload`: files from this machine into a claim of the edge."""

from __future__ import annotations

import pathlib
from typing import Annotated

import typer

from hanse.cli.common import options, output
from hanse.edge.datasets import uploads
from hanse.installation import edge_manifests


def upload(
    source: Annotated[
        pathlib.Path,
        typer.Argument(metavar="DIRECTORY", help="The directory with the files, or one file."),
    ],
    claim: Annotated[str, typer.Argument(metavar="CLAIM", help="The PersistentVolumeClaim.")],
    folder: Annotated[
        str,
        typer.Option(metavar="PATH", help="The target folder, created if needed (default: the PVC's root)."),
    ] = "",
    replace: Annotated[
        bool, typer.Option("--replace", help="Overwrite files in the PVC whose content differs.")
    ] = False,
    change_group: Annotated[
        bool,
        typer.Option(
            "--change-group", help="Let Kubernetes give every file in the PVC Hanse's group and group access."
        ),
    ] = False,
    image: Annotated[
        str,
        typer.Option(metavar="IMAGE", help="An image that contains Python (default: the agent's)."),
    ] = "",
    namespace: options.EdgeNamespace = edge_manifests.NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Copy files into a PersistentVolumeClaim (PVC).

    Paths stay relative to DIRECTORY. Files that the PVC already contains are skipped, so you can repeat the
    command after an interruption. If a file in the PVC has different content, nothing is sent unless you add
    --replace.

    Examples:
        # Copy a directory into a PVC
        hanse datasets upload ./heart heart-data
        # Copy it into one folder of the PVC
        hanse datasets upload ./a plant --folder line-a
    """
    session = options.session()
    result = session.run(
        uploads.upload,
        namespace,
        source,
        claim,
        replace=replace,
        image=image,
        folder=folder,
        change_group=change_group,
    )
    sent, size, same = result.copied, result.copied_bytes, result.unchanged
    unchanged_note = f"; {same} {'was' if same == 1 else 'were'} there already" if same else ""
    count = f"{len(sent)} {'file' if len(sent) == 1 else 'files'}"
    target = f"folder {folder} of PVC {claim}" if folder else f"PVC {claim}"
    message = f"{count} copied into {target} ({size} bytes){unchanged_note}"
    output.result(form, message, {"claim": claim, "copied": list(sent), "unchanged": same, "bytes": size})
