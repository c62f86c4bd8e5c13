"""Reads an edge's tables, and turns their rows into numbers in the same way at all edges."""

import math
import zlib
from collections import Counter

import numpy as np

from .reader import notation, table_files, tables

MINIMUM_ROWS = 5  # a category or an average of fewer rows does not leave the edge
MAXIMUM_CLASSES = 50
MAXIMUM_CATEGORIES = 100  # of one column; the rarest count as missing


def read(path):
    """Return the rows of a CSV or Parquet file, or of all in a directory. A missing value is None."""
    rows = []
    for file in table_files.find({"data": path}):
        layout = tables.layout(file)
        numbers, names = tables.NumberReader(file, layout), [name.casefold() for name in layout.header]
        for chunk in tables.chunks(file, layout):
            for texts in chunk:
                values = (_value(text, numbers.read(text, place)) for place, text in enumerate(texts))
                rows.append(dict(zip(names, values, strict=True)))
    if not rows:
        raise ValueError(f"{path} has a header and no row")
    return rows


def _value(text, number):
    if number is not None:
        return number
    # "none" is more often a category than a gap.
    return None if text.lower() in notation.NOT_MEASURED and text.lower() != "none" else text


def category(value):
    """Return the same text for Yes and yes, and for 1 and 1.0."""
    return f"{value:.15g}" if isinstance(value, float) else (value or "").strip().casefold()


def _classes(values):
    """Return each class in its commonest spelling."""
    counts = Counter(value.strip() if isinstance(value, str) else category(value) for value in values)
    spellings = {}
    for name in sorted(counts, key=lambda name: (-counts[name], name)):
        spellings.setdefault(category(name), name)
    return sorted(spellings.values(), key=category)


def labelled(rows, label):
    """Return the rows that have a class."""
    usable = [row for row in rows if row.get(label) is not None]
    if not usable:
        raise ValueError(f"no row has a {label}; set label in training.yaml to one of {', '.join(rows[0])}")
    return usable


def split(rows, fraction):
    """Return rows for training and for validation. The order of the rows in the files does not matter."""
    if not 0 < fraction < 1:
        raise ValueError(f"validation-fraction is {fraction}; want a number between 0 and 1")
    shuffled = sorted(rows, key=lambda row: zlib.crc32(repr(sorted(row.items())).encode()))
    held_out = min(math.ceil(len(rows) * fraction), len(rows) - 1)
    return shuffled[held_out:], shuffled[:held_out]


def summarize(rows, held_out, label, ignored):
    """Return what the hub learns about the columns: the classes, sums of numbers, and common categories."""
    classes = _classes(row[label] for row in rows + held_out)
    if len(classes) > MAXIMUM_CLASSES:
        raise ValueError(
            f"{label} has {len(classes)} different values; set label in training.yaml to a column with at "
            f"most {MAXIMUM_CLASSES} classes"
        )
    names = dict.fromkeys(name for row in rows for name in row)
    summary = {"label": label, "classes": classes, "names": list(names), "sums": {}, "categories": {}}
    for name in (name for name in names if name != label and name not in ignored):
        values = [row[name] for row in rows if row.get(name) is not None]
        numbers = [value for value in values if isinstance(value, float)]
        if 2 * len(numbers) <= len(values):
            counts = Counter(map(category, values)).most_common(MAXIMUM_CATEGORIES)
            summary["categories"][name] = {text: count for text, count in counts if count >= MINIMUM_ROWS}
        elif len(numbers) >= MINIMUM_ROWS:
            summary["sums"][name] = [len(numbers), math.fsum(numbers), math.fsum(np.square(numbers))]
    return summary


def agree(summaries):
    """Return the columns of the model: label, classes, (mean, spread) of numbers, and categories of texts."""
    labels = sorted({summary["label"] for summary in summaries})
    if len(labels) > 1:
        raise ValueError(f"the last column is {' or '.join(labels)}; set label in training.yaml")
    classes = _classes(name for summary in summaries for name in summary["classes"])
    if not 2 <= len(classes) <= MAXIMUM_CLASSES:
        raise ValueError(
            f"{labels[0]} has {len(classes)} classes, want 2 to {MAXIMUM_CLASSES}; set another label"
        )
    columns = {"label": labels[0], "classes": classes, "numbers": {}, "texts": {}}
    for name in sorted({name for summary in summaries for name in summary["names"]}):
        sums = [summary["sums"][name] for summary in summaries if name in summary["sums"]]
        counts = sum((Counter(summary["categories"].get(name)) for summary in summaries), Counter())
        if sums and counts:
            raise ValueError(f"{name} has numbers at one edge and text at another; correct or ignore it")
        if sums:
            count, total, squares = np.sum(sums, axis=0)
            mean = total / count
            columns["numbers"][name] = [mean, math.sqrt(max(squares / count - mean**2, 0)) or 1.0]
        elif counts:
            columns["texts"][name] = sorted(text for text, _ in counts.most_common(MAXIMUM_CATEGORIES))
    if not columns["numbers"] and not columns["texts"]:
        raise ValueError(f"no column has {MINIMUM_ROWS} numbers or equal texts at one edge; add rows")
    return columns


def features(rows, columns):
    """Return rows x features. A number is scaled, with a flag for a gap. Each category has a flag."""
    parts = []
    for name, (mean, spread) in columns["numbers"].items():
        values = np.array([_number(name, row.get(name)) for row in rows])
        parts += [np.nan_to_num((values - mean) / spread), np.isnan(values)]
    for name, categories in columns["texts"].items():
        texts = np.array([category(row.get(name)) for row in rows], object)
        parts += [texts == text for text in categories]
    return np.column_stack(parts).astype(np.float32)


def _number(name, value):
    if isinstance(value, str) and value.lower() != "none":
        raise ValueError(f"{name} has numbers and text; correct it, or add it to ignore in training.yaml")
    return value if isinstance(value, float) else math.nan


def examples(rows, columns):
    """Return the features and the number of each row's class."""
    names = [category(row[columns["label"]]) for row in rows]
    classes = [category(name) for name in columns["classes"]]
    if not set(names) <= set(classes):
        raise ValueError(f"{columns['label']} has other classes than {', '.join(columns['classes'])}")
    return features(rows, columns), np.array([classes.index(name) for name in names], np.int64)
