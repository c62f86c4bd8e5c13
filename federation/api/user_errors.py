"""The root of the errors that a user can correct. `import hanse` has these classes under the same names.

Error:
    ├── Refused    nothing was done: the input, the machine or the cluster must be corrected first
    └── Failed     the work began and did not complete

The text of each error is one sentence with the cause and the next step.

The root is in `federation`, because all programs read manifests, apps and models. Errors of the API server
become an Error only at the top, because the code below acts on their kinds.
"""

from __future__ import annotations


class Error(Exception):
    """The root of all errors that you can correct. The text has the cause and the next step."""

    def _render_traceback_(self) -> list[str]:
        """IPython shows this in place of the frames, because the cause is not in them."""
        return [f"hanse.{type(self).__name__}: {self}"]


class Refused(Error):
    """Nothing was done. Correct the input, the machine or the cluster first. Commands exit with 2."""


class Failed(Error):
    """The work began and did not complete. Commands exit with 1."""
