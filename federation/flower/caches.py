"""Reads what a function with `functools.cache` or `functools.lru_cache` has cached, without calling it.

functools has no interface for that, but the garbage collector lists what a cache refers to. The result is
checked against the size that the cache itself reports, in case a version of Python has another layout.
"""

from __future__ import annotations

import functools
import gc
import types
from typing import Any, Final

CACHING: Final[Any] = type(functools.lru_cache(len))
"""The class of such a function."""


def list_entries(function: Any) -> list[tuple[object, object]] | None:
    """Return the key and the result of each cached call; None if they cannot be read.

    The order is that of the first calls. In a full cache it is that of the latest calls, because these decide
    which entry the next one replaces.
    """
    size = function.cache_info()
    if not size.currsize:
        return []
    referents = gc.get_referents(function)
    # The cache's own table comes after its results, which may be dicts too.
    tables = [value for value in referents if type(value) is dict and value is not vars(function)]
    if not tables or len(tables[-1]) != size.currsize:
        return None
    entries: list[tuple[object, object]] = list(tables[-1].items())
    if size.maxsize is None:
        return entries
    # The values of a bounded table are links. The referents have the key, the result and the class of each.
    link_class = type(entries[0][1])
    places = [place for place, value in enumerate(referents) if value is link_class][: size.currsize]
    by_use = {id(referents[place - 2]): (referents[place - 2], referents[place - 1]) for place in places}
    if by_use.keys() != {id(key) for key, _ in entries}:
        return None
    return list(by_use.values()) if size.currsize == size.maxsize else [by_use[id(key)] for key, _ in entries]


def reads_counts(code: types.CodeType) -> bool:
    """Whether a function, or one inside it, may depend on how often a cache was used."""
    inner = (constant for constant in code.co_consts if isinstance(constant, types.CodeType))
    return "cache_info" in code.co_names or any(map(reads_counts, inner))
