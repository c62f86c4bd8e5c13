"""Orders the cells of a column of times. Pure.

`dates_and_units.date` returns the time that the clock showed, to the second. Stored models depend on that, so
it cannot change, but it is no order: in autumn, 02:10+01:00 comes after 02:50+02:00. This module also reads
the UTC offset and the fraction of a second, and it knows the basic format of ISO 8601, "20260310T080000Z".

A number is ordered by its value, so it can be a Unix time, a spreadsheet's serial date or a count of cycles.
"""

from __future__ import annotations

import dataclasses
import datetime as dt
import math
import re
from collections.abc import Sequence
from typing import Final, NamedTuple

import numpy as np

from federation.analytics.reader import cells, dates_and_units, notation

NO_TIME: Final = -1
"""The rank of a row whose cell is empty, or is neither a date nor a number."""

NO_TIMES: Final = (
    "none of its cells can be read as a date or a number; write its times as in 2026-03-10T08:00:00+01:00"
)
MIXED_ZONES: Final = "times without a UTC offset are ordered as if they were in UTC"

_LONGEST_CHARACTERS: Final = 60
_USUAL_YEARS: Final = range(1900, 2101)
_DAY_SECONDS: Final = 86400
_SAMPLED_TEXTS: Final = 200
_EPOCH: Final = dt.datetime.fromisoformat("1970-01-01")
_WEEKDAY: Final = re.compile(r"^(Mon|Tue|Wed|Thu|Fri|Sat|Sun), ", re.IGNORECASE)
_BASIC_FORMAT: Final = re.compile(r"(\d{4})(\d\d)(\d\d)[T ](\d\d):?(\d\d)(?::?(\d\d))?(?!\d)", re.IGNORECASE)
_WITH_CLOCK: Final = re.compile(
    r"(?P<date>.{6,30}?(?:,? |T))(?P<minute>\d\d?:\d\d)(?:(?P<second>:\d\d)(?:[.,](?P<fraction>\d+))?)?"
    r"(?P<half> ?[AP]M)? ?(?:(?P<utc>Z|UTC|GMT)|(?P<offset>[-+]\d\d(?::?\d\d){0,2})(?: [A-Z]{3,5})?)?",
    re.IGNORECASE,
)
_USUAL_CLOCK: Final = re.compile(r"\d{4}-\d\d-\d\d[T ]\d\d:\d\d(:\d\d)?", re.ASCII)


class NoOrder(ValueError):
    """A column's cells cannot be ordered. The text quotes no cell, and ends with the next step."""


@dataclasses.dataclass(frozen=True)
class Order:
    """Holds the order of a column's rows.

    Attributes:
        ranks: For each row, how many different times are earlier; or NO_TIME.
        has_dates: Whether the times are dates instead of numbers.
        guesses: What was assumed about the cells, for the user.
    """

    ranks: cells.Indices
    has_dates: bool
    guesses: frozenset[str]

    def __getitem__(self, rows: cells.Rows) -> Order:
        return dataclasses.replace(self, ranks=self.ranks[rows])


class _Parts(NamedTuple):
    """A cell, divided into what `dates_and_units` reads and what it drops."""

    clock: str
    fraction: str = ""
    zone: str = ""
    days_later: int = 0
    """1 for 24:00, with which meters mark the end of a day. `clock` then has 00:00."""


def order(files: Sequence[cells.Column]) -> Order:
    """Rank the rows of a column by their time.

    Args:
        files: The column's original cells in each file. Each file shows by itself whether its dates have the
            day or the month first.

    Raises:
        NoOrder: A date has two meanings, the column has both dates and numbers, or its numbers are dates.
    """
    keys, guesses, zones = [], set[str](), set[bool]()
    has_numbers = False
    for column in files:
        parts = {text: _divide(text) for text in column.text_counts}
        spelling = dates_and_units.Spelling(separator=",")
        spelling.add(part.clock for part in parts.values() if not _USUAL_CLOCK.fullmatch(part.clock))
        if spelling.problem:
            raise NoOrder(spelling.problem)
        guesses.update(spelling.guesses)
        dates = {text: key for text, part in parts.items() if (key := _to_utc(part, spelling))}
        counts = {text: key for text in parts if (key := _to_long_count(text))}
        zones.update(bool(parts[text].zone) for text in dates)
        has_numbers |= bool(counts) or not np.isnan(column.numbers).all()
        keys.append(_to_rows(column, dates | counts))
    if zones and has_numbers:
        raise NoOrder("it has both dates and numbers; write all times in one way, or list the codes in gaps")
    if has_numbers and _hide_dates(np.concatenate([column.numbers for column in files])):
        raise NoOrder(
            "its numbers look like dates that end with the year, such as 31012026 or 01.2026, whose order is "
            "not that of the numbers; write them as 2026-01-31"
        )
    if len(zones) > 1:
        guesses.add(MIXED_ZONES)
    return Order(_rank(np.concatenate(keys)), bool(zones), frozenset(guesses))


def read_clock_days(text: str) -> float:
    """Return the days from 1970 to the time that the clock showed; NaN unless the text is one clear date.

    Shifts and weekends follow the local clock, so daily and weekly cycles ignore the UTC offset.
    """
    parts = _divide(text)
    clock = _read_clock(parts.clock)
    return math.nan if clock is None else (clock - _EPOCH) / dt.timedelta(days=1) + parts.days_later


