"""The settings and the made-up data of the template `text`."""

from __future__ import annotations

import dataclasses
import json
import random
from collections.abc import Mapping
from pathlib import Path

from federation.analytics import reading, settings
from federation.analytics.disclosure import limits
from federation.analytics.reader import notation
from federation.api import meta, sentences
from federation.apps import config
from hanse.apps.partitions import table_parts
from hanse.common.session.errors import Refused

CLASSIFIER = "sentence-transformers/all-MiniLM-L6-v2"
"""Apache-2.0 and 90 MB. It has learnt the meaning of English sentences, and trains on a laptop."""
LANGUAGE_MODEL = "HuggingFaceTB/SmolLM2-135M"
"""Apache-2.0 and 270 MB, with published training data. Larger models of its family have the same form."""
MAXIMUM_CLASSES = 1000
"""As in the template's options.py."""

_FEW_CLASSES = 50
"""A label with more values, most of them in one row, has answers or ids."""
_EXAMPLE_ROWS = 60
_PROBLEMS = {
    "billing": ("was charged twice", "has a wrong invoice", "costs more than agreed", "was never refunded"),
    "delivery": ("has not arrived", "went to another address", "is stuck in the depot", "came a week late"),
    "repair": ("does not switch on", "makes a loud noise", "has a cracked case", "stops after a minute"),
}
_PRODUCTS = ("lamp", "kettle", "printer", "drill", "radio", "heater", "camera", "mixer")
_OPENINGS = ("Hello, my", "Please help: the", "I am writing because my", "Our new", "Sadly, the")


@dataclasses.dataclass(frozen=True)
class Columns:
    """Holds the columns that the user has named. answer: for a language model, in place of a label."""

    text: str = ""
    answer: str = ""


def choose_settings(
    columns: Columns, table: Path | None, partition: table_parts.Partition | None
) -> dict[str, str]:
    """Return the settings that name the columns and the classes. Raises: Refused, OSError."""
    if table is None or partition is None:
        values = {"text": "text", "label": "team", "classes": settings.listed(_PROBLEMS), "person": ""}
    else:
        text = notation.name(settings.unquote(columns.text))
        if text not in partition.header:
            choices = sentences.listed(partition.header, 30)
            raise Refused(f"--text {columns.text}: {table} has no such column; it has {choices}")
        if text == partition.label:
            raise Refused(f"{text} is the column of the texts; name what to learn with --label or --answer")
        if text == partition.person:
            raise Refused(f"{text} is the column of the persons; name that of the texts with --text")
        if columns.answer:
            values = {"text": text, "answer": partition.label}
        else:
            classes = settings.listed(_find_classes(table, partition))
            values = {"text": text, "label": partition.label, "classes": classes}
        values["person"] = partition.person
    return values


def place_settings(values: Mapping[str, str], app: Path) -> str:
    """Return the lines below spec.app.runConfig. Classes that are too long for it go into the app.

    Raises: OSError.
    """
    lines = []
    for key, value in values.items():
        quoted = json.dumps(value, ensure_ascii=False)
        if key == "classes" and len(value) > meta.MAXIMUM_SCALAR_CHARACTERS:
            project = app / config.PROJECT_FILE
            quoted = quoted.replace("\x7f", "\\u007f")  # the one character that TOML refuses and JSON keeps
            project.write_text(
                project.read_text("utf-8").replace('classes = ""', f"classes = {quoted}"), "utf-8"
            )
            lines.append(
                f"# app/{config.PROJECT_FILE} has the classes, because they are too long for this file"
            )
        else:
            lines.append(f"{key}: {quoted}")
    lines += ["num-server-rounds: 5", "tune: lora  # or all; app/pyproject.toml has further settings"]
    return "".join(f"\n      {line}" for line in lines)


def _find_classes(table: Path, partition: table_parts.Partition) -> list[str]:
    """The training lists the classes, so that no edge has to send its own. partition: gets a note."""
    label = partition.label
    key = settings.name(label)
    try:
        rows = reading.read(table.absolute(), settings.Settings(label=key, limits=limits.NONE))
    except ValueError as error:
        raise Refused(f"--partition {table}: {error}") from error
    counts = rows.count_common(key)
    if about_gaps := rows.describe_label_gaps():
        partition.notes.append(about_gaps)
    are_mostly_single = len(counts) > _FEW_CLASSES and 2 * len(counts) > len(rows)
    if not 2 <= len(counts) <= MAXIMUM_CLASSES or are_mostly_single:
        values = "one value" if len(counts) == 1 else f"{len(counts):,} different values"
        raise Refused(
            f"the label {label} has {values}, and a classifier needs 2 to {MAXIMUM_CLASSES:,} classes with "
            "several texts each; name another column with --label, or tune a language model with --answer"
        )
    return sorted(" ".join(name.splitlines()) for name in counts)


def example_table(edge: str) -> str:
    """Return made-up messages of customers as CSV, each with the team that should read it."""
    generator = random.Random(edge)  # noqa: S311 - the same example each time
    lines = ["text,team"]
    for _ in range(_EXAMPLE_ROWS):
        team = generator.choice(list(_PROBLEMS))
        words = (generator.choice(choices) for choices in (_OPENINGS, _PRODUCTS, _PROBLEMS[team]))
        lines.append(f'"{" ".join(words)}.",{team}')
    return "\n".join(lines) + "\n"
