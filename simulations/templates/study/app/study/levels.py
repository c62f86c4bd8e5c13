"""Agrees on the levels of the factors, and on their order."""

import math
import re
from collections.abc import Sequence

from federation.apps.errors import NoResult
from federation.tables import cells, exact_sums, notation, schema
from federation.tables.formulas import Factor, Formula

from .rounds import Request, Sites

NO_EVENTS = "so there are no events, only events, or too few at each site; check it, or map it with values"
MANY_EVENTS = (
    "and an event needs two; if sites code it differently, as 0/1 beside 1/2, have them correct their files, "
    "or else merge values with values in training.yaml"
)


def collect(sites: Sites, columns: Sequence[str]) -> dict[str, list[str]]:
    """Return the sorted levels of these columns. The empty name stands for the group."""
    known, waiting = {column: dict[str, str]() for column in columns}, list(dict.fromkeys(columns))
    while waiting:
        question = {"known": {column: list(known[column]) for column in waiting}, "seed": sites.round}
        total = sites.ask(Request("levels", question, {"levels": (len(waiting), *exact_sums.TEXT_CELLS)}))
        for column, own in zip(list(waiting), total["levels"], strict=True):
            texts, is_complete = exact_sums.texts_in(own)
            known[column] |= {cells.category(text): text for text in sorted(texts, reverse=True)}
            waiting = [other for other in waiting if other != column or not is_complete]
    return {column: sorted(texts.values(), key=_rank) for column, texts in known.items()}


def put_in_order(
    formula: Formula, factor: Factor, levels: list[str], event: str, warnings: list[str]
) -> list[str]:
    """Return the levels with the reference first, or the event second. Raises: NoResult."""
    names, first = [cells.category(level) for level in levels], factor.reference
    listed = ", ".join(levels) or "none"
    if factor == formula.outcome:
        if formula.time and names in ([cells.category(event)], ["yes"] * (not factor.expression.column)):
            return ["(no row is censored)", *levels]
        if len(levels) != 2:
            raise NoResult(
                f"{factor.label} has the values {listed}, {NO_EVENTS if len(levels) < 2 else MANY_EVENTS}"
            )
        place = schema.positive_of(factor.label, levels, event, "event", -1)
        if place < 0 and notation.number(levels[1]) is None:
            warnings.append(
                f"The event is {factor.label} = {levels[1]} only because it sorts after {levels[0]}. Set "
                "event in training.yaml."
            )
        first = levels[int(place == 0)]  # R, too, takes the later of two values for the event
    elif len(levels) < 2:
        raise NoResult(f"{factor.label} has only the level {listed}; leave it out")
    if first and cells.category(first) not in names:
        raise NoResult(f"no site has the level {first} of {factor.label}, only {listed}; name one of these")
    return sorted(levels, key=lambda level: cells.category(level) != cells.category(first))


def _rank(level: str) -> tuple[int, float, str]:
    """Numbers and the intervals of `cut` come first, by their size."""
    interval = re.fullmatch(r"[(\[](.+),.+[)\]]", level)
    number = -math.inf if level[1:5] == "-Inf" else notation.number(interval[1] if interval else level)
    return (1, 0, cells.category(level)) if number is None else (0, number, level)
