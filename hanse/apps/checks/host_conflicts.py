"""Finds what an app expects of the process that it shares with Hanse and Flower, and does not get."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from pathlib import Path

from federation.apps import bundle, config, errors
from federation.apps import lock as locks
from hanse.apps.packages import needs


def describe_hidden_modules(app: Path) -> Iterator[str]:
    """Yield a warning for each of the app's top-level modules that has the name of one of Hanse's."""
    with contextlib.suppress(errors.AppError, OSError):  # packing the app explains these
        modules = (name.removeprefix("src/") for name in bundle.files(app) if name.endswith(".py"))
        names = {module.partition("/")[0].removesuffix(".py") for module in modules}
        for name in sorted(names.intersection(config.HANSE_PACKAGES)):
            yield f"the app has a module {name}, but `import {name}` finds Hanse's package; rename the app's"


def describe_newer_flower(app: Path, version: str) -> Iterator[str]:
    """Yield a warning if the app requires a newer Flower than it gets. Many apps run all the same."""
    with contextlib.suppress(errors.AppError, OSError):
        app_needs, lock = needs.read(app), locks.of_directory(app)
        if app_needs.requires_newer_flower(version) and (lock is None or lock.flower is None):
            yield (
                f"the app requires {app_needs.flower}, but runs on Hanse's Flower {version}; to give it the "
                f"version that it requires, run `hanse app lock {app}`"
            )
