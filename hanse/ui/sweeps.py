"""The ranking of each sweep in the list of trainings, as JSON. Without I/O."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterable, Sequence
from typing import Any

from coordinator.models.runs import Record
from hanse.results import earlier_runs, rankings
from hanse.ui import trainings

_TAG = re.compile(r"sweep-[0-9a-f]{6}")
"""`hanse.simulation.sweeps` gives such a tag to each of its runs."""


def rank_sweeps(entries: Iterable[trainings.Entry]) -> list[dict[str, Any]]:
    """Return each sweep with its groups, the best of each partition first. Keys name the runs."""
    records_by_tag: dict[str, list[Record]] = {}
    for entry in sorted(entries, key=lambda entry: entry.key):
        if tag := next(filter(_TAG.fullmatch, entry.record.notes.tags), ""):
            records_by_tag.setdefault(tag, []).append(entry.keyed_record)
    sweeps = []
    for tag, records in records_by_tag.items():
        with contextlib.suppress(*earlier_runs.MALFORMED):  # a damaged report must not hide all runs
            sweeps.append(_describe_sweep(tag, records))
    return sweeps


def _describe_sweep(tag: str, records: Sequence[Record]) -> dict[str, Any]:
    ranking = rankings.rank(rankings.sort_by_age(records))
    winners = ranking.winners if ranking.direction and ranking.direction.is_known else []
    groups = [
        group.document()
        | {
            "title": rankings.format_settings(group.partition + group.settings) or "all runs",
            "seeds": group.seeds,
            "isBest": group in winners and len(ranking.partitions[group.partition]) > 1,
        }
        for group in ranking.groups
    ]
    return {
        "tag": tag,
        "metric": ranking.metric,
        "hasSeeds": ranking.has_seeds,
        "repetition": ranking.repetition,
        "partitions": len(ranking.partitions),
        "groups": groups,
        "incomparable": dict(ranking.incomparable),
    }
