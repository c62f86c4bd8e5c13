"""Writes the text of a failure in a status, and is the only module that reads it.

The message of a cluster whose app has raised an exception is its error, followed by the traceback:

    starter/model.py:27: KeyError: 'age'.
      File "starter/model.py", line 27, in load
        ages = table["age"]
    KeyError: 'age'

Aggregator and coordinator write this form. Terminal and page get it as the types of `failures`, and only
arrange it for people. Text of any other form, such as the end of a log, is shown as it is.

The form is text, so kubectl shows it, and older CRDs and stored runs need no new field.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import TYPE_CHECKING

from federation.api import sentences
from federation.api.statuses import reasons
from federation.api.statuses.failures import ERROR_CHARACTERS, Cause, Frame, Raised

if TYPE_CHECKING:
    from federation.api.training import ClusterStatus

_FRAME = re.compile(r'^  File "([^"\n]+)", line (\d{1,9}), in (.+)(?:\n    (.*))?', re.MULTILINE)
_LOCATED = re.compile(r"([^:]+\.py:\d+): (.*)")
_EXCEPTION = re.compile(r"\b(?=(\w*Error)\b(?:: ([^\n]*))?)")
"""It looks ahead, because one exception's text may quote another."""

_ERROR_CODE = re.compile(r"^error \d+: (?=<class |the ClientApp\b)")
"""Hanse's own codes add nothing to their texts. A code that an app has chosen stays."""

_FLOWER_REASON = re.compile(r"<class '(?:[^']*\.)?(\w+)'>:<'(.*?)(?:'>\.?)?")
_COPY_OF_APP = re.compile(r'^(  File ")/(?:[^"\n]*/)?(?:state|work)/app/', re.MULTILINE)
"""Stored statuses of earlier releases show the files in their copy of the app."""


def read_frames(traceback: str) -> tuple[Frame, ...]:
    """Return the frames in the app's own files, the innermost last."""
    if 'File "' not in traceback:  # much faster than the pattern
        return ()
    frames = (
        Frame(file, int(line), function, code) for file, line, function, code in _FRAME.findall(traceback)
    )
    return tuple(frame for frame in frames if frame.is_of_app)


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
    if (frames := read_frames(details)) and not error.startswith(f"{frames[-1].location}: "):
        error = f"{frames[-1].location}: {error}"
    return f"{sentences.bounded(error, ERROR_CHARACTERS)}\n{details}".rstrip()


def fitted(text: str, characters: int) -> str:
    """Shorten a cluster's message. The lines after the app's last frame go first, because the first line has
    the exception too.
    """
    if len(text) > characters and (frames := read_frames(text)) and text.startswith(frames[-1].location):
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
        if not cause.details:
            cause.details, cause.frames = details, read_frames(details)
    return list(causes.values())


def of_aggregator(reason: str, text: str) -> Cause | None:
    """Return the cause in the lines after the sentence of a failed training; None if there are none."""
    details = _COPY_OF_APP.sub(r"\1", text.partition("\n")[2])
    if not details:
        return None
    frames = read_frames(details)
    is_traceback = details.startswith("  ")
    errors: dict[str, list[str]] = {" ".join(without_frames(details).split()): []} if is_traceback else {}
    return Cause(reason, frames[-1].location if frames else "", errors, details, frames)


def without_frames(text: str) -> str:
    """Return a message without the indented lines of its traceback."""
    return "\n".join(line for line in text.split("\n") if not line.startswith("  "))
