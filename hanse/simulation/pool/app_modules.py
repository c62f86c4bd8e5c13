"""Gives each client its own instances of the app's modules. Installed libraries are imported once for all.

An app often keeps its edge's data in a variable of a module. With shared modules, all edges would silently
train on the data of the first. The same holds for the user's code outside the app's directory, on PYTHONPATH
or in an editable installation. So that counts as the app's too, unless it has compiled parts, which a process
can load only once. A script also has its own `__main__` and `sys.argv`.
"""

from __future__ import annotations

import functools
import itertools
import os
import pathlib
import sys
import sysconfig
import types
from collections.abc import Iterable
from importlib import machinery

from edge_agent.client.state.module_variables import imported_except, libraries
from federation.apps import config as app_config

_HANSE = frozenset({*app_config.HANSE_PACKAGES, "hanse"})
_MAIN = "__main__"
_COMPILED = tuple(machinery.EXTENSION_SUFFIXES)


def share_imported() -> None:
    """Take all modules that are imported now for libraries. Call it before the first app is imported."""
    libraries.update(sys.modules.keys() - {_MAIN})


class AppModules:
    """The modules below one client's directory, of its installed package, and of the user's own packages."""

    def __init__(self, directory: pathlib.Path, package: str) -> None:
        self._prefixes = (f"{directory}{os.sep}", f"{directory.resolve()}{os.sep}")
        self._package = package
        self._modules: dict[str, types.ModuleType] = {}
        self._import_path: list[tuple[int, str]] = []
        self._count = 0
        self._program = self._shared_program = sys.modules[_MAIN], sys.argv

    def enter(self) -> None:
        self._shared_program = sys.modules[_MAIN], sys.argv
        sys.modules[_MAIN], sys.argv = self._program
        sys.modules.update(self._modules)
        self._count = len(sys.modules)
        for position, entry in self._import_path:
            sys.path.insert(position, entry)
        sys.path_hooks.insert(0, self._finder)

    def leave(self) -> None:
        self._program = sys.modules[_MAIN], sys.argv
        sys.modules[_MAIN], sys.argv = self._shared_program
        names = list(self._modules)
        if len(sys.modules) != self._count:
            imported = set(imported_except(libraries)) - {_MAIN}
            names += filter(self.is_own, imported)
            libraries.update(imported.difference(names))
        self._modules = {name: sys.modules.pop(name) for name in names if name in sys.modules}
        self._import_path = [
            (position, entry)
            for position, entry in enumerate(sys.path)
            if str(entry).startswith(self._prefixes) or not str(entry).startswith((os.sep, "__editable__"))
        ]
        for position, entry in reversed(self._import_path):
            del sys.path[position]
            sys.path_importer_cache.pop(entry, None)  # a relative entry means another place for the next
        sys.path_hooks.remove(self._finder)

    def is_own(self, name: str) -> bool:
        """Whether an imported module is this client's. Call it in the client's turn."""
        if name == _MAIN:
            return sys.modules[_MAIN] is not self._shared_program[0]
        if name in libraries:
            return False
        package = name.partition(".")[0]
        if package == self._package or any(
            place.startswith(self._prefixes) for place in _places(sys.modules.get(name))
        ):
            return True
        is_shared = package in libraries or package in _HANSE or package.startswith("__")
        return not is_shared and any(map(_is_users_code, _places(sys.modules.get(package))))

    def _finder(self, path: str) -> machinery.FileFinder:
        if not path.startswith(self._prefixes) or not pathlib.Path(path).is_dir():
            raise ImportError(path)  # Python then tries its own hooks
        return machinery.FileFinder(
            path,
            (machinery.ExtensionFileLoader, machinery.EXTENSION_SUFFIXES),
            (_CompilingOnce, machinery.SOURCE_SUFFIXES),
            (machinery.SourcelessFileLoader, machinery.BYTECODE_SUFFIXES),
        )


@functools.cache
def _is_users_code(place: str) -> bool:
    """Whether a top-level module or package is plain Python that no installer has put in its place."""
    path = pathlib.Path(place)
    if path.stem == "__init__":
        path = path.parent
    is_installed = (
        not path.is_absolute()  # built-in or frozen
        or path.is_relative_to(sysconfig.get_path("stdlib"))
        or not {"site-packages", "dist-packages"}.isdisjoint(path.parts)
        or any(path.parent.glob("*.dist-info"))  # pip install --target
    )
    files = itertools.chain([path], path.rglob("*"))
    return not is_installed and not any(file.name.endswith(_COMPILED) for file in files)


def _places(module: object) -> Iterable[str]:
    """Return where a module is. `getattr` would make a library's lazy module import itself."""
    try:
        spec = object.__getattribute__(module, "__spec__")
        return [str(spec.origin)] if spec.origin else list(map(str, spec.submodule_search_locations or ()))
    except (AttributeError, KeyError):
        return ()


class _CompilingOnce(machinery.SourceFileLoader):
    """All copies of a file share their constants. Compiling would be most of a client's start."""

    def get_code(self, fullname: str) -> types.CodeType:
        source = self.get_data(self.path)
        try:
            return _located(_compiled(source), self.path)
        except SyntaxError as error:
            error.filename = self.path
            raise


@functools.lru_cache(maxsize=4096)
def _compiled(source: bytes) -> types.CodeType:
    return compile(source, "<app>", "exec", dont_inherit=True)


def _located(code: types.CodeType, path: str) -> types.CodeType:
    constants = (
        _located(item, path) if isinstance(item, types.CodeType) else item for item in code.co_consts
    )
    return code.replace(co_filename=path, co_consts=tuple(constants))
