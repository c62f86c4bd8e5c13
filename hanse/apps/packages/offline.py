"""Turns an app's libraries offline, while Hanse can still fetch the models and data that the app declares."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator

from federation.system import library_settings

_replaced: list[dict[str, str]] = []
"""For each open `for_apps`, the values that it has replaced. The first are the user's own."""


@contextlib.contextmanager
def for_apps() -> Iterator[None]:
    """Set the variables that child processes inherit. A notebook gets its own back afterwards."""
    _replaced.append({name: os.environ[name] for name in library_settings.OFFLINE if name in os.environ})
    os.environ.update(library_settings.OFFLINE)
    try:
        yield
    finally:
        for name in library_settings.OFFLINE:
            os.environ.pop(name, None)
        os.environ.update(_replaced.pop())


def users_variables() -> dict[str, str]:
    """Return this process's environment as it is without `for_apps`."""
    if not _replaced:
        return dict(os.environ)
    untouched = {name: value for name, value in os.environ.items() if name not in library_settings.OFFLINE}
    return untouched | _replaced[0]
