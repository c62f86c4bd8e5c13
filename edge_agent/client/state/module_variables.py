"""Notices which variables of modules have changed, cheaply enough to look after each message.

A variable has changed if it names another object, or if its list, dict, set or cache has another size. The
attributes of a module's classes count as its variables. A change inside any other object is not noticed.
"""

from __future__ import annotations

import collections
import itertools
import sys
import types
from collections.abc import Callable, Iterable, Iterator, Mapping, Set
from typing import Any, Final

from federation.flower import caches

Markers = dict[str, object]
"""A value for each variable's full name. It is equal for as long as the variable has not changed."""

libraries: Final[set[str]] = set()
"""Imported modules that are known to belong to no app. A process with many clients collects them, so that
each client need not look at thousands of modules.
"""

_SIZED: Final = (list, dict, set, bytearray, collections.deque)
_SCALARS: Final = (bool, int, float, complex, type(None))


class Modules:
    """Those imported modules that a function selects.

    skipped: names that the function would not select.
    """

    def __init__(self, is_selected: Callable[[str], bool], skipped: Set[str] = frozenset()) -> None:
        self._is_selected, self._skipped = is_selected, skipped
        self._count = 0
        self._names: list[str] = []

    def names(self) -> list[str]:
        if len(sys.modules) != self._count:
            self._count = len(sys.modules)
            self._names = sorted(filter(self._is_selected, imported_except(self._skipped)))
        return self._names


def imported_except(names: Set[str]) -> list[str]:
    """Return the names of the other imported modules."""
    return list(itertools.filterfalse(names.__contains__, list(sys.modules)))


def namespace(module_name: str) -> Mapping[str, Any]:
    """Return a module's variables. `getattr` and `vars` would make a library's lazy module import itself."""
    try:
        return dict(object.__getattribute__(sys.modules[module_name], "__dict__"))
    except (AttributeError, KeyError):
        return {}


def variables(module_names: Iterable[str]) -> Iterator[tuple[str, Any]]:
    """Yield the full name and the value of each variable."""
    for module_name in module_names:
        for name, value in namespace(module_name).items():
            if str(name).startswith("__") or issubclass(type(value), types.ModuleType):
                continue
            yield f"{module_name}.{name}", value
            if issubclass(type(value), type) and vars(value).get("__module__") == module_name:
                for attribute, member in list(vars(value).items()):
                    if not attribute.startswith("__"):
                        is_wrapped = type(member) in (staticmethod, classmethod)
                        yield f"{module_name}.{name}.{attribute}", member.__func__ if is_wrapped else member


def marker(value: Any) -> object:
    kind = type(value)  # `isinstance` would ask a lazy proxy for its class
    if kind in _SCALARS:
        return value
    if kind is caches.CACHING:
        return id(value), value.cache_info().misses
    if not issubclass(kind, _SIZED):
        return id(value), 0
    return id(value), next(sized.__len__(value) for sized in _SIZED if issubclass(kind, sized))


def changed(earlier: Markers, now: Markers) -> list[str]:
    """Return the names of the variables that are new or have changed."""
    return [
        name
        for name, value in now.items()
        if name not in earlier or not (value is earlier[name] or value == earlier[name])
    ]
