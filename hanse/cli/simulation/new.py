"""`hanse new`: creates a small federation in a new directory, with an example or an existing Flower app."""

from __future__ import annotations

import dataclasses
import functools
import shlex
import shutil
import sys
from collections.abc import Collection, Mapping
from pathlib import Path
from typing import Annotated

import click
import typer

from federation.api import sentences
from hanse.apps.packages import cpu_index
from hanse.apps.partitions import image_parts, open_questions, schemes, table_parts
from hanse.cli.common import help_pages, options, output
from hanse.common.display import tables, wrapping
from hanse.common.session import suggestions
from hanse.projects.scaffolding import projects, study_template, templates, text_template

_LABEL_WIDTH = 10
_SHOWN_EDGES = _SHOWN_CLASSES = 10


@help_pages.grouped(
    {
        "App": "--app --template --private --masks",
        "Partitioning": "--partition --edges --by --dirichlet --label --person --time --seed",
        "Text and images": "--text --answer --base",
        "Studies": "--formula --family --group --derive --include --model --table-one",
    }
)
def new(
    directory: Annotated[
        Path | None,
        typer.Argument(
            metavar="DIR",
            help="The directory to create, which also gives the training its name (default: the name of "
            "TABLE).",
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
            help="Generate an app for tables (with the given library), images, text, or the regression table "
            "of a study.",
            metavar="NAME",
        ),
    ] = None,
    private: Annotated[
        bool,
        typer.Option(
            "--private",
            help="With the torch template, create a DP-SGD trainer and edges that add noise. It reads "
            "numbers and categories from CSV or Parquet files.",
        ),
    ] = False,
    table: Annotated[
        Path | None,
        typer.Option(
            "--partition",
            metavar="TABLE",
            help="Split this CSV, Parquet or Excel file, or this folder of images, among the edges. Tables "
            f"can have up to {table_parts.MAX_BYTES >> 30} GiB and {table_parts.MAX_ROWS:,} rows, and use "
            "the sklearn template by default.",
        ),
    ] = None,
    edges: Annotated[
        int | None,
        typer.Option(
            "--edges",
            "--sites",
            help=f"The number of edges, up to {schemes.MAX_EDGES:,} (default: {schemes.DEFAULT_EDGES}). With "
            "--app alone, the default is what the app asks for, or 2.",
        ),
    ] = None,
    by: Annotated[
        str,
        typer.Option(
            metavar="COLUMN",
            help="Create one edge for each value of this column. With --edges, keep each value's rows "
            "together.",
        ),
    ] = "",
    dirichlet: Annotated[
        float | None,
        typer.Option(
            metavar="ALPHA",
            help="Create non-IID partitions, from very skewed (0.1) to almost IID (100). Each edge gets at "
            f"least {schemes.MIN_ROWS} rows.",
        ),
    ] = None,
    label: Annotated[
        str, typer.Option(metavar="COLUMN", help="The column to predict (default: the last one).")
    ] = "",
    person: Annotated[
        str,
        typer.Option(
            metavar="COLUMN",
            help="The column that identifies a person, whose rows a template holds out together, or `none` "
            "(default: one such as patient_id, or the --by column with --edges).",
        ),
    ] = "",
    time: Annotated[
        str,
        typer.Option(
            metavar="COLUMN",
            help="The column with each row's time, or `none` if time does not matter. A template holds out "
            "the latest rows, and with --app the rows keep their order.",
        ),
    ] = "",
    text: Annotated[
        str, typer.Option(metavar="COLUMN", help="The column that contains the text, for the text template.")
    ] = "",
    answer: Annotated[
        str,
        typer.Option(
            metavar="COLUMN",
            help="Tune a language model to write this column, instead of predicting --label.",
        ),
    ] = "",
    base: Annotated[
        str,
        typer.Option(
            metavar="MODEL",
            help="The pretrained model, as a Hugging Face name or a folder (default: "
            f"{text_template.CLASSIFIER}, {text_template.LANGUAGE_MODEL} with --answer, or "
            "timm/resnet18.a1_in1k for images).",
        ),
    ] = "",
    formula: Annotated[
        str, typer.Option(help='The main model, such as "death ~ age + sex + C(stage)".', metavar="FORMULA")
    ] = "",
    family: Annotated[
        str, typer.Option(help=f"The model's family: {', '.join(study_template.FAMILIES)}.", metavar="NAME")
    ] = "",
    group: Annotated[
        str, typer.Option(metavar="COLUMN", help="Stratify Table 1 and the survival curves by this column.")
    ] = "",
    derive: Annotated[
        list[str] | None,
        typer.Option(
            metavar="NAME=EXPRESSION",
            help='Add a derived column, such as "old = age >= 65". Can be repeated.',
        ),
    ] = None,
    include: Annotated[
        list[str] | None,
        typer.Option(
            metavar="CONDITION", help='An inclusion criterion, such as "age >= 18". Can be repeated.'
        ),
    ] = None,
    models: Annotated[
        list[str] | None,
        typer.Option(
            "--model",
            metavar="NAME:FORMULA",
            help='An additional model, such as "old: death ~ sex if age > 65". Can be repeated.',
        ),
    ] = None,
    table_one: Annotated[
        str,
        typer.Option(metavar="COLUMNS", help="The columns of Table 1 (default: those in the formula)."),
    ] = "",
    masks: Annotated[
        bool,
        typer.Option(
            "--masks",
            help="Require secure aggregation among all edges, so that the hub sees only their sums. Works "
            "with the study, sklearn and torch templates.",
        ),
    ] = False,
    seed: Annotated[int, typer.Option(help="The random seed for the partitions (default: 0).")] = 0,
    form: output.Form = output.Output.TEXT,
) -> None:
    """Create a project with an app, a training and edges.

    By default, this creates a small Flower app and three simulated edges with synthetic data, ready for
    `hanse simulate`. Use --app for your own app or scripts, or --template to train on your data without
    writing code. If a table leaves open who a person is or whether time matters, the command asks.

    Examples:
        # Create an example project
        hanse new prices
        # Train on a table, split among four edges
        hanse new heart --partition heart.csv --label disease --edges 4
        # Bring your own Flower app
        hanse new mine --app ../my-app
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
    create = functools.partial(
        projects.create,
        directory,
        app,
        template,
        table,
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
    try:
        created = create(scheme)
    except open_questions.OpenQuestions as refusal:
        if not (sys.stdin and sys.stdin.isatty()):
            raise
        answers = {question.option: _ask(question) for question in refusal.questions}
        created = create(
            dataclasses.replace(scheme, person=answers.get("person", person), time=answers.get("time", time))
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
    if sys.stdout.isatty():
        width = shutil.get_terminal_size().columns
        lines = [line if line == run else wrapping.wrap(line, width, _LABEL_WIDTH) for line in lines]
    output.result(form, "\n".join(lines), document)


def _ask(question: open_questions.Question) -> str:
    """Return the answer from the terminal. It has no default, because a hasty Enter would be a guess."""
    typer.echo(tables.plain(sentences.of_error(question.cause)), err=True)
    prompt = tables.plain(f"{question.prompt} ({', '.join(question.choices)})")
    return str(typer.prompt(prompt, err=True)).strip()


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
