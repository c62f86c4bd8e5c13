"""Decides whether state that a restart has not restored counts as lost work. Pure.

Lost work can stop a training, because its model would differ from an undisturbed one. But when an owner
changes the dataset, Hanse drops the script's state on purpose, because it may contain withdrawn rows. That is
reported too, but does not count as lost work.
"""

from __future__ import annotations

from collections.abc import Iterable

_OTHER_DATA = ", because the data have changed"


def describe_reload(part: str) -> str:
    """Describe a part of the state that was dropped on purpose, because the dataset has changed."""
    return f"{part}{_OTHER_DATA}"


def has_lost_work(lost_parts: Iterable[str]) -> bool:
    return not all(part.endswith(_OTHER_DATA) for part in lost_parts)
