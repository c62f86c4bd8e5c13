"""Turns rows into numbers. Each row is read alone, by the public facts in columns.json:

    {"label": "outcome", "classes": ["healthy", "ill"],    a regression has "target": [middle, spread]
     "numbers": {"weight": [middle, spread]}, "texts": {"sex": ["f", "m"]}}

Names are in lower case. A good spread is a quarter of the usual range. A cell that is no number, or none of
the categories, counts as a gap. A comma in a number is a decimal comma. A row without a known label is left
out.
"""

import csv
import json
import math
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path

import torch

COLUMNS = json.loads((Path(__file__).parents[1] / "columns.json").read_bytes())
CLASSES = COLUMNS.get("classes", [])

Row = Mapping[str, object]
Examples = tuple[torch.Tensor, torch.Tensor]


def number(text: object) -> float:
    """Return NaN for a gap."""
    try:
        value = float(str(text).replace(",", "."))
    except ValueError:
        return math.nan
    return value if math.isfinite(value) else math.nan


def category(text: object) -> str:
    """Return the same for Yes and yes, and for 1 and 1.0."""
    return str(text).strip().casefold().removesuffix(".0")


def features(row: Row) -> list[float]:
    """Return each number scaled and with a flag for a gap, and a flag for each category."""
    values: list[float] = []
    for name, (middle, spread) in COLUMNS["numbers"].items():
        value = (number(row.get(name, "")) - middle) / spread
        values += [0.0, 1.0] if math.isnan(value) else [value, 0.0]
    for name, categories in COLUMNS["texts"].items():
        values += [float(category(row.get(name, "")) == category(text)) for text in categories]
    return values


def target(row: Row) -> float | None:
    """Return the number of the row's class, or its scaled label; None if it has neither."""
    label = row.get(COLUMNS["label"], "")
    if CLASSES:
        return next((place for place, name in enumerate(CLASSES) if category(name) == category(label)), None)
    middle, spread = COLUMNS["target"]
    return None if math.isnan(number(label)) else (number(label) - middle) / spread


def examples(rows: Iterable[Row]) -> Examples:
    """Return features and targets as tensors. Raises ValueError if no row has a label."""
    rows = [row for row in rows if target(row) is not None]
    if not rows:
        raise ValueError(f"no row has a value of {COLUMNS['label']} that columns.json knows")
    return torch.tensor(list(map(features, rows))), torch.tensor(list(map(target, rows)))


def persons(path: str) -> Iterator[list[Row]]:
    """Yield the rows of each person, from the file that the edge writes for a reviewed trainer."""
    with Path(path).open(encoding="ascii") as lines:
        yield from (json.loads(line)["rows"] for line in lines)


def table_rows(place: str | Path, *, skips_bad_rows: bool = False) -> Iterator[Row]:
    """Yield the rows of CSV and Parquet files. A reviewed trainer does not call this.

    skips_bad_rows: a row that is not UTF-8 is no error, which would cost other people their rows.
    """
    place = Path(place)
    for path in sorted(place.rglob("*")) if place.is_dir() else [place]:
        if path.suffix.lower() == ".parquet":
            from arro3.io import read_parquet

            rows: Iterable[Row] = read_parquet(path).read_all().to_struct_array().to_pylist()
        elif path.suffix.lower() in (".csv", ".tsv"):
            text = path.read_text("utf-8-sig", "replace" if skips_bad_rows else "strict")
            lines = text.splitlines(keepends=True)
            all_rows = csv.DictReader(lines, delimiter=max(",;\t|", key="".join(lines[:1]).count))
            rows = (row for row in all_rows if "\N{REPLACEMENT CHARACTER}" not in str(row))
        else:
            continue
        for row in rows:
            yield {" ".join(str(name).split()).casefold(): cell for name, cell in row.items()}
