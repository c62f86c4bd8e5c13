"""Finds a user's module that hides one of Hanse's packages.

Python looks beside a script or notebook first. A file `federation.py` there is then imported in place of
Hanse's package, and the error would name neither the file nor the cause.
"""

from __future__ import annotations

import importlib.util
import sys
from pathlib import Path

from hanse.common.installed import bundled

PACKAGES = ("coordinator", "edge_agent", "federation")
"""Those beside `hanse`. If a module hides `hanse` itself, none of Hanse's code runs."""


def describe() -> str | None:
    """Return a sentence about the first package that is hidden, or None. It imports none of them."""
    for name in PACKAGES:
        location = _location(name)
        if location is not None and location.resolve() != (bundled.PACKAGES_ROOT / name).resolve():
            return (
                f"Python finds {location} instead of Hanse's package `{name}`; rename it, and start Python "
                "or the notebook's kernel again"
            )
    return None


def _location(name: str) -> Path | None:
    """The directory or file that `import name` gives."""
    module = sys.modules.get(name)
    spec = importlib.util.find_spec(name) if module is None else module.__spec__
    if spec is None:
        return None
    place = next(iter(spec.submodule_search_locations or ()), spec.origin)
    return None if place is None else Path(place)
