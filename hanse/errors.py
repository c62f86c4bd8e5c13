"""The exceptions of `import hanse`."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from hanse.results import Run


class Error(Exception):
    """The text is what the command prints: the cause and the next step."""

    def _render_traceback_(self) -> list[str]:
        """IPython shows this in place of the frames, because the cause is not in them."""
        return [f"hanse.{type(self).__name__}: {self}"]


class TrainingFailed(Error):
    """A training has begun and did not complete. `run` has what it reached."""

    def __init__(self, message: str, run: Run) -> None:
        super().__init__(message, run)  # pickle builds an exception from these arguments
        self.run = run

    def __str__(self) -> str:
        return str(self.args[0])
