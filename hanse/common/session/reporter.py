"""How the library tells its user about its work. The library itself never prints."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

if TYPE_CHECKING:  # it imports the types of all resources, for which most commands need not wait
    from hanse.common.display import view


class Reporter:
    """Receives notes and progress, from any thread. This class shows nothing.

    The command line and `import hanse` each have a subclass.
    """

    def note(self, text: str) -> None:
        """Show what Hanse has chosen, skipped or changed, or a hint."""

    def progress(self, text: str) -> None:
        """Show a step of long work."""

    @contextlib.contextmanager
    def transfer(self, title: str, total_bytes: int) -> Iterator[Callable[[int], None]]:
        """Show a transfer during a block. Yields a function that takes the bytes that were just sent."""
        yield lambda _: None

    def training(self, *, starts_edges: bool) -> view.View:
        """Return a view for the progress of one training. The caller closes it.

        starts_edges: whether the training is a simulation, whose edges start with it.
        """
        from hanse.common.display import view

        return view.Silent()
