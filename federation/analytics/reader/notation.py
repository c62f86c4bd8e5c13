"""Reads numbers and names as people write them. Pure.

Most numbers have one meaning: 0,125 and 1.234,5 and 1,234.5. Only those like 1.250 and 1,250 have two. The
other numbers of their column decide, then those of the file. Without such numbers the file is refused.
"""

from __future__ import annotations

import collections
import dataclasses
import math
import re
import unicodedata
from collections.abc import Iterable, Sequence
from typing import Final

NOT_MEASURED: Final = frozenset({"", "?", "-", "--", ".", "na", "n/a", "#n/a", "nan", "nil", "null", "none"})
GAPS: Final = NOT_MEASURED - {"none"}
"""In lower case. "none" is more often a category than a gap."""

LONG_CODE: Final = 2.0**53

SIGNS: Final = "$€£¥%"
"""A number may have one of these, which says something about its unit."""

_PLAIN: Final = str.maketrans("\u2212\u2013\u00a0\u202f\u2009'\u2019\uff0e\uff0c\uff0d", "--     .,-", SIGNS)
_WITH_POINT: Final = re.compile(
    r"[-+]?(\d*|[1-9]\d{0,2}((,\d{3})+|( \d{3})+)|[1-9]\d?(,\d\d)+,\d{3})(\.\d*)?([eE][-+]?\d+)?"
)
_SWAPPED: Final = str.maketrans(".,", ",.")
_ONES: Final = str.maketrans("23456789", "11111111")
SHOWN_DIGITS: Final = 15
"""A spreadsheet shows so many digits of a number, and a float keeps that many of any number."""
LONG_NUMBER: Final = 10.0**SHOWN_DIGITS
"""From here to LONG_CODE, a float still holds each whole number, and all its digits are written."""


def name(text: str) -> str:
    """Return a column's name in lower case, with single blanks and with umlauts as one character."""
    return " ".join(unicodedata.normalize("NFC", text).lower().split())[:100]


def key(text: str) -> str:
    """Return the name by which settings and tables find a column: GRÖSSE and Größe have the same."""
    return name(text).casefold()


def is_concept_id(column: str) -> bool:
    """Whether a column has codes of OMOP's vocabulary, such as `gender_concept_id`. They are categories.

    column: in lower case. OHDSI's R packages write names such as `raceConceptId` and `conceptId1`.
    """
    return re.fullmatch(r"(.*_)?concept_id(_\d)?|.*conceptid\d?", column) is not None


def is_long_code(text: str) -> bool:
    """Whether a whole number has too many digits for a float, as an id or a code of SNOMED CT may."""
    return len(text) > SHOWN_DIGITS and text.isascii() and text.isdecimal() and float(text) >= LONG_CODE


def readings(text: str) -> tuple[float | None, float | None]:
    """Return the number with a decimal point and with a decimal comma; None where it is no finite number."""
    digits, point, decimals = text.removeprefix("-").partition(".")
    if digits.isdecimal() and len(digits) < 20:  # the usual forms, which need no pattern
        if not point:
            value = float(text)
            return value, value
        if decimals.isdecimal():
            may_be_grouped = len(decimals) == 3 and len(digits) <= 3 and digits[0] != "0"
            return float(text), float(text.replace(".", "")) if may_be_grouped else None
    text = text.translate(_PLAIN).strip()
    if text.startswith("(") and text.endswith(")"):  # as accountants write a negative number
        text = f"-{text[1:-1].strip()}"
    elif text.endswith("-"):
        text = f"-{text[:-1].strip()}"
    elif text.startswith("- "):
        text = f"-{text[1:].strip()}"
    return _with_point(text), _with_point(text.translate(_SWAPPED))


def number(text: str) -> float | None:
    """Return a number, with a decimal point if it has two meanings; None if the text is no number."""
    with_point, with_comma = readings(text)
    return with_comma if with_point is None else with_point


def has_two_meanings(text: str) -> bool:
    with_point, with_comma = readings(text)
    return None not in (with_point, with_comma) and with_point != with_comma


def _with_point(text: str) -> float | None:
    if not _WITH_POINT.fullmatch(text):
        return None
    try:
        value = float(text.replace(",", "").replace(" ", ""))
    except ValueError:
        return None
    return value if math.isfinite(value) else None


def forms(texts: Iterable[str]) -> list[str]:
    """Return 11.110 for 27.350, which shows the same about the decimal mark. A column has few forms."""
    return "\0".join(texts).translate(_ONES).split("\0")


@dataclasses.dataclass
class Evidence:
    """What the values of one column show about its decimal mark."""

    marks: set[str] = dataclasses.field(default_factory=set)
    numbers: int = 0
    texts: int = 0
    has_whole_number: bool = False
    has_trailing_zero: bool = False

    def add(self, values: Iterable[str]) -> None:
        for text, count in collections.Counter(forms(set(values))).items():
            with_point, with_comma = readings(text)
            if with_point is None and with_comma is None:
                self.texts += 0 if text.lower() in NOT_MEASURED else count
                continue
            self.numbers += count
            if with_point is None or with_comma is None:
                self.marks.add("," if with_point is None else ".")
            elif with_point == with_comma:
                self.has_whole_number = True
            elif text.endswith("0"):
                self.has_trailing_zero = True


def decimal_mark(text: str, column: Evidence, columns: Sequence[Evidence], separator: str) -> str | None:
    """Return the decimal mark of a number with two meanings; None if the file does not show it."""
    marks = column.marks or {mark for peer in columns if peer.numbers > peer.texts for mark in peer.marks}
    if len(marks) == 1:
        return min(marks)
    if column.texts > column.numbers:  # a column of texts is no reason to refuse a file
        return "."
    if marks or "," in text:
        return None
    # Spreadsheets use semicolons where the comma is the decimal mark. And 1.250 beside 980 looks like 1250.
    looks_grouped = column.has_whole_number and column.has_trailing_zero
    return None if separator == ";" or (looks_grouped and separator != ",") else "."


def read_limit(text: str, column: Evidence, columns: Sequence[Evidence], separator: str) -> float | None:
    """Return the limit of a cell such as <1.005, which has two meanings; None if they stay open."""
    mark = decimal_mark(text, column, columns, separator)
    # Laboratories write their limits as they like, and >1.000 beside only whole numbers is hardly 1.
    if mark is None or (mark in text and column.has_whole_number and not column.marks):
        return None
    return readings(text)[mark == ","]
