"""Decides which rows a model is not trained on. Pure.

Each row draws a lot between 0 and 1, and is held out if the lot is below the fraction. The lot is a hash, so
no other row changes it. What is hashed decides whether the figures are honest:

    with a person   the person's original id alone, so that all their rows are on one side, at every edge
    otherwise       the cells that the model uses, so that all copies of a row are on one side, at every edge

In a table of a few categories, rows are equal by nature, and whole patterns would be missing from the
training. There the hash also has the row's number among its equals, and the edge's seed.

That is `draw_for_model`. `draw` knows only the person of the settings, and takes all equal rows for natural.
It is the split of a model whose schema has no `split`, which must never be evaluated on another.

Two settings choose other rows. With `folds`, the range of the lots is divided evenly, and one part is held
out. With `time`, the latest rows are held out, or all rows of the persons who came last.
"""

from __future__ import annotations

import dataclasses
import hashlib
import math
from collections.abc import Iterable, Sequence
from typing import Final

import numpy as np
import numpy.typing as npt

from federation.analytics import reading
from federation.analytics.disclosure.limits import Withheld
from federation.analytics.disclosure.persons import find_pairs
from federation.analytics.reader import cells
from federation.apps.errors import ShareableValueError

Hashes = npt.NDArray[np.uint64]

BLOCKS: Final = 10
"""Errors stay high or low for days, so a few long blocks are nearer to independent than many short ones."""
_LEAST_BLOCK_ROWS: Final = 5
_FEW_PATTERNS: Final = 1000
"""If the columns allow fewer patterns, even a small table has equal rows by chance."""
_MOST_COPIES, _LARGEST_SHARE_OF_COPIES = 20, 0.02
"""A usual row with more equals than both is a pattern of columns that repeat each other."""
_LEAST_SHARE_OF_CONFLICTS: Final = 0.1
"""Fewer rows with equal inputs and different labels may be mistakes among copies."""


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
    lottery = draw(table, names, person, seed)
    return lottery.hold_out(lottery.find_lowest(fraction))


@dataclasses.dataclass(frozen=True)
class Lottery:
    """Holds two hashes for each row. keys: order the rows. lots: are equal for the rows of a person."""

    keys: Hashes
    lots: Hashes

    def find_lowest(self, fraction: float) -> cells.Flags:
        return np.asarray(self.lots / 2.0**64 < fraction)

    def assign_folds(self, folds: int) -> cells.Indices:
        """Return each row's fold, from 0. Fold 0 of 5 has the rows that the fraction 0.2 holds out."""
        return np.searchsorted(np.arange(1, folds) / folds, self.lots / 2.0**64, side="right")

    def hold_out(self, is_held_out: cells.Flags) -> Split:
        if is_held_out.all():  # an edge with very few rows still trains
            is_held_out = ~is_held_out
        order = np.argsort(self.keys)
        held_out = order[is_held_out[order]]
        persons = np.unique(self.lots[held_out], return_inverse=True)[1]
        return Split(order[~is_held_out[order]], held_out, persons, self.lots)


def draw(table: reading.Table, names: Iterable[str], person: str, seed: object) -> Lottery:
    """Return the lots of a table's rows. See `split`."""
    keys = _number_rows(_hash_rows(table, names), seed)
    if not person:
        return Lottery(keys, keys)
    if person not in table.columns:
        raise ShareableValueError(f"no table has the column {person}; correct person in training.yaml")
    return Lottery(keys, np.where(table[person].is_gap, keys, _mixed(_hashes(table[person]))))


def draw_for_model(table: reading.Table, names: Sequence[str], person: str, seed: object) -> Lottery:
    """Return the lots of a table's rows.

    Args:
        table: As it was read, because each edge hides other cells.
        names: The label, followed by the model's inputs.
    """
    if person and person not in table.columns:
        raise ShareableValueError(f"no table has the column {person}; correct person in training.yaml")
    content = _hash_rows(table, names)
    lots = keys = _number_rows(content, seed)
    if not _are_equal_by_nature(table, names, content):
        lots = _mixed(_mixed(content + np.uint64(_digest("0"))))  # that of a first row with the seed 0
    if (ids := table.person_ids) is not None:
        lots = np.where(ids.is_gap, lots, _mixed(_hashes(ids)))
    return Lottery(keys, lots)


def _hash_rows(table: reading.Table, names: Iterable[str]) -> Hashes:
    content = np.zeros(len(table), np.uint64)
    for name in names:
        content += np.where(table[name].is_gap, 0, _mixed(_hashes(table[name]) ^ np.uint64(_digest(name))))
    return content


def _number_rows(content: Hashes, seed: object) -> Hashes:
    return _mixed(_mixed(content + np.uint64(_digest(str(seed)))) + _number_among_equals(content))


