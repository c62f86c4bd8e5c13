"""Shows the progress of a training where the caller sees it: in a notebook's cell, or on standard error."""

from __future__ import annotations

import asyncio
import io
import sys
from collections.abc import Callable
from typing import Any

from rich.console import Console, RenderableType

from hanse.common.display import view
from hanse.common.session import suggestions
from hanse.common.session.reporter import Reporter

_INTERVAL_SECONDS = 0.25
"""Jupyter drops the output of a cell that sends too many messages."""
_WIDTH = 110


class Shown(Reporter):
    """The reporter of a call without `quiet`."""

    def note(self, text: str) -> None:
        self.progress(f"hanse: {suggestions.pasteable(text)}")

    def progress(self, text: str) -> None:
        sys.stderr.write(f"{text}\n")

    def training(self, *, starts_edges: bool) -> view.View:
        if display := _notebook_display():
            return view.LiveTable(console(), starts_edges=starts_edges, screen=_Cell(display))
        return view.for_console(console(), starts_edges=starts_edges)


def console(*, quiet: bool = False) -> Console:
    in_notebook = _notebook_display() is not None
    return Console(stderr=not in_notebook, force_jupyter=False, soft_wrap=in_notebook, quiet=quiet)


def _notebook_display() -> Callable[..., Any] | None:
    """Return IPython's `display` if this process is the kernel of a notebook."""
    ipython, module = sys.modules.get("IPython"), sys.modules.get("IPython.display")
    return module.display if ipython and module and hasattr(ipython.get_ipython(), "kernel") else None


class _Cell:
    """One output of a cell that is replaced in place. Unlike rich's own, it needs no widgets."""

    def __init__(self, display: Callable[..., Any]) -> None:
        self._handle = display({"text/plain": "starting"}, raw=True, display_id=True)
        self._content: RenderableType = ""
        self._timer: asyncio.TimerHandle | None = None

    def update(self, renderable: RenderableType) -> None:
        self._content = renderable
        self._timer = self._timer or asyncio.get_running_loop().call_later(_INTERVAL_SECONDS, self._draw)

    def stop(self) -> None:
        if self._timer:
            self._timer.cancel()
        self._draw()

    def _draw(self) -> None:
        self._timer, text = None, io.StringIO()
        Console(file=text, width=_WIDTH, force_jupyter=False, force_terminal=False).print(self._content)
        self._handle.update(
            {"text/plain": "\n".join(map(str.rstrip, text.getvalue().splitlines()))}, raw=True
        )
