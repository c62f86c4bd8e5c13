"""`hanse datasets reload`: all clients of an edge read a dataset again."""

from __future__ import annotations

from typing import Annotated

import typer

from federation.api import sentences
from hanse.cli.common import options, output
from hanse.edge import access
from hanse.edge.datasets import reloads
from hanse.installation import edge_manifests


def reload(
    dataset: Annotated[str, typer.Argument(metavar="DATASET", help="The dataset, by its spec.name.")],
    namespace: options.EdgeNamespace = edge_manifests.NAMESPACE,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Make your edge's clients reread a changed dataset.

    Trainings continue in their current rounds, and a bucket is fetched again. The command returns once no
    client has the old data open.

    Examples:
        # Reload after replacing the files
        hanse datasets reload heart-disease
    """
    result = access.run(options.session(), namespace, reloads.reload, dataset)
    outcome = f"No client has the earlier data of {dataset} open."
    if result.trainings:
        outcome += f" The agent starts new clients for {sentences.listed(result.trainings)}."
    document = {"dataset": dataset, "trainings": result.trainings, "cautions": result.cautions}
    output.result(form, "\n".join([outcome, *result.cautions]), document)
