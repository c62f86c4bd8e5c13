"""Finds data of an edge, or code of its app, in the variables of an installed library.

The clients of a pool share installed libraries. A library that caches "the" table, or has a registry of the
app's functions, would give the next edge those of the first.

    what a variable leads to                     counts if it is new after
    a function, class or object of the app       the app's import, or a message
    an array, a tensor or a data frame           a message
    a list or dict of `MANY_ITEMS`, a long text  a message, unless the library was imported for that message

A search of all variables takes too long for each turn. So it runs for the first import and for the first
message of each type. After other turns, only the variables that have changed are searched.
"""

from __future__ import annotations

import collections
import gc
import logging
import sys
import types
from collections.abc import Callable, Collection, Iterator
from typing import Any, Final

import numpy as np

from edge_agent.client.state import module_variables
from federation import reused_models
from federation.flower import caches, generators
from hanse.simulation.pool import process_state

MANY_ITEMS: Final = 100
LONG_TEXT: Final = 10_000
"""In characters or bytes."""

DEPTH: Final = 5
OBJECTS_PER_VARIABLE: Final = 5_000

_KEYED_BY_ARGUMENTS: Final = frozenset(
    {"numpy", "scipy", "pandas", "pyarrow", "narwhals", "sklearn", "joblib", "xgboost", "matplotlib", "PIL"}
    | {"torch", "torchvision", "torchgen", "functorch", "triton", "sympy", "mpmath", "networkx"}
    | {"cloudpickle", "tqdm", "dateutil", "pytz"}
    | {"cuda", "psutil", "threadpoolctl", "charset_normalizer"}  # torch and sklearn import them
)
"""These libraries cache only what follows from a call's arguments, or from the machine. Their many tables
are not searched: those of `cuda` alone would take longer than a small training's turn.
"""

_WITH_LAZY_TABLES: Final = frozenset({"transformers", "peft", "timm"})
"""These fill long tables of their own when they first load a model. An app can register its functions and
classes with them, so they are still searched for code and for arrays.
"""

_PURE_CACHES: Final = sys.stdlib_module_names | _KEYED_BY_ARGUMENTS
_ARRAY_PROTOCOLS: Final = ("__array__", "__arrow_c_stream__", "toarray")
_OPAQUE: Final = (
    type,
    types.ModuleType,
    types.FrameType,
    logging.Logger,
    np.generic,
    *generators.KINDS,
    process_state.ProcessState,  # the filter that the pool adds to a log handler leads to it
)


class LibraryData:
    """Create it before the first app is imported, and call `find` at the end of each turn."""

    def __init__(self) -> None:
        self._unwatched = {name.partition(".")[0] for name in sys.modules}
        self._unwatched |= _PURE_CACHES
        self._modules = module_variables.Modules(lambda name: name.partition(".")[0] not in self._unwatched)
        self._markers: dict[str, module_variables.Markers] = {}
        self._constants: set[int] = set()
        """The ids of the data that libraries had before an app got a message."""
        self._searched_types: set[str | None] = set()
        self._searched_models: set[str] = set()

    def find(self, message_type: str | None, is_own: Callable[[str], bool]) -> str:
        """Return which variable keeps something of this turn, as a clause; empty if none does.

        message_type: None after the app's import.
        is_own: whether each client has its own instance of the module with this name.
        """
        searches_all = message_type not in self._searched_types
        self._searched_types.add(message_type)
        visited = set[int]()
        for module in (name for name in self._modules.names() if not is_own(name)):
            values, is_new = dict(module_variables.variables([module])), module not in self._markers
            earlier = self._markers.get(module, {})
            markers = {name: module_variables.marker(value) for name, value in values.items()}
            self._markers[module] = markers
            may_add_tables = is_new or module.partition(".")[0] in _WITH_LAZY_TABLES
            for name in values if searches_all else module_variables.changed(earlier, markers):
                for item in _reachable(values[name], visited):
                    if _is_of_app(item, is_own):
                        return f"{name} keeps code of one edge's app"
                    if id(item) in self._constants or not (_is_array(item) or _is_large(item)):
                        continue
                    if message_type is not None and (_is_array(item) or not may_add_tables):
                        return f"{name} keeps data between messages"
                    self._constants.add(id(item))
        return self._find_in_shared_models(is_own)

    def _find_in_shared_models(self, is_own: Callable[[str], bool]) -> str:
        """A layer of the app's own class would read the first edge's variables in every turn."""
        for name in reused_models.by_name.keys() - self._searched_models:
            self._searched_models.add(name)
            visited = set[int]()
            for part in reused_models.by_name[name].list_lasting_parts():
                if any(_is_of_app(item, is_own) for item in _reachable(part, visited)):
                    return "a model of pretrained.share has a class or function of one edge's app"
        return ""


