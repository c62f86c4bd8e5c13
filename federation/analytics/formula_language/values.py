"""The typed values of an expression, and R's rules for them. Pure.

A column of a file gets its type as in R's `read.csv`, from all its cells. Each operation returns a missing
value where R returns NA or NaN. Hanse differs from R in these points, and none changes a number in silence:

    texts       are equal whatever their case, and have no order. R would sort them by the locale
    yes and no  are truths where one is needed, as in `smoker & age > 50`
    dates       count in days in any arithmetic. R would need `as.Date` first
    codes       with value labels of SPSS, Stata or SAS equal their label and their number
"""

from __future__ import annotations

import dataclasses
import enum
import itertools
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

import numpy as np

from federation.analytics.reader import cells
from federation.analytics.reader.cells import Column, Floats
from federation.analytics.training import schema

NO, YES = "no", "yes"
"""The levels of a truth in a model or a table."""

Constant = float | str | bool | None
"""None is R's NA."""

ARITHMETIC: Final[Mapping[str, Callable[..., Any]]] = {
    "+": np.add,
    "-": np.subtract,
    "*": np.multiply,
    "/": np.divide,
    "**": np.power,
    "log": np.log,
    "log2": np.log2,
    "log10": np.log10,
    "sqrt": np.sqrt,
    "abs": np.abs,
}
ORDERS: Final[Mapping[str, Callable[..., Any]]] = {
    "<": np.less,
    "<=": np.less_equal,
    ">": np.greater,
    ">=": np.greater_equal,
}

_TRUTHS_OF_R: Final = {"false": 0.0, "f": 0.0, "true": 1.0, "t": 1.0}
_TRUTHS: Final = _TRUTHS_OF_R | {NO: 0.0, YES: 1.0}


class NoNumbers(ValueError):
    """An operation needs numbers or truths, and has met another text."""


class Kind(enum.Enum):
    NUMBER = enum.auto()
    TRUTH = enum.auto()
    DATE = enum.auto()
    TEXT = enum.auto()


@dataclasses.dataclass(frozen=True)
class Values:
    """Holds a value for each row. All have one type, and any may be missing.

    column: the values as a model or a table gets them.
    numbers: NaN for a missing value. A truth is 0 or 1, and a date the days since 1970. Unused for texts.
    codes: for texts with value labels, the number of each label, by its `cells.category`.
    """

    kind: Kind
    column: Column
    numbers: Floats
    codes: Mapping[str, float] = dataclasses.field(default_factory=dict)

    def __getitem__(self, rows: cells.Rows) -> Values:
        return Values(self.kind, self.column[rows], self.numbers[rows], self.codes)

    @property
    def is_missing(self) -> cells.Flags:
        return self.column.is_gap


def from_column(column: Column, codes: Mapping[str, float] | None = None) -> Values:
    """Return a file's column with its type. codes: see `Values`."""
    if not column.text_counts and not codes:
        return Values(Kind.NUMBER, column, column.numbers)
    if np.isnan(column.numbers).all() and not codes:
        if set(map(cells.category, column.text_counts)) <= _TRUTHS_OF_R.keys():
            return Values(Kind.TRUTH, column, _look_up(column, _TRUTHS_OF_R))
        if not np.isnan(schema.day(next(iter(column.text_counts)))):
            days = column.by_text(schema.day, np.nan)
            if (np.isnan(days) == column.is_gap).all():
                return Values(Kind.DATE, column, days)
    return Values(Kind.TEXT, column, column.numbers, codes or {})


def from_constant(constant: Constant, rows: int) -> Values:
    if constant is None or isinstance(constant, bool):  # as in R, NA by itself is a truth
        return from_truths(np.full(rows, np.nan if constant is None else float(constant)))
    if isinstance(constant, str):
        column = Column.of([constant])[np.zeros(rows, np.intp)]
        return Values(Kind.TEXT, column, column.numbers)
    return from_numbers(np.full(rows, constant))


def from_numbers(numbers: Floats, kind: Kind = Kind.NUMBER) -> Values:
    return Values(kind, dataclasses.replace(Column.of_gaps(len(numbers)), numbers=numbers), numbers)


def from_truths(truths: Floats) -> Values:
    """Return the values of a condition. truths: 0, 1 or NaN."""
    return Values(Kind.TRUTH, _to_levels(truths, [NO, YES]), truths)


def to_numbers(values: Values) -> Floats:
    """Return the numbers for arithmetic, or raise NoNumbers."""
    if values.kind is not Kind.TEXT:
        return values.numbers
    column = values.column
    of_texts = _look_up(column, values.codes) if values.codes else column.by_text(schema.day, np.nan)
    return _require_all(np.where(np.isnan(column.numbers), of_texts, column.numbers), values)


def to_truths(values: Values) -> Floats:
    """Return 1 for true, 0 for false and NaN for missing, or raise NoNumbers. Any number but 0 is true."""
    if values.kind is Kind.TEXT and set(map(cells.category, values.column.text_counts)) <= _TRUTHS.keys():
        words = _look_up(values.column, _TRUTHS)
        numbers = np.where(np.isnan(words), values.column.numbers, words)
    elif values.kind is Kind.TEXT and not values.codes:
        raise NoNumbers
    else:
        numbers = to_numbers(values)
    return np.where(np.isnan(numbers), np.nan, numbers != 0)


