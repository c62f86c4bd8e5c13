"""The form of failures in a status, and which of them have one cause.

The message of a cluster whose app has raised an exception is its error, followed by the traceback:

    starter/model.py:27: KeyError: 'age'.
      File "starter/model.py", line 27, in load
        ages = table["age"]
    KeyError: 'age'

Aggregator and coordinator write this form. Terminal and page read it, only to arrange it for people. Text of
any other form, such as the end of a log, is shown as it is.

The form is text, so kubectl shows it, and older CRDs and stored runs need no new field.
"""

from __future__ import annotations

import dataclasses
import re
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from federation.api import sentences
from federation.api.statuses import reasons

if TYPE_CHECKING:
    from federation.api.training import ClusterStatus

ERROR_CHARACTERS = 400

UNDECLARED_RECORD_CODE = 0x53454E44
"""The code of the error that replaces a reply with an undeclared record, and ends the training."""

MISSING_REPLIES = frozenset(
    {
        reasons.TrainingReason.CLIENT_APP_FAILED,
        reasons.TrainingReason.QUORUM_LOST,
        reasons.TrainingReason.DEADLINE_EXCEEDED,
    }
)
"""Ends of a training whose sentence is followed by one line for each error of its ClientApps."""

_MAXIMUM_ERRORS = 4
"""How many texts of one cause are shown. An error that names an edge's file has another text at each edge."""

_FRAME = re.compile(r'^  File "([^"\n]+)", line (\d{1,9}), in (.+)(?:\n    (.*))?', re.MULTILINE)
_LOCATED = re.compile(r"([^:]+\.py:\d+): (.*)")
_EXCEPTION = re.compile(r"\b(?=(\w*Error)\b(?:: ([^\n]*))?)")
"""It looks ahead, because one exception's text may quote another."""

_ERROR_CODE = re.compile(r"^error \d+: (?=<class |the ClientApp\b)")
"""Hanse's own codes add nothing to their texts. A code that an app has chosen stays."""

_FLOWER_REASON = re.compile(r"<class '(?:[^']*\.)?(\w+)'>:<'(.*?)(?:'>\.?)?")
_COPY_OF_APP = re.compile(r'^(  File ")/(?:[^"\n]*/)?(?:state|work)/app/', re.MULTILINE)
"""Stored statuses of earlier releases show the files in their copy of the app."""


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
    """

    reason: str
    location: str = ""
    errors: dict[str, list[str]] = dataclasses.field(default_factory=dict)
    details: str = ""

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


def app_frames(traceback: str) -> list[Frame]:
    """Return the frames in the app's own files, the innermost last."""
    if 'File "' not in traceback:  # much faster than the pattern
        return []
    frames = (
        Frame(file, int(line), function, code) for file, line, function, code in _FRAME.findall(traceback)
    )
    return [frame for frame in frames if frame.is_of_app]


def exceptions_in(text: str) -> list[Raised]:
    """Return the exceptions that a message names. The code in its traceback does not count."""
    return [Raised(*match) for match in _EXCEPTION.findall(without_frames(text))]


def message(error: str, traceback: Sequence[str] = ()) -> str:
    """Return the message of a cluster whose app has failed.

    error: the reason of its reply, which may have Flower's form `<class 'KeyError'>:<''age''>`.
    Invariant: the lines of a message give the same message again.
    """
    error = _ERROR_CODE.sub("", " ".join(error.split()))
    if flower_reason := _FLOWER_REASON.fullmatch(error):
        error = f"{flower_reason[1]}: {flower_reason[2].strip()}".removesuffix(": ")
    details = _COPY_OF_APP.sub(r"\1", "\n".join(traceback))
    if (frames := app_frames(details)) and not error.startswith(f"{frames[-1].location}: "):
        error = f"{frames[-1].location}: {error}"
    return f"{sentences.bounded(error, ERROR_CHARACTERS)}\n{details}".rstrip()


def fitted(text: str, characters: int) -> str:
    """Shorten a cluster's message. The lines after the app's last frame go first, because the first line has
    the exception too.
    """
    if len(text) > characters and (frames := app_frames(text)) and text.startswith(frames[-1].location):
        before, innermost, _ = text.rpartition("\n".join(frames[-1].lines()))
        text = before + innermost or text
    return sentences.bounded(text, characters)


def of_clusters(entries: Iterable[ClusterStatus]) -> list[Cause]:
    """Group entries of `status.clusters` by cause: one type of exception in one line, or equal sentences."""
    causes: dict[tuple[str, str, str], Cause] = {}
    for entry in entries:
        reason, text, location = entry.reason or "", entry.message or "", ""
        error, _, details = text.partition("\n")
        if reason == reasons.ClusterReason.CLIENT_APP_FAILED:
            error, _, details = message(error.removesuffix("."), details.split("\n")).partition("\n")
            if located := _LOCATED.fullmatch(error):
                location, error = located.groups()
        kind = error.partition(":")[0] if location else error
        cause = causes.setdefault((reason, location, kind), Cause(reason, location))
        cause.errors.setdefault(error, []).append(entry.name)
        cause.details = cause.details or details
    return list(causes.values())


def of_aggregator(reason: str, text: str) -> Cause | None:
    """Return the cause in the lines after the sentence of a failed training; None if there are none."""
    details = _COPY_OF_APP.sub(r"\1", text.partition("\n")[2])
    if not details:
        return None
    frames = app_frames(details)
    is_traceback = details.startswith("  ")
    errors: dict[str, list[str]] = {" ".join(without_frames(details).split()): []} if is_traceback else {}
    return Cause(reason, frames[-1].location if frames else "", errors, details)


def without_frames(text: str) -> str:
    """Return a message without the indented lines of its traceback."""
    return "\n".join(line for line in text.split("\n") if not line.startswith("  "))