def _reachable(root: object, visited: set[int]) -> Iterator[object]:
    """Yield the objects near `root`, the nearest first, without following modules and classes."""
    waiting, count = collections.deque([(root, 0)]), 0
    while waiting and count < OBJECTS_PER_VARIABLE:
        item, depth = waiting.popleft()
        if id(item) in visited:
            continue
        visited.add(id(item))
        count += 1
        yield item
        if depth < DEPTH:
            waiting.extend((part, depth + 1) for part in _parts(item)[:OBJECTS_PER_VARIABLE])


def _parts(item: Any) -> list[object]:
    if type(item) is types.FunctionType:  # a decorator's cache is in the closure
        return [*(item.__closure__ or ()), *(item.__defaults__ or ()), *vars(item).values()]
    if type(item) is caches.CACHING and _is_pure_cache(item):
        return []
    if issubclass(type(item), _OPAQUE) or _is_namespace(item):
        return []
    if (original := _find_copied_module(item)) is not None:
        return [value for name, value in item.items() if value is not original.get(name)]
    return gc.get_referents(item)


def _is_pure_cache(function: Any) -> bool:
    """Whether Python itself caches this function, as `urlsplit`, and a library has only imported its name."""
    module = str(getattr(function, "__module__", ""))
    is_original = module_variables.namespace(module).get(getattr(function, "__name__", "")) is function
    return is_original and module.partition(".")[0] in _PURE_CACHES


def _is_namespace(item: Any) -> bool:
    """Whether these are a module's variables, or `sys.modules`."""
    return item is sys.modules or (type(item) is dict and "__spec__" in item)


def _find_copied_module(item: Any) -> dict[str, Any] | None:
    """Return the variables of a module that a dict holds, and of which it is mostly a copy.

    `datasets` wraps `os` in this way, in order to replace some of its functions.
    """
    if type(item) is not dict or len(item) > OBJECTS_PER_VARIABLE:
        return None
    for variables in [vars(value) for value in item.values() if type(value) is types.ModuleType]:
        copies = sum(name in variables and variables[name] is value for name, value in item.items())
        if 2 * copies > len(item):
            return variables
    return None


def _is_of_app(item: Any, is_own: Callable[[str], bool]) -> bool:
    if type(item) is types.FunctionType:
        module = item.__globals__.get("__name__")
    else:
        module = vars(item if issubclass(type(item), type) else type(item)).get("__module__")
    return type(module) is str and is_own(module)


def _is_array(item: object) -> bool:
    kinds = type(item).__mro__
    return np.generic not in kinds and any(name in vars(kind) for kind in kinds for name in _ARRAY_PROTOCOLS)


def _is_large(item: Any) -> bool:
    if type(item) in (str, bytes, bytearray):
        return len(item) >= LONG_TEXT
    kinds: Collection[type] = (list, tuple, dict, collections.OrderedDict, collections.defaultdict)
    if type(item) not in kinds or len(item) < MANY_ITEMS or _is_namespace(item):
        return False
    return _find_copied_module(item) is None
