"""Spares a command the garbage collections that reading many files would trigger."""

from __future__ import annotations

import contextlib
import gc
from collections.abc import Iterator


@contextlib.contextmanager
def paused() -> Iterator[None]:
    """Pause the collector while a command reads what it keeps until its end, and exempt that afterwards.

    Each collection visits all objects so far, which takes longer than parsing them.
    """
    was_enabled = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if gc.get_freeze_count():  # only `main` freezes, so a program that calls a command is left alone
            gc.freeze()
        if was_enabled:
            gc.enable()