def calculate(operation: str, operands: Sequence[Values]) -> Values:
    """Apply an operation of ARITHMETIC. 0/0 and sqrt(-1) are missing, and 1/0 and log(0) are infinite."""
    with np.errstate(all="ignore"):
        numbers = ARITHMETIC[operation](*map(to_numbers, operands))
    # A text that has passed `to_numbers` is a date or a code.
    are_dates = [
        operand.kind is Kind.DATE or (operand.kind is Kind.TEXT and not operand.codes) for operand in operands
    ]
    is_date = (operation == "+" and sum(are_dates) == 1) or (operation == "-" and are_dates == [True, False])
    return from_numbers(numbers, Kind.DATE if is_date else Kind.NUMBER)


def compare(sign: str, left: Values, right: Values) -> Values:
    """Apply `==`, `!=` or a sign of ORDERS. Raises: NoNumbers."""
    if sign in ORDERS:
        holds = ORDERS[sign](_to_ranks(left, right), _to_ranks(right, left))
    else:
        holds = _find_equal(left, right) == (sign == "==")
    return from_truths(np.where(left.is_missing | right.is_missing, np.nan, holds))


def find_among(values: Values, constants: Sequence[Constant]) -> Values:
    """Apply `%in%`, whose result is never missing."""
    is_found = np.zeros(len(values.column), np.bool_)
    for constant in constants:
        if constant is None:
            is_found |= values.is_missing
        else:
            is_found |= _find_equal(values, from_constant(constant, len(is_found))) & ~values.is_missing
    return from_truths(is_found.astype(np.float64))


def connect(sign: str, operands: Sequence[Values]) -> Values:
    """Apply `&` or `|`. One false operand decides `&` even beside a missing one, and a true one `|`."""
    truths, decisive = np.array([to_truths(operand) for operand in operands]), float(sign == "|")
    return from_truths(np.where((truths == decisive).any(axis=0), decisive, truths.mean(axis=0)))


def choose(condition: Values, then: Values, otherwise: Values) -> Values:
    """Apply `ifelse`. The result has the wider type of the two branches."""
    truths = to_truths(condition)
    kinds = {branch.kind for branch in (then, otherwise) if not branch.is_missing.all()} or {then.kind}
    if Kind.TEXT in kinds:
        rows = np.arange(len(truths)) + len(truths) * (truths == 0)
        column = Column.joined([then.column, otherwise.column])[rows].with_value(np.isnan(truths), None)
        codes = {**then.codes, **otherwise.codes}
        return Values(Kind.TEXT, column, column.numbers, codes)
    numbers = np.where(np.isnan(truths), np.nan, np.where(truths == 1, then.numbers, otherwise.numbers))
    if then.kind is otherwise.kind is Kind.TRUTH:
        return from_truths(numbers)
    return from_numbers(numbers, Kind.DATE if Kind.DATE in kinds else Kind.NUMBER)


def cut(values: Values, breaks: Sequence[float], *, is_right_closed: bool) -> Values:
    """Apply `cut`. A number outside of all intervals becomes a missing value."""
    bounds = [f"{bound:g}" for bound in breaks]
    if len(set(bounds)) < len(bounds):  # two intervals would have one name
        bounds = [f"{bound:.15g}" for bound in breaks]
    form = "({},{}]" if is_right_closed else "[{},{})"
    names = [form.format(*pair).replace("inf", "Inf") for pair in itertools.pairwise(bounds)]
    places = np.searchsorted(breaks, to_numbers(values), side="left" if is_right_closed else "right") - 1
    column = _to_levels(np.where((places < 0) | (places >= len(names)), np.nan, places), names)
    return Values(Kind.TEXT, column, column.numbers)


def _find_equal(left: Values, right: Values) -> cells.Flags:
    """Return which rows are equal. The result for a missing value has no meaning. Raises: NoNumbers."""
    if left.kind is not Kind.TEXT and right.kind is not Kind.TEXT:
        return np.asarray(left.numbers == right.numbers)
    text, other = (left, right) if left.kind is Kind.TEXT else (right, left)
    if other.kind is Kind.DATE:
        return np.asarray(to_numbers(text) == other.numbers)
    if other.kind is Kind.TRUTH:
        words = _look_up(text.column, _TRUTHS)
        numbers = np.where(np.isnan(words), _to_codes(text), words)
        return np.asarray(numbers == other.numbers)
    left_places, right_places = np.split(Column.joined([left.column, right.column]).category_indices(), 2)
    is_equal = left_places == right_places
    if other.kind is Kind.NUMBER:
        is_equal |= _to_codes(text) == other.numbers
    return np.asarray(is_equal)


def _to_codes(text: Values) -> Floats:
    """Return the number of each row that has one, or that has the label of one; NaN for the others."""
    return np.where(np.isnan(text.column.numbers), _look_up(text.column, text.codes), text.column.numbers)


def _to_ranks(values: Values, other: Values) -> Floats:
    """Return numbers by which to order. In `stage >= "moderate"`, the text has the code of that label."""
    if values.kind is Kind.TEXT and not values.codes:
        values = dataclasses.replace(values, codes=other.codes)
    return to_numbers(values)


def _look_up(column: Column, numbers: Mapping[str, float]) -> Floats:
    looked_up: Floats = column.by_text(lambda text: numbers.get(cells.category(text), np.nan), np.nan)
    return looked_up


def _require_all(numbers: Floats, values: Values) -> Floats:
    if (np.isnan(numbers) & ~values.is_missing).any():
        raise NoNumbers
    return numbers


def _to_levels(places: Floats, names: list[str]) -> Column:
    codes = np.where(np.isnan(places), cells.NO_TEXT, places).astype(np.int32)
    return dataclasses.replace(Column.of_gaps(len(codes)), codes=codes, texts=names)