def _are_equal_by_nature(table: reading.Table, names: Sequence[str], content: Hashes) -> bool:
    """Whether the columns have so few values that equal rows are different cases, and not copies."""
    usual_equals = _find_chance_of_equals(content) * len(table)
    if usual_equals > max(_MOST_COPIES, _LARGEST_SHARE_OF_COPIES * len(table)):
        return True
    if usual_equals and _have_other_labels(_hash_rows(table, names[1:]), content):
        return True
    chance = 1.0
    for name in names:
        chance *= _find_chance_of_equals(_hashes(table[name]))
        if chance * max(_FEW_PATTERNS, len(table)) < 1:
            return False
    return True


def _have_other_labels(inputs: Hashes, content: Hashes) -> bool:
    """Whether rows with equal inputs often differ in their label, which copies never do."""
    equals = _count_equals(content)
    share_with_other_label = np.mean(_count_equals(inputs) > equals)
    return bool(share_with_other_label > max(_LEAST_SHARE_OF_CONFLICTS, np.mean(equals > 1) / 2))


def _count_equals(values: Hashes) -> cells.Indices:
    """Return for each row how many rows have its value."""
    _, places, counts = np.unique(values, return_inverse=True, return_counts=True)
    return counts[places]


def _find_chance_of_equals(values: Hashes) -> float:
    """Return the probability that two different rows have the same value."""
    counts = np.unique(values, return_counts=True)[1].astype(np.float64)
    return float(counts @ (counts - 1)) / max(len(values) * (len(values) - 1), 1)


def list_time_ranks(table: reading.Table) -> cells.Indices:
    """Return the rank of each row's time. Raises: Withheld if no row is later than another."""
    assert table.time_order is not None
    ranks = table.time_order.ranks
    if ranks.min() == ranks.max():
        raise Withheld("no later rows can be held out, because all have the same time; set another time")
    return ranks


def find_first_times(ranks: cells.Indices, ids: cells.Column) -> cells.Indices:
    """Return for each row the rank of its person's first time, or its own if it has no id."""
    persons = ids.category_indices()
    first_times = np.full(persons.max() + 1, ranks.max())
    np.minimum.at(first_times, persons, ranks)
    return np.where(ids.is_gap, ranks, first_times[persons])


def find_starts(table: reading.Table, person: str) -> cells.Indices:
    """Return what orders the rows under `draw`. Raises: Withheld if no row starts later than another."""
    ranks = list_time_ranks(table)
    starts = find_first_times(ranks, table[person]) if person else ranks
    if starts.min() == starts.max():
        raise Withheld(
            f'no later group can be held out, because all values of "{person}" begin at the same time; '
            "remove person from training.yaml to hold out the latest rows of each"
        )
    return starts


def find_starts_for_model(table: reading.Table, fraction: float) -> cells.Indices:
    """Return the persons' first times; the rows' own times if too few persons begin later than the rest.

    Raises:
        Withheld: The latest rows would only test whether the model recognizes their persons.
    """
    ranks = list_time_ranks(table)
    if table.person_ids is None:
        return ranks
    starts = find_first_times(ranks, table.person_ids)
    is_later = starts > starts.min()
    are_enough = is_later.mean() >= fraction / 2 and table.persons[is_later].are_enough
    if are_enough:
        return starts
    label = table[table.label]
    if label.count_categories() > 1 and belongs_to_persons(label, table.person_ids):
        raise Withheld(
            "the latest rows cannot be held out, because all persons begin together and each repeats one "
            "label, which their earlier rows give away; set `time: none` in training.yaml to hold out persons"
        )
    return ranks


def belongs_to_persons(label: cells.Column, ids: cells.Column) -> bool:
    """Whether each person's rows repeat one label, so that their earlier rows give away their later ones."""
    is_known = ~(label.is_gap | ids.is_gap)
    persons, labels = ids[is_known].category_indices(), label[is_known].category_indices()
    count = len(np.unique(persons))
    return count < len(persons) and len(find_pairs(persons, labels)[0]) == count


def find_cut_off(starts: cells.Indices, fraction: float) -> int:
    """Return the earliest start to hold out. Equal starts stay together, and the first is trained on."""
    ordered = np.sort(starts)
    wanted = ordered[len(ordered) - math.ceil(fraction * len(ordered))]
    return int(max(wanted, ordered[ordered > ordered[0]][0]))


def assign_blocks(starts: cells.Indices) -> cells.Indices:
    """Return each held-out row's block of time, from 0. Equal starts share a block.

    Too few rows are all in one block, because short blocks would be as dependent as single rows.
    """
    if len(starts) < BLOCKS * _LEAST_BLOCK_ROWS:
        return np.zeros(len(starts), np.intp)
    earlier_rows = np.searchsorted(np.sort(starts), starts)
    return np.unique(earlier_rows * BLOCKS // len(starts), return_inverse=True)[1]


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
