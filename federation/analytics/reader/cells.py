"""A column of a table in memory: each cell is a number, a text or a gap."""

from __future__ import annotations

import dataclasses
import functools
import itertools
import math
import unicodedata
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Sequence
from typing import Any, Final

import numpy as np
import numpy.typing as npt

from federation.analytics.reader import notation

Floats = npt.NDArray[np.float64]
Flags = npt.NDArray[np.bool_]
Indices = npt.NDArray[np.intp]
Rows = npt.NDArray[Any]
"""Indices of rows, or a flag for each."""
Value = float | str | None

NO_TEXT: Final = -1
GAPS: Final = notation.GAPS

_TEXTS: Final = frozenset({str, bytes, type(None)})
"""No value of these types equals a number."""

_ROUNDING_REACH: Final = 10.0 ** (2 - notation.SHOWN_DIGITS)
"""Two numbers that differ by more than this share are surely different categories."""


def category(value: Value) -> str:
    """Return the same text for Yes and yes, for 1, 01 and 1.0, and for both ways to encode ü."""
    if isinstance(value, float | int):
        if math.isnan(value):
            return ""
        if notation.LONG_NUMBER <= abs(value) < notation.LONG_CODE:
            return f"{value:.0f}"
        return f"{value + 0.0:.{notation.SHOWN_DIGITS}g}"  # adding 0.0 turns -0 into 0
    text = unicodedata.normalize("NFC", (value or "").strip().casefold())
    return (text.lstrip("0") or "0") if text.isdecimal() else text


def _index(values: Sequence[Any]) -> tuple[list[Any], Indices]:
    """Return the different values, and the index of each value among them."""
    places = defaultdict[Any, int](itertools.count().__next__)
    indices = np.fromiter(map(places.__getitem__, values), np.intp, len(values))
    return list(places), indices


def _rank_categories(numbers: Floats) -> Indices:
    """Return the rank of each number's category, from 0. Only close neighbours are compared as texts."""
    values, places = np.unique(numbers, return_inverse=True)
    lower, upper = values[:-1], values[1:]
    with np.errstate(over="ignore"):  # a difference that overflows is not close
        starts_category = ~np.isclose(lower, upper, rtol=_ROUNDING_REACH, atol=0)
    for place in np.flatnonzero(~starts_category).tolist():
        starts_category[place] = category(float(lower[place])) != category(float(upper[place]))
    ranks = np.concatenate([[0], np.cumsum(starts_category)])
    return np.asarray(ranks[places], np.intp)


