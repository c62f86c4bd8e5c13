"""Reads label selectors as kubectl users type them: `region=europe,tier in (a,b),!test`."""

from __future__ import annotations

import re
from typing import Final

from federation.api import meta
from hanse.common.session.errors import Refused

_REQUIREMENT: Final = re.compile(
    r"\s*(?:(?P<absent>!)\s*(?P<without>[^\s,=!()]+)"
    r"|(?P<key>[^\s,=!()]+)\s*(?:(?P<is>==?|!=)\s*(?P<value>[^\s,=!()]*)"
    r"|(?P<word>in|notin)\s*\((?P<values>[^()]*)\))?)\s*"
)


def read(text: str) -> meta.LabelSelector:
    """Return a selector; an empty text selects everything. Raises: Refused."""
    labels: dict[str, str] = {}
    expressions: list[meta.SelectorExpression] = []
    place = 0
    while place < len(text.rstrip()):
        match = _REQUIREMENT.match(text, place)
        if match is None or (match.end() < len(text) and text[match.end()] != ","):
            raise Refused(f"--selector {text}: write it as region=europe,tier in (a,b)")
        place = match.end() + 1
        key = match["key"] or match["without"]
        if match["is"] in ("=", "=="):
            labels[key] = match["value"]
            continue
        operator = meta.SelectorOperator.EXISTS
        values: tuple[str, ...] = ()
        if match["absent"]:
            operator = meta.SelectorOperator.DOES_NOT_EXIST
        elif match["is"]:
            operator, values = meta.SelectorOperator.NOT_IN, (match["value"],)
        elif match["word"]:
            is_in = match["word"] == "in"
            operator = meta.SelectorOperator.IN if is_in else meta.SelectorOperator.NOT_IN
            values = tuple(value.strip() for value in match["values"].split(","))
        expressions.append(meta.SelectorExpression(key=key, operator=operator, values=values))
    return meta.LabelSelector(match_labels=labels, match_expressions=tuple(expressions))
