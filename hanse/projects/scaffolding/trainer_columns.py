"""Describes the columns of tables for the private template, whose edges tell the hub nothing about them."""

from __future__ import annotations

import collections
import dataclasses
import math
from collections.abc import Collection, Iterable
from pathlib import Path
from typing import Any

from federation.analytics.reader import censored, notation, row_reader
from federation.analytics.training import tasks
from federation.api import sentences
from hanse.common.session.errors import SimulationError

MINIMUM_ROWS = 5
"""A rarer text is no category: it may be a name."""
MAXIMUM_CATEGORIES = 100
_COUNTED_TEXTS = 10_000


@dataclasses.dataclass
class _Column:
    """Collects what the cells of one column show.

    texts: all cells that are no gaps, as the template compares them.
    """

    texts: collections.Counter[str] = dataclasses.field(default_factory=collections.Counter)
    text_count: int = 0
    limit_count: int = 0
    count: int = 0
    mean: float = 0.0
    squares: float = 0.0
    lowest: float = math.inf
    highest: float = -math.inf

    def add(self, cell: str) -> None:
        text = cell.strip().casefold().removesuffix(".0")
        if text in notation.NOT_MEASURED and text != "none":
            return
        if text in self.texts or len(self.texts) < _COUNTED_TEXTS:
            self.texts[text] += 1
        if not math.isfinite(value := _number(text)):
            self.text_count += 1
            self.limit_count += bool(censored.find_limit(text))
            return
        self.count += 1
        distance = value - self.mean
        self.mean += distance / self.count
        self.squares += distance * (value - self.mean)
        self.lowest, self.highest = min(self.lowest, value), max(self.highest, value)

    @property
    def has_numbers(self) -> bool:
        return self.count > self.text_count

    @property
    def has_limits(self) -> bool:
        """Whether some cells among numbers are such as >300. Bands such as 5-10 are other texts."""
        return self.limit_count > 0 and (
            self.has_numbers or (self.count > 0 and self.limit_count == self.text_count)
        )

    @property
    def deviation(self) -> float:
        return math.sqrt(self.squares / self.count)

    def scale(self, spread: float) -> list[float]:
        """Return middle and spread, with no more digits than the model needs."""
        spread = spread or 1.0
        decimals = 1 - math.floor(math.log10(spread))
        return [round(self.mean, decimals), round(spread, decimals)]


def describe(
    files: Iterable[Path], label: str, task: str, ignored: Collection[str] = ()
) -> tuple[dict[str, Any], list[str]]:
    """Return the content of columns.json, and sentences about it. Raises: SimulationError, OSError."""
    columns = collections.defaultdict[str, _Column](_Column)
    for file in files:
        layout = row_reader.layout(file)
        for chunk in row_reader.chunks(file, layout):
            for row in chunk:
                for name, cell in zip(layout.header, row, strict=True):
                    columns[name.casefold()].add(cell)
    description = {"label": label.casefold(), **_label(label, columns.pop(label.casefold()), task)}
    numbers, texts, unused = {}, {}, []
    for name in sorted(columns.keys() - map(str.casefold, ignored)):
        column = columns[name]
        common = column.texts.most_common(MAXIMUM_CATEGORIES)
        if column.has_numbers:
            # By its deviation alone, a rare value would be large, and use up its person's whole gradient.
            numbers[name] = column.scale(min((column.highest - column.lowest) / 4, 3 * column.deviation))
        elif categories := sorted(text for text, rows in common if rows >= MINIMUM_ROWS):
            texts[name] = categories
        else:
            unused.append(name)
    if limited := [name for name in (*numbers, *texts, *unused) if columns[name].has_limits]:
        raise SimulationError(
            f"--private: the trainer would take cells such as >300 in {sentences.listed(limited)} for "
            "missing values; replace them with numbers"
        )
    if not numbers and not texts:
        raise SimulationError(f"--private: no column beside {label} has plain numbers or categories; add one")
    notes = [
        "app/columns.json has classes, categories and scales from these rows, without protection; unless "
        "the rows are public, write that file from public knowledge",
    ]
    if unused:
        notes.append(
            f"not used, because they have no plain numbers or categories: {sentences.listed(unused)}"
        )
    return description | {"numbers": numbers, "texts": texts}, notes


def _label(name: str, column: _Column, task: str) -> dict[str, Any]:
    if task == tasks.CLASSIFICATION:
        return {"classes": sorted(column.texts)}
    if not column.has_numbers:
        raise SimulationError(f"--private: {name} has a unit, and the trainer reads plain numbers; remove it")
    return {"target": column.scale(column.deviation)}


def _number(text: str) -> float:
    try:
        return float(text.replace(",", "."))
    except ValueError:
        return math.nan
