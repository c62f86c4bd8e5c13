"""Builds a snapshot for a journal."""

from __future__ import annotations

from coordinator.aggregator.journal import entries
from tests.unit.coordinator.aggregator.journal.conftest import BASEL, ZURICH


def snapshot(number: int, after: int, until: int, messages: int, start: int = 1) -> entries.Snapshot:
    """One that stands for entries, without what it says."""
    return entries.Snapshot(
        start=start, round=number, rounds=9, after=after, until=until, calls=0, messages=messages,
        nodes=(ZURICH, BASEL), state_bytes=0, arrays=(),
    )  # fmt: skip
