"""The table and the curves of one sweep, as JSON."""

from __future__ import annotations

import dataclasses
from collections.abc import Sequence
from typing import Any

from coordinator.models.runs import Record
from hanse.results import earlier_runs, rankings
from hanse.simulation import sweep_files


def describe(records: Sequence[Record]) -> dict[str, Any]:
    """Return the sweep of these runs, with a panel for each partition and a band for each method."""
    ranking = rankings.rank(rankings.sort_by_age(map(_read_all_rounds, records)))
    notes = sweep_files.list_notes(ranking)
    if unplaced := len(records) - sum(len(group.runs) for group in ranking.groups):
        notes.append(f"Runs that have not finished, and are not in the table: {unplaced}")
    return {
        "runs": [record.run for record in ranking.sort_runs(records)],
        "metric": ranking.metric,
        "caption": sweep_files.describe_table(ranking) if ranking.metric else "No run has a metric yet.",
        "table": sweep_files.build_table(ranking),
        "notes": notes,
        "panels": [
            {
                "title": rankings.format_settings(partition),
                "bands": [
                    dataclasses.asdict(sweep_files.build_band(group, ranking.metric)) for group in groups
                ],
            }
            for partition, groups in ranking.partitions.items()
        ],
    }


def _read_all_rounds(record: Record) -> Record:
    """The list of runs keeps the metrics of only one round."""
    if not record.has_report or record.directory is None:
        return record
    return dataclasses.replace(record, report=earlier_runs.read_report(record.directory))
