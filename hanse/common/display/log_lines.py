"""Formats the lines of a run's logs for people."""

from __future__ import annotations

import json

_SHOWN_OTHERWISE = frozenset(
    {"timestamp", "level", "event", "exception", "logger", "process", "cluster", "training", "routine"}
)


def of_app(process: str, text: str) -> str:
    """Return a line that an app has written, with its origin and without control characters."""
    return f"{process:>18} | {''.join(filter(str.isprintable, text))}"


def readable(line: str) -> str:
    """Return a line for users: Hanse's JSON lines as time, level, event and fields, without control
    characters.
    """
    try:
        entry = json.loads(line)
    except (ValueError, RecursionError):
        entry = None
    if isinstance(entry, dict) and "event" in entry:
        extra_fields = {key: value for key, value in entry.items() if key not in _SHOWN_OTHERWISE}
        fields = " ".join(f"{key}={value}" for key, value in extra_fields.items())
        line = (
            f"{str(entry.get('timestamp', ''))[11:23]} {entry.get('level', ''):<8} {entry['event']}  {fields}"
        )
        line += "".join(f"\n{part}" for part in str(entry.get("exception", "")).splitlines())
    # An app may write anything, including terminal control characters.
    return "".join(character for character in line if character.isprintable() or character in "\n\t")
