"""Calls a function when a module has been imported, without importing it."""

from __future__ import annotations

import contextlib
import importlib.abc
import importlib.machinery
import importlib.util
import sys
import types
from collections.abc import Callable, Iterator


class _Finder(importlib.abc.MetaPathFinder):
    """Lets the other finders find the module, and adds the call to its loader."""

    def __init__(self, name: str, call: Callable[[], object]) -> None:
        self._name, self._call = name, call
        self._is_searching = False

    def find_spec(self, fullname: str, *_: object) -> importlib.machinery.ModuleSpec | None:
        if fullname != self._name or self._is_searching:
            return None
        self._is_searching = True
        try:
            spec = importlib.util.find_spec(fullname)
        finally:
            self._is_searching = False
        if spec is not None and isinstance(spec.loader, importlib.machinery.SourceFileLoader):
            spec.loader = _Loader(spec.loader, self._call)
        return spec


class _Loader(importlib.machinery.SourceFileLoader):
    def __init__(self, original: importlib.machinery.SourceFileLoader, call: Callable[[], object]) -> None:
        super().__init__(original.name, original.path)
        self._original, self._call = original, call

    def exec_module(self, module: types.ModuleType) -> None:
        self._original.exec_module(module)
        self._call()


@contextlib.contextmanager
def after_import(name: str, call: Callable[[], object]) -> Iterator[None]:
    """If the block imports this top-level module from its source, call `call` before the importer goes on."""
    finder = _Finder(name, call)
    sys.meta_path.insert(0, finder)
    try:
        yield
    finally:
        with contextlib.suppress(ValueError):  # an app may have replaced the list
            sys.meta_path.remove(finder)
