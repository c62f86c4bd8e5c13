"""Reads JSON Lines: each line has one object, and its keys are the names of the columns. Pure.

Messages leave the edge, so none quotes a line.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Final

SUFFIXES: Final = (".jsonl", ".ndjson", ".jsonl.gz", ".ndjson.gz")
MAXIMUM_KEYS: Final = 10_000

_START: Final = re.compile(r'\s*(\[\s*)?\{\s*("(\\.|[^"\\])*"\s*:|\})')
_ADVICE: Final = 'save it as JSON Lines, as `to_json(orient="records", lines=True)` of pandas does'


class Malformed(ValueError):
    """The text continues a sentence that begins with the file's name."""


def is_json(file_name: str, first_lines: Sequence[str]) -> bool:
    """Whether a file has such a name, or begins with an object or with a list of objects."""
    start = "".join(filter(_has_data, first_lines))
    return file_name.lower().endswith(SUFFIXES) or _START.match(start) is not None


def _has_data(line: str) -> bool:
    """People add comments, and the fences of Markdown come with a pasted text."""
    return bool(line.strip()) and not line.lstrip().startswith(("#", "//", "```"))


def scan_keys(lines: Iterable[str]) -> tuple[list[str], frozenset[int]]:
    """Return all keys in the order in which they first occur, and the places of those that have numbers.

    Raises: Malformed.
    """
    has_numbers, count, has_plain_value = dict[str, bool](), 0, False
    for _, record in _parse(lines):
        count += 1
        for key, value in record.items():
            has_numbers[key] = has_numbers.get(key, False) or type(value) in (int, float)
            has_plain_value |= not isinstance(value, dict | list)
        if len(has_numbers) > MAXIMUM_KEYS:
            raise Malformed(f" has more than {MAXIMUM_KEYS:,} different keys; give each line the same ones")
    if not has_numbers or (count == 1 and not has_plain_value):  # pandas writes all columns into one object
        raise Malformed(f" is JSON without one object for each row; {_ADVICE}")
    return list(has_numbers), frozenset(place for place, flag in enumerate(has_numbers.values()) if flag)


def read_rows(lines: Iterable[str], keys: Sequence[str]) -> Iterator[tuple[int, list[str]]]:
    """Yield each object's line, and its values as a CSV file has them. Raises: Malformed."""
    for number, record in _parse(lines):
        yield number, [to_cell(record.get(key)) for key in keys]


def to_cell(value: object) -> str:
    """A list or an object stays JSON. Half of an emoji, which cut texts often end with, becomes `?`."""
    if value is None:
        return ""
    text = value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)
    return text.encode(errors="replace").decode().strip()


def _parse(lines: Iterable[str]) -> Iterator[tuple[int, dict[str, Any]]]:
    is_first = True
    for number, line in enumerate(lines, start=1):
        if not _has_data(line):
            continue
        try:
            record = json.loads(line, strict=False)
        except (ValueError, RecursionError):
            record = None
        if not isinstance(record, dict):
            if is_first:
                raise Malformed(f" is JSON without one object in each line; {_ADVICE}")
            raise Malformed(f", line {number}: this is not a JSON object; correct the line")
        is_first = False
        yield number, record
