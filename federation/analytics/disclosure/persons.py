"""Judges texts, counts and sums by the persons behind their rows. Pure."""

from __future__ import annotations

import dataclasses
import functools
from typing import Any, Final

import numpy as np
import numpy.typing as npt

from federation.analytics.disclosure import bins
from federation.analytics.reader.cells import Flags, Floats, Indices, Rows

SHARE_OF_ONE: Final = 0.9
"""One person may have at most this share of a column's variation, or of a count, as in ACRO."""
SHARE_OF_FEW: Final = 0.99
"""Fewer persons than the minimum may have at most this share together. Costs and stays reach 0.9."""

_RANK_TOLERANCE: Final = 1e-13
"""A direction with a smaller share of the largest eigenvalue is the rounding of collinear columns."""
_ROUNDING: Final = 1e-12
"""A column whose range is a smaller share of its values is constant."""


@dataclasses.dataclass(frozen=True)
class Persons:
    """Holds the person of each row. keys: equal for the rows of one person, and from 0."""

    keys: Indices
    minimum: int

    @classmethod
    def one_per_row(cls, rows: int, minimum: int) -> Persons:
        return cls(np.arange(rows), minimum)

    def __getitem__(self, rows: Rows) -> Persons:
        return Persons(self.keys[rows], self.minimum)

    @functools.cached_property
    def count(self) -> int:
        return int(np.count_nonzero(np.bincount(self.keys)))

    # ---- threshold ----

    @property
    def are_enough(self) -> bool:
        """Whether a text or a sum of all these rows may leave."""
        return bool(len(self.keys)) and not self.are_few

    @property
    def are_few(self) -> bool:
        """Whether there are some, but not enough."""
        return bool(self.find_small(np.zeros(len(self.keys), np.intp), 1)[0])

    def find_small(self, places: Indices, size: int) -> Flags:
        """Return for each of `size` cells whether it has too few persons. places: the cell of each row.

        An empty cell is not small. A cell whose rows are nearly all one person's is small.
        """
        rows = np.bincount(places, minlength=size)
        if self.minimum <= 1 or self.count == len(self.keys):
            return (rows > 0) & (rows < self.minimum)
        # One number stands for each pair of a person and a cell.
        pairs, pair_rows = np.unique(self.keys.astype(np.int64) * size + places, return_counts=True)
        cell_of_pair = pairs % size
        has_few_persons = np.bincount(cell_of_pair, minlength=size) < self.minimum
        most_rows_of_one = np.zeros(size, np.int64)
        np.maximum.at(most_rows_of_one, cell_of_pair, pair_rows)
        is_of_one_person = most_rows_of_one > SHARE_OF_ONE * rows
        return np.asarray((rows > 0) & (has_few_persons | is_of_one_person))

    def find_rare(self, values: npt.NDArray[Any]) -> Flags:
        """Return the rows whose value too few persons have."""
        different, places = np.unique(values, return_inverse=True)
        return self.find_small(places, len(different))[places]

    def count_in_bins(self, places: Indices, size: int) -> Indices:
        """Return the histogram of `join_bins`. All counts are 0 if there are too few persons."""
        joined = self.join_bins(places, size)
        return np.bincount(joined[joined >= 0], minlength=size)

    def count_in_intervals(self, places: Indices, size: int) -> Indices:
        """As `count_in_bins`, but a few late rows do not pull a full interval away from its time.

        Invariant: if each row is a person, fewer rows than the minimum move past any one time.
        """
        joined, counts = self.join_bins(places, size), np.zeros(size, np.intp)
        for mean in np.unique(joined[joined >= 0]):
            run = np.sort(places[joined == mean])
            earliest, latest = sorted((run[-self.minimum], run[self.minimum - 1]))
            counts[np.clip(mean, earliest, latest)] = len(run)
        return counts

    def join_bins(self, places: Indices, size: int) -> Indices:
        """Return each row's bin, after neighbouring bins are joined until each has enough persons.

        The rows of joined bins get their mean bin. All get -1 if there are too few persons.
        Joining the bins of scores moves the AUC of a small edge closer to 0.5.
        """
        counts = np.bincount(places, minlength=size)
        bin_rows, bin_sums = counts.tolist(), (counts * np.arange(len(counts))).tolist()
        joined = np.full(size, -1)
        for first, last in bins.join(self._list_members(places), self.minimum):
            run = slice(first, last + 1)
            joined[run] = round(sum(bin_sums[run]) / sum(bin_rows[run]))
        return joined[places]

    def _list_members(self, places: Indices) -> dict[int, list[int]]:
        """Return the persons of each filled bin, but no more than the minimum."""
        paired_bins, paired_keys = find_pairs(places, self.keys)
        starts = _find_run_starts(paired_bins)
        filled_bins = paired_bins[starts]
        keys_by_bin = np.split(paired_keys, starts)[1:]  # nothing lies before the first start
        return {
            place: keys[: self.minimum].tolist()
            for place, keys in zip(filled_bins.tolist(), keys_by_bin, strict=True)
        }

    # ---- dominance ----

    def find_middle(self, values: Floats) -> int:
        """Return the row with the lower median of the persons' first values. Many visits do not move it."""
        if self.count == len(values):
            first_rows = np.arange(len(values))
        else:
            first_rows = np.unique(self.keys, return_index=True)[1]
        middle = (len(first_rows) - 1) // 2
        return int(first_rows[np.argpartition(values[first_rows], middle)[middle]])

    def find_dominant(self, values: Floats) -> Flags:
        """Return the rows of the few persons who have nearly all of the variation; none if there are none.

        A rare 1 among zeros is dominant, and so is an age of 3000. values: finite.
        """
        no_rows = np.zeros(len(values), np.bool_)
        if self.minimum <= 1 or not len(values):
            return no_rows
        distances = np.abs(values - values[self.find_middle(values)])
        if not distances.any():
            return no_rows
        variation_by_person = np.bincount(self.keys, np.square(distances / distances.max()))
        largest = _find_largest(variation_by_person, self._few)
        shares_together = np.cumsum(variation_by_person[largest]) / variation_by_person.sum()
        if shares_together[0] > SHARE_OF_ONE:
            return np.isin(self.keys, largest[:1])
        for size, share in enumerate(shares_together, start=1):
            if share > SHARE_OF_FEW:
                return np.isin(self.keys, largest[:size])
        return no_rows

    def find_exposed(self, values: Floats, is_rewritten: Flags) -> Flags:
        """Return the rows that a sum of these values would show.

        A value that the hub has written is a tag: with an age of 50.001, each sum shows that person in its
        last digits. So such a value needs enough persons, like a category.
        """
        if is_rewritten.any():
            is_tagged = is_rewritten & self.find_rare(values)
            if is_tagged.any():
                return is_tagged
        return self.find_dominant(values)

    # ---- leverage ----

    def find_set_apart(self, matrix: Floats) -> Flags:
        """Return the rows of few persons who have nearly all of the variation of some mix of the columns.

        For one row, that share is its leverage. matrix: rows x columns.
        """
        is_apart = np.zeros(len(matrix), np.bool_)
        if self.minimum <= 1 or not len(matrix):
            return is_apart
        basis = _orthonormalize(matrix)
        leverages = np.einsum("ij,ij->i", basis, basis)
        by_person = np.bincount(self.keys, leverages)
        # A group's share is at most the sum of its leverages, so each such group has one of these persons.
        for person in np.flatnonzero(by_person > SHARE_OF_ONE / self._few).tolist():
            rows = self.keys == person
            # The mix of the columns in which this person's most extreme row stands out most.
            direction = basis @ basis[np.argmax(leverages * rows)]
            is_apart |= self._find_group_apart(basis, rows, direction)
        return is_apart

    def _find_group_apart(self, basis: Floats, rows: Flags, direction: Floats) -> Flags:
        """Return one person's rows if they are apart, or else the smallest such group in the direction."""
        if _largest_share(basis, rows) > SHARE_OF_ONE:
            return rows
        largest = _find_largest(np.bincount(self.keys, np.square(direction)), self._few)
        for size in range(1, len(largest) + 1):
            group = np.isin(self.keys, largest[:size])
            if _largest_share(basis, group) > SHARE_OF_FEW:
                return group
        return np.zeros_like(rows)

    @property
    def _few(self) -> int:
        """The size of the largest group that may not dominate. More than half of all persons always do."""
        return max(min(self.minimum - 1, self.count // 2), 1)


def find_pairs(left: Indices, right: Indices) -> tuple[Indices, Indices]:
    """Return each different pair of a row's two indices once, sorted by the left and then by the right."""
    right_count = int(right.max(initial=0)) + 1
    # One number stands for each pair. np.unique hashes integers, which is far slower if most of them differ.
    pairs = np.sort(left.astype(np.int64) * right_count + right)
    return np.divmod(pairs[_find_run_starts(pairs)], right_count)


def _find_run_starts(ordered: Indices) -> Indices:
    """Return where each value of these sorted indices comes first."""
    return np.flatnonzero(np.diff(ordered, prepend=-1))


def find_varying(matrix: Floats) -> Indices:
    """Return the places of the columns that vary by more than their rounding."""
    return np.flatnonzero(np.ptp(matrix, axis=0) > _ROUNDING * np.abs(matrix).max(axis=0))


def _find_largest(values: npt.NDArray[Any], count: int) -> Indices:
    places = np.argpartition(values, -count)[-count:]
    return places[np.argsort(-values[places], kind="stable")]


def _largest_share(basis: Floats, rows: Flags) -> float:
    """Return the largest share that these rows have of any mix of the orthonormal columns."""
    return float(np.linalg.norm(basis[rows], 2) ** 2)


def _orthonormalize(matrix: Floats) -> Floats:
    """Return an orthonormal basis of the columns and a constant."""
    centred = matrix[:, find_varying(matrix)].astype(np.float64)
    centred -= centred.mean(axis=0)
    centred /= np.abs(centred).max(axis=0)
    centred /= np.linalg.norm(centred, axis=0)
    lengths, directions = np.linalg.eigh(centred.T @ centred)
    is_independent = lengths > _RANK_TOLERANCE * lengths.max(initial=0)
    basis = centred @ (directions[:, is_independent] / np.sqrt(lengths[is_independent]))
    return np.column_stack([basis, np.full(len(matrix), len(matrix) ** -0.5)])
