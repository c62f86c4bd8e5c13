"""Calls a function when a module has been imported, without importing it, and hides installed modules."""

from __future__ import annotations

import contextlib
import functools
import importlib.abc
import importlib.machinery
import importlib.util
import site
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


class _SitePackages(importlib.machinery.FileFinder):
    """Finds the modules of a directory in which packages are installed, except for the hidden ones.

    For these, `import` fails and `importlib.util.find_spec` returns None, as if they were not installed.
    Putting None into `sys.modules` would do that too, but scikit-learn takes any entry there for the module.
    """

    is_hidden: Callable[[str], bool] | None = None

    def __init__(self, path: str) -> None:
        if path not in _list_site_packages():
            raise ImportError(path)  # Python then tries its own hooks
        super().__init__(
            path,
            (importlib.machinery.ExtensionFileLoader, importlib.machinery.EXTENSION_SUFFIXES),
            (importlib.machinery.SourceFileLoader, importlib.machinery.SOURCE_SUFFIXES),
            (importlib.machinery.SourcelessFileLoader, importlib.machinery.BYTECODE_SUFFIXES),
        )

    def find_spec(
        self, fullname: str, target: types.ModuleType | None = None
    ) -> importlib.machinery.ModuleSpec | None:
        spec, is_hidden = super().find_spec(fullname, target), _SitePackages.is_hidden
        return None if spec is not None and is_hidden is not None and is_hidden(fullname) else spec


@functools.cache
def _list_site_packages() -> tuple[str, ...]:
    return (*site.getsitepackages(), site.getusersitepackages())


def hide_installed(is_hidden: Callable[[str], bool]) -> None:
    """Hide these top-level modules of site-packages from later imports. This replaces any earlier choice."""
    _SitePackages.is_hidden = is_hidden
    if _SitePackages not in sys.path_hooks:
        sys.path_hooks.insert(0, _SitePackages)
        for directory in _list_site_packages():
            sys.path_importer_cache.pop(directory, None)
