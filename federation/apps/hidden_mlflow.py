"""Hides the MLflow that is installed only for Hanse's tracker from an app that has not asked for it.

Client images have no MLflow, but a simulation and an aggregator run the app in an installation that does.
Some libraries log to MLflow whenever they can import it, such as the Trainer of transformers 4. The app would
then write files and send telemetry that its author never wanted.

MLflow stays visible if the app's dependencies or its lock have it, or if an installed package other than
Hanse requires it, as `mlflow` requires `mlflow-skinny`. Only the copy in site-packages is hidden, so the
app's own modules, its environment and PYTHONPATH are not affected.
"""

from __future__ import annotations

import contextlib
import pathlib

from federation.apps import errors
from federation.system import import_hooks

_NAME = "mlflow"
"""The module's name, with which those of its packages begin too."""

_app: pathlib.Path | None = None


def hide() -> None:
    """Hide MLflow in this process, unless the app of `set_app` asks for it."""
    import_hooks.hide_installed(lambda module: module == _NAME and not _is_wanted())


def set_app(app: pathlib.Path | None) -> None:
    """Remember the directory of this process's app, before its code is imported. None: it is installed."""
    global _app
    _app = app and app.absolute()


def _is_wanted() -> bool:
    # Imported here, because most apps never look for MLflow.
    import importlib.metadata

    from federation.apps import config, lock

    required: list[str] = []
    if _app is not None:
        with contextlib.suppress(errors.AppError, OSError):  # whoever loads the app reports these
            required += config.load(_app, needs_component=False).dependencies
            if locked := lock.of_directory(_app):
                required += (package.name for package in locked.every_package)
    for package in importlib.metadata.distributions():
        if package.name != "hanse":
            required += (text for text in package.requires or () if "extra" not in text.partition(";")[2])
    return any(text.strip().lower().startswith(_NAME) for text in required)
