"""Copies the code that loads a model into the model's folder, so that MLflow needs no installed Hanse.

The copy is `federation.serving.pyfunc` with the modules of `federation` that it imports. Its package has the
digest of these files in its name. So one process can load models of several releases, beside any Hanse.
For an app that imports `federation.tables`, the copy has these aliases and their library too.
"""

from __future__ import annotations

import ast
import dataclasses
import functools
import hashlib
import importlib.util
import pathlib
import re
from collections.abc import Iterator, Mapping
from typing import Final

import federation

REQUIREMENTS: Final = ("numpy", "pathspec", "safetensors")
"""The packages that the copied modules import."""

_TABLE_REQUIREMENTS: Final = (
    "arro3-compute>=0.9,<1",
    "arro3-io>=0.9,<1",
    "flwr",
    "packaging",
    "pydantic>=2.12,<3",
    "python-calamine>=0.11,<1",
    "tomli-w",
)

_PACKAGE: Final = federation.__name__
_ENTRY: Final = "serving.pyfunc"
_ROOT: Final = pathlib.Path(federation.__file__).parent
_IMPORT: Final = re.compile(rf"^( *from ){_PACKAGE}\b", re.MULTILINE)


@dataclasses.dataclass(frozen=True)
class Loader:
    """Holds the code that travels with a model.

    module: what MLflow imports. files: the sources by their paths below a directory of Python's path.
    """

    module: str
    files: Mapping[str, bytes]
    requirements: tuple[str, ...]


@functools.cache
def loader(*, with_tables: bool = False) -> Loader:
    """Collect the modules that load a model. Raises: OSError."""
    sources: dict[str, str] = {}
    waiting = [_ENTRY]
    if with_tables:
        aliases = (file.relative_to(_ROOT).with_suffix("") for file in (_ROOT / "tables").rglob("*.py"))
        waiting += (".".join(alias.parts) for alias in aliases)
        waiting.append("pretrained")
    while waiting:
        for file in _files_of(waiting.pop()):
            if (path := file.relative_to(_ROOT).as_posix()) not in sources:
                sources[path] = file.read_text("utf-8")
                waiting += _imports(sources[path], ".".join(file.parent.relative_to(_ROOT.parent).parts))
    digest = hashlib.sha256(repr(sorted(sources.items())).encode()).hexdigest()
    package = f"hanse_loader_{digest[:12]}"
    files = {
        f"{package}/{path}": _IMPORT.sub(rf"\g<1>{package}", source).encode()
        for path, source in sorted(sources.items())
    }
    return Loader(f"{package}.{_ENTRY}", files, REQUIREMENTS + (_TABLE_REQUIREMENTS if with_tables else ()))


def _files_of(name: str) -> Iterator[pathlib.Path]:
    """Yield the files that Python runs to import a name below the package, such as `apps.errors.AppError`."""
    parts = name.split(".")
    for length in range(len(parts) + 1):
        place = _ROOT.joinpath(*parts[:length])
        candidates = [place / "__init__.py", *([place.with_suffix(".py")] if length else [])]
        yield from (file for file in candidates if file.is_file())


def _imports(source: str, parent: str) -> Iterator[str]:
    """Yield the names below the package that a module imports. parent: the module's own package."""
    for node in ast.walk(ast.parse(source)):
        if isinstance(node, ast.ImportFrom):
            module = importlib.util.resolve_name("." * node.level + (node.module or ""), parent)
            if module.partition(".")[0] == _PACKAGE:
                yield from (f"{module}.{alias.name}".partition(".")[2] for alias in node.names)
