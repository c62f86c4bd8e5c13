"""`hanse new`: creates a small federation in a new directory, with an example or an existing Flower app."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Annotated

import click
import typer

from federation.api import sentences
from hanse.apps import cpu_index
from hanse.cli.common import options, output
from hanse.display import tables
from hanse.partitions import image_parts, schemes, table_parts
from hanse.scaffolding import projects, study_template, templates, text_template
from hanse.session import suggestions

_SHOWN_EDGES = _SHOWN_CLASSES = 10


def new(
    directory: Annotated[
        Path | None,
        typer.Argument(
            metavar="DIR",
            help="The directory to create. The training is named after it (default: like TABLE).",
        ),
    ] = None,
    app: Annotated[
        Path | None,
        typer.Option(
            "--app",
            metavar="APP",
            help="Copy this Flower app, or these scripts that call start_client or start_simulation.",
        ),
    ] = None,
    template: Annotated[
        templates.Template | None,
        typer.Option(
            help="Create an app that predicts a class or a number from any tables, with this library. It "
            "takes texts, dates, units, missing values, and several CSV, Parquet or Excel files for each "
            "edge. `images` creates an app for one folder of images for each class. `text` creates one that "
            "tunes a pretrained model on texts. `study` creates one for the regression table of a paper."
        ),
    ] = None,
    private: Annotated[
        bool,
        typer.Option(
            "--private",
            help="With --template torch: create a DP-SGD trainer that clips each person's gradient, and "
            "edges that add noise to its sums. It takes numbers and categories from CSV or Parquet files.",
        ),
    ] = False,
    table: Annotated[
        Path | None,
        typer.Option(
            "--partition",
            metavar="TABLE",
            help="Divide this CSV, Parquet or Excel file evenly among the edges, for --app or --template "
            f"(default: sklearn). Up to {table_parts.MAX_BYTES >> 30} GiB and {table_parts.MAX_ROWS:,} rows. "
            "A folder of images is divided in the same way.",
        ),
    ] = None,
    edges: Annotated[
        int | None,
        typer.Option(
            "--edges",
            "--sites",
            help=f"The number of partitions, up to {schemes.MAX_EDGES:,} (default: "
            f"{schemes.DEFAULT_EDGES}). For --app without --partition, the number of edges (default: as the "
            "app asks, or 2).",
        ),
    ] = None,
    by: Annotated[
        str,
        typer.Option(
            metavar="COLUMN",
            help="Make an edge of each value. With --edges, keep the rows of each value together.",
        ),
    ] = "",
    dirichlet: Annotated[
        float | None,
        typer.Option(
            metavar="ALPHA",
            help="Make non-IID partitions, with each class divided by a Dirichlet distribution: 0.1 is "
            "very skewed, 100 almost IID. The largest edges fill up those with fewer than "
            f"{schemes.MIN_ROWS} rows.",
        ),
    ] = None,
    label: Annotated[
        str, typer.Option(metavar="COLUMN", help="The column to predict (default: the last one).")
    ] = "",
    person: Annotated[
        str,
        typer.Option(
            metavar="COLUMN",
            help="The column that names a row's person. A template holds out all rows of a person, or none "
            "(default: that of --by, with --edges).",
        ),
    ] = "",
    time: Annotated[
        str,
        typer.Option(
            metavar="COLUMN",
            help="The column with each row's time, for readings over time. A template then holds out the "
            "latest rows, and with --app the rows keep their order.",
        ),
    ] = "",
    text: Annotated[
        str, typer.Option(metavar="COLUMN", help="For the template text: the column with the texts.")
    ] = "",
    answer: Annotated[
        str,
        typer.Option(
            metavar="COLUMN",
            help="With --text, in place of --label: tune a language model to write this column.",
        ),
    ] = "",
    base: Annotated[
        str,
        typer.Option(
            metavar="MODEL",
            help="For texts and images: the pretrained model, as a name of Hugging Face or a folder "
            f"(default: {text_template.CLASSIFIER}; with --answer {text_template.LANGUAGE_MODEL}; for images "
            "timm/resnet18.a1_in1k).",
        ),
    ] = "",
    formula: Annotated[
        str, typer.Option(help='For a study: its model, such as "death ~ age + sex + C(stage)".')
    ] = "",
    family: Annotated[
        str, typer.Option(help=f"For a study: one of {', '.join(study_template.FAMILIES)}.")
    ] = "",
    group: Annotated[
        str, typer.Option(metavar="COLUMN", help="For a study: divides Table 1 and the survival curves.")
    ] = "",
    derive: Annotated[
        list[str] | None,
        typer.Option(
            metavar="NAME=EXPRESSION",
            help='For a study: a new column, such as "old = age >= 65"; can be repeated.',
        ),
    ] = None,
    include: Annotated[
        list[str] | None,
        typer.Option(
            metavar="CONDITION", help='For a study: a criterion, such as "age >= 18"; can be repeated.'
        ),
    ] = None,
    models: Annotated[
        list[str] | None,
        typer.Option(
            "--model",
            metavar="NAME: FORMULA",
            help='For a study: a further model, such as "old: death ~ sex if age > 65"; can be repeated.',
        ),
    ] = None,
    table_one: Annotated[
        str,
        typer.Option(
            metavar="COLUMNS", help="For a study: the columns of Table 1 (default: those of the formula)."
        ),
    ] = "",
    masks: Annotated[
        bool,
        typer.Option(
            "--masks",
            help="For a study, sklearn or torch: let each owner demand secure aggregation among all edges. "
            "The hub then reads only their sums, and a small edge can add its rare classes and levels.",
        ),
    ] = False,
    seed: Annotated[int, typer.Option(help="The same seed gives the same partitions.")] = 0,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Create a small Flower app with a training and three simulated edges, ready to run.

    With --app, the training is for your own app or scripts, and each edge has a directory for data.

    Examples: `hanse new prices`, `hanse new study --template sklearn`, `hanse new mine --app ../my-app`
    """
    if directory is None:
        if table is None:
            raise click.UsageError("Missing argument 'DIR'", click.get_current_context())
        directory = Path(table.name.partition(".")[0] or projects.NAME)
        if table.is_dir():  # its own name is taken
            directory = Path(f"{table.resolve().name}-federated")
    scheme = schemes.Scheme(
        edges=edges, by=by, dirichlet=dirichlet, label=label, seed=seed, person=person, time=time
    )
    created = projects.create(
        directory,
        app,
        template,
        table,
        scheme,
        reporter=options.session().reporter,
        is_private=private,
        texts=text_template.Columns(text, answer),
        base=base,
        has_masks=masks,
        question=study_template.Question(
            formula,
            family,
            group,
            "; ".join(derive or ()),
            "; ".join(include or ()),
            "; ".join(models or ()),
            table_one,
        ),
    )
    template, partition = created.template, created.partition
    document: dict[str, object] = {"path": str(directory), "training": created.name}
    run = f"run it    {suggestions.command('simulate', shlex.quote(str(directory)))}"
    if isinstance(partition, image_parts.Partition):
        sizes = partition.rows.values()
        document |= {"rows": partition.rows, "notes": partition.notes}
        lines = [
            f"{directory} has a training and {len(sizes)} edges with {_span(sizes)} of the "
            f"{sum(sizes):,} images of {table}",
            *(f"note      {note}" for note in partition.notes),
            run,
        ]
        if created.about_data:
            lines.append(f"next      {created.about_data}")
    elif partition:
        sizes = partition.rows.values()
        document |= {"rows": partition.rows, "notes": partition.notes}
        document |= {"label": partition.label, "task": partition.task} if partition.task else {}
        settings = f"{directory / 'training.yaml'} sets label, task and ignore"
        if private:
            settings = f"{directory / 'app' / 'columns.json'} lists the columns"
        lines = [
            f"{directory} has a training and {len(sizes)} edges with {_span(sizes)} of the "
            f"{sum(sizes):,} rows of {table}",
            *(f"note      {tables.plain(note)}" for note in partition.notes),
            run,
            f"next      it predicts {partition.label!r} by {partition.task}; {settings}"
            if partition.task
            else f"next      `hanse handout {directory}` then writes what the owners of real edges need"
            if template
            else f"next      {created.about_data}",
        ]
    elif app is None:
        lines = [
            f"{directory} has a Flower app, a training and three edges with synthetic data",
            run,
            f"next      {directory / 'README.md'} describes how to train with your own data",
        ]
    else:
        lines = [
            f"{directory} has a copy of {app}, a training and {len(created.edges)} edges",
            run,
            f"next      {created.about_data}",
        ]
    if partition and scheme.dirichlet:
        document |= {"label": partition.label, "classes": partition.classes}
        lines[1:1] = _describe_classes(partition.label, partition.classes)
    if about_torch := cpu_index.adopt(directory / "app"):
        document["packages"] = about_torch
        lines.insert(lines.index(run) + 1, f"packages  {about_torch}")
    if template is not None and template.missing_package not in ("", "torch"):
        lines.insert(
            lines.index(run) + 1,
            f"packages  the first run fetches {template.missing_package} and locks its version",
        )
    output.result(form, "\n".join(lines), document)


def _describe_classes(label: str, classes: Mapping[str, Mapping[str, int]]) -> list[str]:
    lines = [f"classes   by {tables.plain(label)}, with the number of rows in brackets:"]
    for edge, rows_by_class in list(classes.items())[:_SHOWN_EDGES]:
        counts = [f"{name} ({rows:,})" for name, rows in rows_by_class.items()]
        lines.append(f"          {edge}: {tables.plain(sentences.listed(counts, _SHOWN_CLASSES))}")
    if len(classes) > _SHOWN_EDGES:
        lines.append(f"          and {len(classes) - _SHOWN_EDGES} more edges, which -o json lists")
    return lines


def _span(sizes: Collection[int]) -> str:
    least, most = min(sizes), max(sizes)
    return f"{least:,} each" if least == most else f"{least:,} to {most:,}"
