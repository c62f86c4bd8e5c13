"""Decides which rows a model is not trained on. Pure.

Each row draws a lot between 0 and 1, and is held out if the lot is below the fraction. The lot is a hash, so
no other row changes it. What is hashed decides whether the figures are honest:

    with a person   the person's value alone, so that all its rows are on one side, at every edge
    otherwise       the cells that the model uses, the row's number among its equals, and the edge's seed

Without that number, all equal rows would be on one side, and a table of a few categories would lack whole
patterns in training. Without the seed, the same would hold for a pattern that each edge has once.
"""

from __future__ import annotations

import dataclasses
import hashlib
from collections.abc import Iterable

import numpy as np
import numpy.typing as npt

from federation.analytics import reading
from federation.analytics.reader import cells

Hashes = npt.NDArray[np.uint64]


@dataclasses.dataclass(frozen=True)
class Split:
    """Indices of rows, in an order that does not depend on the order in the files.

    persons: for each held-out row, the number of its person. lots: of all rows.
    """

    training: npt.NDArray[np.intp]
    held_out: npt.NDArray[np.intp]
    persons: npt.NDArray[np.intp]
    lots: Hashes


def split(
    table: reading.Table, names: Iterable[str], fraction: float, person: str = "", seed: object = 0
) -> Split:
    """Divide a table's rows by their lots.

    names: the label and the columns that the model uses. Raises: ValueError.
    """
    content = np.zeros(len(table), np.uint64)
    for name in names:
        content += np.where(table[name].is_gap, 0, _mixed(_hashes(table[name]) ^ np.uint64(_digest(name))))
    keys = _mixed(_mixed(content + np.uint64(_digest(str(seed)))) + _number_among_equals(content))
    lots = keys
    if person:
        if person not in table.columns:
            raise ValueError(f"no table has the column {person}; correct person in training.yaml")
        lots = np.where(table[person].is_gap, keys, _mixed(_hashes(table[person])))
    is_held_out = lots / 2.0**64 < fraction
    if is_held_out.all():  # an edge with very few rows still trains
        is_held_out[:] = False
    order = np.argsort(keys)
    held_out = order[is_held_out[order]]
    return Split(
        order[~is_held_out[order]], held_out, np.unique(lots[held_out], return_inverse=True)[1], lots
    )


def _digest(text: str) -> int:
    return int.from_bytes(hashlib.blake2b(text.encode(errors="replace"), digest_size=8).digest())


def _hashes(column: cells.Column) -> Hashes:
    of_texts = column.by_text(lambda text: _digest(cells.category(text)), 0, np.uint64)
    return np.where(np.isnan(column.numbers), of_texts, (column.numbers + 0.0).view(np.uint64))


def _mixed(values: Hashes) -> Hashes:
    """SplitMix64 (Steele, Lea and Flood 2014): each bit of the result depends on all bits of the value."""
    values = values + np.uint64(0x9E3779B97F4A7C15)
    values = (values ^ (values >> np.uint64(30))) * np.uint64(0xBF58476D1CE4E5B9)
    values = (values ^ (values >> np.uint64(27))) * np.uint64(0x94D049BB133111EB)
    return values ^ (values >> np.uint64(31))


def _number_among_equals(values: Hashes) -> Hashes:
    order, places = np.argsort(values, kind="stable"), np.arange(len(values))
    is_first = np.concatenate([[True], values[order][1:] != values[order][:-1]])
    numbers = np.empty(len(values), np.uint64)
    numbers[order] = places - np.maximum.accumulate(np.where(is_first, places, 0))
    return numbers
