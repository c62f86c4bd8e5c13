"""What people have written about a run: its name, a note and tags.

    RESULTS/notes.json  {"name": "baseline", "note": "Without Zurich.", "tags": ["paper"]}

The file is separate from the results, because it is the only one that changes after the run.
"""

from __future__ import annotations

import dataclasses
import fcntl
import json
import os
import re
import unicodedata
from collections.abc import Callable
from pathlib import Path

from coordinator.models.runs import Notes
from federation.system import durable
from hanse.common.session.errors import SimulationError

FILE = "notes.json"

MAX_NAME_CHARACTERS = 200
MAX_NOTE_CHARACTERS = 5_000
MAX_TAG_CHARACTERS = 100
MAX_TAGS = 50

_MAX_FILE_BYTES = 1 << 18
_UNPRINTABLE = re.compile("[\x00-\x08\x0b-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069\ud800-\udfff]")


def checked(name: object = "", note: object = "", tags: object = ()) -> Notes:
    """Return the notes without surrounding spaces, and each tag once. Raises: SimulationError."""
    if not isinstance(tags, list | tuple):
        raise SimulationError("the tags of a run must be a list of texts")
    unique_tags = tuple(filter(None, dict.fromkeys(_line(tag, "a tag", MAX_TAG_CHARACTERS) for tag in tags)))
    if len(unique_tags) > MAX_TAGS:
        raise SimulationError(f"a run may have {MAX_TAGS} tags, not {len(unique_tags)}; remove some")
    return Notes(
        _line(name, "the name", MAX_NAME_CHARACTERS),
        _text(note, "the note", MAX_NOTE_CHARACTERS),
        unique_tags,
    )


def read(directory: Path) -> Notes:
    """Return the notes of a run; empty ones if its file is missing or damaged."""
    try:
        return _stored(directory)
    except (OSError, SimulationError):
        return Notes()


def change(directory: Path, edit: Callable[[Notes], Notes]) -> Notes:
    """Replace the notes of a run by `edit(notes)`, and return them. Concurrent edits take turns.

    Raises: SimulationError, OSError; then the file is unchanged.
    """
    lock = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        fcntl.flock(lock, fcntl.LOCK_EX)
        before = _stored(directory)
        edited = edit(before)
        notes = checked(edited.name, edited.note, edited.tags)
        if notes != before:
            text = json.dumps(dataclasses.asdict(notes), ensure_ascii=False, indent=2)
            durable.replace(directory / FILE, f"{text}\n".encode())
        return notes
    finally:
        os.close(lock)


def _stored(directory: Path) -> Notes:
    try:
        with (directory / FILE).open("rb") as file:
            document = json.loads(file.read(_MAX_FILE_BYTES))
        return checked(document.get("name", ""), document.get("note", ""), document.get("tags", ()))
    except FileNotFoundError:
        return Notes()
    except (AttributeError, RecursionError, SimulationError, ValueError) as error:
        raise SimulationError(f"{directory / FILE} is damaged; fix or remove it") from error


def _line(value: object, label: str, limit: int) -> str:
    return " ".join(_text(value, label, limit).split())


def _text(value: object, label: str, limit: int) -> str:
    if not isinstance(value, str):
        raise SimulationError(f"{label} of a run must be text")
    text = unicodedata.normalize("NFC", value).replace("\r\n", "\n").strip()
    if len(text) > limit:
        raise SimulationError(f"{label} of a run may have {limit} characters, not {len(text)}; shorten it")
    if control := _UNPRINTABLE.search(text):
        raise SimulationError(f"{label} of a run has the unprintable character {control[0]!a}; remove it")
    return text
