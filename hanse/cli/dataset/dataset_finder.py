"""`hanse datasets find`: which clusters the hub would ask to take part in a training."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated, Any

import typer

from federation.api import training as training_api
from hanse.apps import packing
from hanse.cli.common import options, output
from hanse.common.display import tables
from hanse.common.session.errors import Refused
from hanse.hub.submitting import offers, selectors


def find(
    dataset: Annotated[
        str, typer.Argument(metavar="[NAME]", help="The dataset's name (default: all, or that of FILE).")
    ] = "",
    filename: Annotated[
        Path | None, typer.Option("-f", "--filename", metavar="FILE", help="A training's manifest.")
    ] = None,
    settings: options.Settings = None,
    labels: options.Labels = "",
    namespace: options.Namespace = "",
    form: output.Form = output.Output.TEXT,
) -> None:
    """Show which clusters offer a dataset and would be asked.

    Nothing is started. The MESSAGE column shows the rules that each owner publishes about what a training may
    send.

    Examples:
        # Find a dataset in one region
        hanse datasets find heart-disease -l region=europe
        # See whether a training would get enough clusters
        hanse datasets find -f training.yaml
    """
    session = options.session()
    resources = packing.read_manifest(filename, settings or []) if filename else []
    training = next((item for item in resources if isinstance(item, training_api.FederatedTraining)), None)
    if training is None and settings:
        raise Refused("--set changes the training of --filename; pass its manifest")
    selector = selectors.read(labels)
    if training is not None:
        dataset = dataset or training.spec.dataset
    answers = session.run(offers.find, dataset, training, selector, namespace)
    needed = training.spec.clusters.required if training else 1
    asked_count = sum(answer["asked"] for answer in answers)
    if form.is_document:
        document = {
            "asked": asked_count,
            "needed": needed,
            "enough": asked_count >= needed,
            "clusters": answers,
        }
        output.show(form, document)
        return
    if answers:
        typer.echo(tables.of_rows(list(map(_row, answers)), [] if form is output.Output.WIDE else ["LABELS"]))
    subject = f"the dataset {dataset}" if dataset else "a dataset"
    if training is not None:
        output.note(f"{asked_count} clusters would be asked, and {needed} are needed (spec.clusters.minimum)")
    elif not answers:
        output.note(f"no cluster offers {subject}{f' with the labels {labels}' if labels else ''}")


def _row(answer: dict[str, Any]) -> tables.Row:
    message = "" if answer["asked"] and answer["rules"] else answer["message"]
    return {
        "CLUSTER": answer["cluster"],
        "DATASET": answer["dataset"],
        "ASKED": "yes" if answer["asked"] else "no",
        "EXAMPLES": answer["examples"] or "",
        "LABELS": ",".join(f"{key}={value}" for key, value in sorted(answer["labels"].items())),
        "MESSAGE": " ".join([message, *answer["rules"], answer["earlier"]]),
    }
