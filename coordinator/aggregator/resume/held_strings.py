"""Lists the strings and paths that a ServerApp holds when its strategy starts."""

from __future__ import annotations

import collections
import dataclasses
import datetime as dt
import functools
import itertools
import logging
import pathlib
import sys
import types
import uuid
from collections.abc import Callable, Iterable, Iterator, Mapping

from federation.flower import caches, object_state

MAXIMUM_VALUES = 50_000
"""The search is breadth-first, so this many values reach a path long before they reach a table's cells."""

MAXIMUM_ITEMS = 1000
"""Only the first items of a larger container are read."""

NAME_TYPES = (str, pathlib.PurePath, dt.date, uuid.UUID)
"""The values from which an app makes the name of a run."""

_LONGEST_PATH = 4096
_AGGREGATOR = "coordinator."
"""A strategy may hold its Grid, which leads to the paths to which Hanse itself writes."""


def list_app_modules(is_of_app: Callable[[str], bool]) -> list[types.ModuleType]:
    """Return the app's own modules that this process has imported."""
    return [module for name, module in list(sys.modules.items()) if is_of_app(name)]


@dataclasses.dataclass(frozen=True)
class Held:
    """An app's strings and paths, and the keys of its dicts."""

    strings: set[str]
    keys: set[str]


def find(roots: Iterable[object], is_of_app: Callable[[str], bool]) -> Held:
    """Return the strings that can be reached from a strategy's objects and from the app's modules.

    Args:
        roots: The arguments of the strategy's `start`, and the strategy.
        is_of_app: Whether the module with this name belongs to the app.
    """
    held = Held(set(), set())
    for value in walk([*roots, *list_app_modules(is_of_app)], is_of_app, MAXIMUM_VALUES):
        if isinstance(value, str | pathlib.PurePath):
            held.strings.add(str(value)[:_LONGEST_PATH])
        elif isinstance(value, dict):
            keys = itertools.islice(dict.keys(value), MAXIMUM_ITEMS)
            held.keys.update(key[:_LONGEST_PATH] for key in keys if isinstance(key, str))
    return held


def walk(roots: Iterable[object], is_of_app: Callable[[str], bool], maximum: int) -> Iterator[object]:
    """Yield the values that can be reached from the roots, nearest first, except numbers."""
    visited: dict[int, object] = {}
    waiting = collections.deque(roots)
    while waiting and len(visited) < maximum:
        value = waiting.popleft()
        if id(value) in visited:
            continue
        visited[id(value)] = value
        yield value
        if not isinstance(value, NAME_TYPES):
            parts = itertools.islice(_list_parts(value, is_of_app), MAXIMUM_ITEMS)
            waiting.extend(part for part in parts if not isinstance(part, int | float | None))


def _list_parts(value: object, is_of_app: Callable[[str], bool]) -> Iterator[object]:
    """Yield what a value refers to, without running any of the app's or a library's code."""
    if isinstance(value, types.ModuleType | type | types.FunctionType | caches.CACHING):
        yield from _list_parts_of_code(value, is_of_app)
    elif isinstance(value, dict):
        yield from dict.values(value)
    elif type(value) in (list, tuple, set, frozenset, collections.deque) or isinstance(value, tuple):
        yield from value  # type: ignore[misc]  # it is one of these containers
    elif isinstance(value, functools.partial):
        yield from (value.func, value.args, value.keywords)
    elif isinstance(value, types.MethodType):
        yield from (value.__self__, value.__func__)
    elif isinstance(value, logging.Logger):  # its other attributes lead to every logger of the process
        yield from (
            handler.baseFilename for handler in value.handlers if isinstance(handler, logging.FileHandler)
        )
    elif not type(value).__module__.startswith(_AGGREGATOR):
        yield type(value)
        yield from _read_variables(value).values()


def _list_parts_of_code(code: object, is_of_app: Callable[[str], bool]) -> Iterator[object]:
    variables = _read_variables(code)
    module = variables.get("__name__") if isinstance(code, types.ModuleType) else code.__module__
    if not isinstance(module, str) or not is_of_app(module):
        return
    yield from (value for name, value in list(variables.items()) if not name.startswith("__"))
    if isinstance(code, types.FunctionType):
        yield from (code.__defaults__, code.__kwdefaults__)
        yield from (cell.cell_contents for cell in object_state.cells_of(code).values())
    elif isinstance(code, caches.CACHING):
        yield from (result for _, result in caches.list_entries(code) or ())


def _read_variables(value: object) -> Mapping[str, object]:
    try:  # `vars` would make a library's lazy module import itself
        variables = object.__getattribute__(value, "__dict__")
    except AttributeError:
        return {}
    return variables if isinstance(variables, Mapping) else {}
