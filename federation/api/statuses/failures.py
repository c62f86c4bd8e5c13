"""The types of a training's failures. `failure_text` writes them into a status, and reads them from one."""

from __future__ import annotations

import dataclasses

from federation.api import sentences
from federation.api.statuses import reasons

ERROR_CHARACTERS = 400

UNDECLARED_RECORD_CODE = 0x53454E44
"""The code of the error that replaces a reply with an undeclared record, and ends the training."""

MISSING_REPLIES = frozenset(
    {
        reasons.TrainingReason.CLIENT_APP_FAILED,
        reasons.TrainingReason.QUORUM_LOST,
        reasons.TrainingReason.REPLY_STOPPED,
        reasons.TrainingReason.DEADLINE_EXCEEDED,
        reasons.TrainingReason.APP_TIMEOUT_EXCEEDED,
    }
)
"""Ends of a training whose sentence is followed by one line for each error of its ClientApps."""

_MAXIMUM_ERRORS = 4
"""How many texts of one cause are shown. An error that names an edge's file has another text at each edge."""


@dataclasses.dataclass(frozen=True)
class Frame:
    """One call in a traceback."""

    file: str
    line: int
    function: str
    code: str

    @property
    def is_of_app(self) -> bool:
        """Only the app's own files have relative paths."""
        return self.file.endswith(".py") and not self.file.startswith("/")

    @property
    def location(self) -> str:
        """`starter/model.py:27`, which editors and terminals can open."""
        return f"{self.file}:{self.line}"

    def lines(self) -> list[str]:
        """Return the frame as Python prints it."""
        head = f'  File "{self.file}", line {self.line}, in {self.function}'
        return [head, f"    {self.code}"] if self.code else [head]


@dataclasses.dataclass(frozen=True)
class Raised:
    """An exception of another process. A status keeps the name of its type and its text, and no attribute."""

    type_name: str
    text: str


@dataclasses.dataclass
class Cause:
    """One thing to correct.

    location: the innermost line of the app; empty if it is unknown.
    errors: the clusters that reported each text. An error of the ServerApp has no clusters.
    details: one traceback, or the end of one log.
    frames: those of that traceback in the app's own files, the innermost last.
    """

    reason: str
    location: str = ""
    errors: dict[str, list[str]] = dataclasses.field(default_factory=dict)
    details: str = ""
    frames: tuple[Frame, ...] = ()

    @property
    def clusters(self) -> list[str]:
        """All clusters with this cause, by name."""
        return sorted(name for clusters in self.errors.values() for name in clusters)

    def error_lines(self) -> list[str]:
        """Return the error. If its text differs between clusters, return the first texts with their names."""
        if len(self.errors) == 1:
            return list(self.errors)
        lines = [f"{sentences.listed(clusters)}: {error}" for error, clusters in self.errors.items()]
        if len(lines) > _MAXIMUM_ERRORS + 1:
            lines[_MAXIMUM_ERRORS:] = [f"and {len(lines) - _MAXIMUM_ERRORS} more of this kind"]
        return lines

    def line(self) -> str:
        """Return clusters, location and the first error in one line."""
        error = next(iter(self.errors), "")
        return ": ".join(part for part in (sentences.listed(self.clusters), self.location, error) if part)
