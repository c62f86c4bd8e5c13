"""Builds the command and the import path of a Python process that Hanse starts on this machine.

`python -m MODULE` imports from the working directory first. A user's `random.py` or `federation/` there would
replace a module of Python or of Hanse. An app needs no such entry: its loader adds the app's directory.
"""

from __future__ import annotations

import os
import site
import sys
from collections.abc import Mapping
from importlib import machinery
from pathlib import Path

_PACKAGE = Path(__file__).resolve().parents[1]


def command(module: str, *arguments: str, python: str = sys.executable) -> tuple[str, ...]:
    """Return the command that runs a module, without the working directory on its import path."""
    return python, "-P", "-m", module, *arguments


def import_path(environment: Mapping[str, str] = os.environ) -> dict[str, str]:
    """Return PYTHONPATH for a child that imports the same packages as this process, from any directory.

    Its entries come before Python's own modules, and users work in their checkout of Hanse. So it names that
    directory only if the interpreter would not find Hanse otherwise.
    """
    inherited = filter(None, environment.get("PYTHONPATH", "").split(os.pathsep))
    places = [
        *([] if _is_installed() else [_PACKAGE.parent]),
        *(Path(entry).absolute() for entry in inherited),
    ]
    return {"PYTHONPATH": os.pathsep.join(dict.fromkeys(map(str, places)))}


def has_imported_any(packages: Path) -> bool:
    """Return whether this process has imported a module with the name of one in this directory."""
    modules = (entry for entry in packages.iterdir() if entry.suffix in ("", ".py", ".so"))
    return any(entry.name.partition(".")[0] in sys.modules for entry in modules)


def fork_by_default() -> None:
    """Let an app's workers start on Linux as they did before Python 3.14, so that all edges behave alike.

    The new default pickles a DataLoader's dataset, and runs a script's top level again in the workers.
    """
    if sys.version_info >= (3, 14) and sys.platform == "linux":
        import multiprocessing

        # After `set_start_method`, the app's own call of that function would fail.
        multiprocessing.context._default_context._default_context = multiprocessing.get_context("fork")


def _is_installed() -> bool:
    """Whether this copy of Hanse is in site-packages, or an editable installation leads to it."""
    specs = [
        machinery.PathFinder.find_spec(_PACKAGE.name, site.getsitepackages())
        if finder is machinery.PathFinder
        else finder.find_spec(_PACKAGE.name, None)
        for finder in sys.meta_path
        if hasattr(finder, "find_spec")
    ]
    origin = next((spec.origin for spec in specs if spec is not None), None)
    return origin is not None and Path(origin).resolve().parent == _PACKAGE
