"""Applies the text in the search box, with the conditions of `hanse runs list --where`. Without I/O."""

from __future__ import annotations

import contextlib
import functools
import json
import re
from collections.abc import Callable, Sequence
from typing import Any, Final

from hanse.common.session.errors import Refused
from hanse.results import selection
from hanse.ui import sweeps, trainings

_TERM: Final = re.compile(r'("[^"]*"|[^\s<>=!~"]+)?(?:\s*([<>=!~]+)\s*("[^"]*"|\S*))?')
"""A word, or a comparison that may have spaces around its sign. It only separates the terms."""

_HEADINGS: Final = {"Evaluate/": "", "Train/": "train.", "ServerEvaluate/": "hub.", "app.runConfig.": ""}
"""How the page abbreviates the names of metrics and settings. See `columnsOf` in static/columns.js."""

_AND: Final = frozenset({"and", "&", "&&"})
_OTHER_LOGIC: Final = frozenset({"or", "|", "||", "not"})

_Test = Callable[[trainings.Entry], bool]


def apply(text: str, entries: Sequence[trainings.Entry]) -> dict[str, Any]:
    """Return the `keys` of the trainings that match all terms, the columns `named`, and any `problem`.

    The `sweeps` are ranked among these trainings, so that they show no result of a hidden one.
    """
    tests: list[_Test] = []
    named = []
    try:
        for name, sign, operand in _TERM.findall(text):
            if not sign and name.casefold() in _AND:
                continue
            if not sign and name.casefold() in _OTHER_LOGIC:
                raise Refused(
                    f'A filter cannot have "{name}", because all of its terms must hold. Write them as in '
                    "accuracy>0.6 seed!=1, or put the word in quotes to search for it."
                )
            name = name.strip('"')
            if not sign:
                tests.append(functools.partial(_mentions, name.casefold()))
                if entries and not any(map(tests[-1], entries)):
                    raise Refused(
                        f'No training has "{name}" in its name, phase, tags or note. To compare a column, '
                        "write it as in accuracy>0.6 seed=1."
                    )
            elif operand:  # otherwise it is still being typed
                tests.append(_build_test(selection.parse_condition(name + sign + operand, ""), entries))
                named.append(name.casefold())
        matching = [entry for entry in entries if all(test(entry) for test in tests)]
    except Refused as error:
        return {"keys": [], "named": [], "sweeps": [], "problem": str(error)}
    keys = [entry.key for entry in matching]
    return {"keys": keys, "named": named, "sweeps": sweeps.rank_sweeps(matching), "problem": ""}


def _mentions(word: str, entry: trainings.Entry) -> bool:
    row, notes = entry.row, entry.record.notes
    texts = (row["name"], row["place"], row["phase"], entry.record.shown_state, notes.name, notes.note)
    return word in " ".join((*texts, *notes.tags)).casefold()


def _build_test(condition: selection.Condition, entries: Sequence[trainings.Entry]) -> _Test:
    try:
        holds = condition.bind([entry.record for entry in entries])
    except Refused:
        heading = condition.column.casefold()
        if not any(heading in _read_cells(entry) for entry in entries):
            raise
        return lambda entry: condition.accepts(_read_cells(entry).get(heading))
    return lambda entry: holds(entry.record)


def _read_cells(entry: trainings.Entry) -> dict[str, Any]:
    """Return a training's values by the page's headings, some of which the terminal does not have."""
    row = entry.row
    cells = {
        "phase": entry.record.shown_state,
        "round": row["round"],
        "clusters": _parse_value(row["clusters"].partition("/")[0]),
    }
    for name, value in (row["settings"] | row["metrics"]).items():
        prefix = next((prefix for prefix in _HEADINGS if name.startswith(prefix)), "")
        heading = _HEADINGS.get(prefix, "") + name.removeprefix(prefix)
        cells[heading.casefold()] = cells[name.casefold()] = _parse_value(value)
    return cells


def _parse_value(value: Any) -> Any:
    """The page has each setting as text."""
    with contextlib.suppress(RecursionError, TypeError, ValueError):
        return json.loads(value)
    return value
