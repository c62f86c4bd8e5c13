"""The settings and the made-up data of the template `text`."""

from __future__ import annotations

import dataclasses
import json
import random
from pathlib import Path

from federation.analytics import reading, settings
from federation.analytics.disclosure import limits
from federation.analytics.reader import notation
from federation.api import sentences
from hanse.scaffolding.partitions import table_parts
from hanse.session.errors import Refused

CLASSIFIER = "sentence-transformers/all-MiniLM-L6-v2"
"""Apache-2.0 and 90 MB. It has learnt the meaning of English sentences, and trains on a laptop."""
LANGUAGE_MODEL = "HuggingFaceTB/SmolLM2-135M"
"""Apache-2.0 and 270 MB, with published training data. Larger models of its family have the same form."""
MAXIMUM_CLASSES = 50
"""As in the template's options.py."""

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


def format_run_config(columns: Columns, table: Path | None, partition: table_parts.Partition | None) -> str:
    """Return the lines below spec.app.runConfig. Raises: Refused, OSError."""
    if table is None or partition is None:
        values = {"text": "text", "label": "team", "classes": settings.listed(_PROBLEMS), "person": ""}
    else:
        text = notation.name(columns.text)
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
            classes = settings.listed(_find_classes(table, partition.label))
            values = {"text": text, "label": partition.label, "classes": classes}
        values["person"] = partition.person
    lines = [f"{key}: {json.dumps(value, ensure_ascii=False)}" for key, value in values.items()]
    lines += ["num-server-rounds: 5", "tune: lora  # or all; app/pyproject.toml has further settings"]
    return "".join(f"\n      {line}" for line in lines)


def _find_classes(table: Path, label: str) -> list[str]:
    """The training lists the classes, so that no edge has to send its own."""
    key = settings.name(label)
    try:
        counts = reading.read(
            table.absolute(), settings.Settings(label=key, limits=limits.NONE)
        ).count_common(key)
    except ValueError as error:
        raise Refused(f"--partition {table}: {error}") from error
    if not 2 <= len(counts) <= MAXIMUM_CLASSES:
        values = "one value" if len(counts) == 1 else f"{len(counts):,} different values"
        raise Refused(
            f"the label {label} has {values}, and a classifier needs 2 to "
            f"{MAXIMUM_CLASSES}; name another column with --label, or tune a language model with --answer"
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