@dataclasses.dataclass(frozen=True)
class Column:
    """Holds the cells of one column.

    numbers: for each row; NaN for a text or a gap. codes: each row's index in `texts`, or NO_TEXT.

    A text may be in `texts` twice, or belong to no row. An array of equal values may be a view of one value.
    """

    numbers: Floats
    codes: npt.NDArray[np.int32]
    texts: Sequence[str] = ()

    @classmethod
    def of(cls, values: Iterable[Value]) -> Column:
        numbers, codes, texts = [], [], dict[str, int]()
        for value in values:
            numbers.append(math.nan if value is None or isinstance(value, str) else value)
            is_text = isinstance(value, str) and value.strip()
            codes.append(texts.setdefault(str(value), len(texts)) if is_text else NO_TEXT)
        return cls(np.array(numbers, np.float64), np.array(codes, np.int32), list(texts))

    @classmethod
    def of_numbers(cls, numbers: npt.ArrayLike) -> Column:
        floats = np.array(numbers, np.float64)
        return cls(floats, np.broadcast_to(np.int32(NO_TEXT), len(floats)))

    @classmethod
    def of_converted(cls, values: Sequence[Any], convert: Callable[[Any], Value]) -> Column:
        """Return the column of what `convert` makes of these values. It gets each different one once."""
        different, rows = _index(values)
        if not _TEXTS.issuperset(map(type, different)) and len({*map(type, values)} - _TEXTS) > 1:
            # Python takes True for 1.
            typed, rows = _index(list(zip(map(type, values), values, strict=True)))
            different = [value for _, value in typed]
        return cls.of(map(convert, different))[rows]

    @classmethod
    def of_gaps(cls, rows: int) -> Column:
        return cls(np.broadcast_to(np.nan, rows), np.broadcast_to(np.int32(NO_TEXT), rows))

    @classmethod
    def joined(cls, parts: Sequence[Column]) -> Column:
        if len(parts) == 1:
            return parts[0]
        codes, texts = [], list[str]()
        for part in parts:
            codes.append(np.where(part.codes == NO_TEXT, NO_TEXT, part.codes + len(texts)).astype(np.int32))
            texts += part.texts
        return cls(np.concatenate([part.numbers for part in parts]), np.concatenate(codes), texts)

    def __len__(self) -> int:
        return len(self.codes)

    def __getitem__(self, rows: Rows) -> Column:
        return Column(self.numbers[rows], self.codes[rows], self.texts)

    @property
    def is_gap(self) -> npt.NDArray[np.bool_]:
        return np.asarray(np.isnan(self.numbers) & (self.codes == NO_TEXT))

    @functools.cached_property
    def text_counts(self) -> Counter[str]:
        """The rows of each text that has some."""
        counts = Counter[str]()
        rows = np.bincount(self.codes[self.codes != NO_TEXT], minlength=len(self.texts)).tolist()
        for text, count in zip(self.texts, rows, strict=True):
            if count:
                counts[text] += count
        return counts

    def by_text(self, convert: Callable[[str], Any], otherwise: Any, dtype: type = np.float64) -> Any:
        """Return an array with what `convert` makes of each row's text. otherwise: for the other rows."""
        converted = {text: convert(text) for text in self.text_counts}
        lookup: npt.NDArray[Any] = np.array(
            [*(converted.get(text, otherwise) for text in self.texts), otherwise], dtype
        )
        return lookup[self.codes]

    def categories(self) -> tuple[list[str], npt.NDArray[np.intp]]:
        """Return the different values as `category` writes them, and each row's index. "" is a gap."""
        places = {"": 0}
        indices = self.by_text(lambda text: places.setdefault(category(text), len(places)), 0, np.intp)
        has_number = ~np.isnan(self.numbers)
        values, inverse = np.unique(self.numbers[has_number], return_inverse=True)
        lookup = [places.setdefault(category(value), len(places)) for value in values.tolist()]
        indices[has_number] = np.array(lookup, np.intp)[inverse]
        return list(places), indices

    def category_indices(self) -> Indices:
        """Return the indices of `categories`. This writes no text for each of a million ids or amounts."""
        if self.text_counts:
            return self.categories()[1]
        has_number = ~np.isnan(self.numbers)
        indices = np.zeros(len(self), np.intp)
        indices[has_number] = 1 + _rank_categories(self.numbers[has_number])
        return indices

    def count_categories(self) -> int:
        """Return how many different values there are, without gaps."""
        return int(self.category_indices().max(initial=0))

    def category_counts(self) -> Counter[str]:
        names, indices = self.categories()
        counts = np.bincount(indices, minlength=len(names)).tolist()
        return Counter(dict(zip(names[1:], counts[1:], strict=True)))

    def indices_in(self, names: Sequence[str]) -> npt.NDArray[np.intp]:
        """Return the index of each row's value among these categories; -1 for a gap or another value."""
        places = {category(name): place for place, name in enumerate(names)}
        column_names, indices = self.categories()
        return np.array([places.get(name, -1) for name in column_names], np.intp)[indices]

    def with_texts(self, convert: Callable[[str], Value]) -> Column:
        """Return a copy in which each text has become what `convert` returns."""
        converted = Column.of(map(convert, self.texts))
        numbers, codes = self.numbers, np.append(converted.codes, np.int32(NO_TEXT))[self.codes]
        if not np.isnan(converted.numbers).all():
            numbers = np.where(np.isnan(numbers), np.append(converted.numbers, np.nan)[self.codes], numbers)
        return Column(numbers, codes, converted.texts)

    def equals(self, typed: str) -> npt.NDArray[np.bool_]:
        """Return which cells have the number or the text that a user has typed."""
        if (number := notation.number(typed)) is not None and not notation.is_long_code(typed):
            return np.asarray(self.numbers == number)
        return np.asarray(self.by_text(lambda text: category(text) == category(typed), False, np.bool_))

    def with_value(self, rows: npt.NDArray[np.bool_], value: Value) -> Column:
        cell = Column.of([value])
        code = np.int32(len(self.texts) if cell.texts else NO_TEXT)
        numbers = np.where(rows, cell.numbers[0], self.numbers)
        return Column(numbers, np.where(rows, code, self.codes), [*self.texts, *cell.texts])
