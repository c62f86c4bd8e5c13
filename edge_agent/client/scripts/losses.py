"""Tells the losses that an owner has caused on purpose from those that stop a training. Pure."""

from __future__ import annotations

from collections.abc import Iterable

_OTHER_DATA = ", because the data have changed"


def describe_reload(part: str) -> str:
    return f"{part}{_OTHER_DATA}"


def has_lost_work(lost_parts: Iterable[str]) -> bool:
    return not all(part.endswith(_OTHER_DATA) for part in lost_parts)