def has_dates(column: cells.Column) -> bool:
    """Whether most of a column's filled cells are dates, perhaps with two meanings."""
    counts = column.text_counts
    if 2 * counts.total() <= (~column.is_gap).sum():
        return False
    sample = sorted(counts)[:: len(counts) // _SAMPLED_TEXTS + 1]
    dates = [
        text for text in sample if dates_and_units.may_be_date(text) or not math.isnan(read_clock_days(text))
    ]
    return 2 * len(dates) > len(sample)


def make_plain(text: str, spelling: dates_and_units.Spelling) -> str:
    """Return what `Spelling.plain` does, but keep the fraction of a second and the UTC offset."""
    plain, parts = spelling.plain(text), _divide(text)
    clock = _read_clock(plain)
    if plain == text or clock is None or not (parts.fraction or parts.zone):
        return plain
    fraction = f".{parts.fraction}" if parts.fraction else ""
    return f"{clock.isoformat(' ')}{fraction}{parts.zone}"


def _divide(text: str) -> _Parts:
    text = _WEEKDAY.sub("", text.strip())
    if len(text) > _LONGEST_CHARACTERS:
        return _Parts("")
    if basic := _BASIC_FORMAT.match(text):
        text = "{}-{}-{} {}:{}:{}".format(*basic.groups("00")) + text[basic.end() :]
    match = _WITH_CLOCK.fullmatch(text)
    if match is None:
        return _Parts(text)
    groups = match.groupdict("")
    clock, zone = groups["minute"] + groups["second"] + groups["half"], groups["utc"] or groups["offset"]
    if clock in ("24:00", "24:00:00"):
        return _Parts(f"{groups['date']}00:00", groups["fraction"], zone, days_later=1)
    return _Parts(groups["date"] + clock, groups["fraction"], zone)


def _read_clock(text: str) -> dt.datetime | None:
    if not _USUAL_CLOCK.fullmatch(text):
        return dates_and_units.date(text)
    try:  # several times faster, and a sensor's table has a different text in each row
        return dt.datetime.fromisoformat(text)
    except ValueError:
        return None


def _to_utc(parts: _Parts, spelling: dates_and_units.Spelling) -> tuple[float, float] | None:
    """Return the whole seconds since 1970 and their fraction. One float could not hold nanoseconds."""
    clock = _read_clock(parts.clock) or _read_clock(spelling.plain(parts.clock))
    if clock is None:
        return None
    fields = map(int, re.findall(r"\d\d", parts.zone))
    offset_seconds = sum(field * seconds for field, seconds in zip(fields, (3600, 60, 1), strict=False))
    if offset_seconds >= _DAY_SECONDS:
        return None
    if parts.zone.startswith("-"):
        offset_seconds = -offset_seconds
    seconds = (clock - _EPOCH).total_seconds() + parts.days_later * _DAY_SECONDS
    return seconds - offset_seconds, float(f"0.{parts.fraction}")


def _hide_dates(numbers: cells.Floats) -> bool:
    """Whether all numbers are dates such as DDMMYYYY, MMDDYYYY or MM.YYYY, in a different order."""
    values = np.unique(numbers[~np.isnan(numbers)])
    if not len(values) or values[0] <= 0 or values[-1] >= 10**8:
        return False
    digits = values * 10**4 if values[-1] < 13 else values
    if (np.abs(digits - np.rint(digits)) > 1e-6).any():
        return False
    start, years = np.divmod(np.rint(digits).astype(np.int64), 10**4)
    first, second = np.divmod(start, 100)
    readings = ((first, second), (second, first), (start, np.ones_like(start)))
    return bool(np.isin(years, _USUAL_YEARS).all()) and any(
        np.isin(months, range(1, 13)).all()
        and np.isin(days, range(1, 32)).all()
        and (np.diff(years * 10**4 + months * 100 + days) < 0).any()
        for months, days in readings
    )


def _to_long_count(text: str) -> tuple[float, float] | None:
    """Return the nearest float and the remainder of an integer such as a Unix time in nanoseconds."""
    if len(text) > _LONGEST_CHARACTERS or not notation.is_long_code(text):
        return None
    return float(text), float(int(text) - int(float(text)))


def _to_rows(column: cells.Column, keys: dict[str, tuple[float, float]]) -> cells.Floats:
    """Return rows x 2: each row's key, which begins with NaN for a row without a time."""
    no_key = (math.nan, 0.0)
    rows = np.array([*(keys.get(text, no_key) for text in column.texts), no_key])[column.codes]
    rows[:, 0] = np.where(np.isnan(column.numbers), rows[:, 0], column.numbers)
    return np.asarray(rows)


def _rank(keys: cells.Floats) -> cells.Indices:
    timed_rows = np.flatnonzero(~np.isnan(keys[:, 0]))
    timed_rows = timed_rows[np.lexsort((keys[timed_rows, 1], keys[timed_rows, 0]))]
    is_later = (keys[timed_rows[1:]] != keys[timed_rows[:-1]]).any(axis=1)
    ranks = np.full(len(keys), NO_TIME, np.intp)
    ranks[timed_rows[:1]] = 0
    ranks[timed_rows[1:]] = np.cumsum(is_later)
    return ranks
