"""Everyday jobs through the user's interface, each next to the plainest program that does the same work."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from pathlib import Path

from tests.bench import everyday_audit, everyday_costs, everyday_runs, everyday_tables, figures, parts

_JOBS: dict[str, Callable[[Path, bool], Iterable[everyday_costs.Comparison]]] = {
    "predictions": everyday_tables.compare_predictions,
    "simulations": everyday_tables.compare_simulations,
    "audit logs": everyday_audit.compare,
    "lists of runs": everyday_runs.compare,
}
"""Each gets an empty directory, and whether the run is quick."""


def _measure(run: parts.Run) -> None:
    comparisons: list[everyday_costs.Comparison] = []
    for title, compare in _JOBS.items():
        with run.step(title) as directory:
            directory.mkdir()
            comparisons += compare(directory, run.quick)
    run.table(
        ("job", "Hanse", "baseline", "ratio"),
        (
            (row.job, *map(figures.duration, (row.seconds, row.baseline_seconds)), figures.number(row.ratio))
            for row in comparisons
        ),
    )
    run.targets += [
        figures.Target(row.job, row.limit, row.ratio, "times", is_in_table=True) for row in comparisons
    ]


PART = parts.Part("everyday", "Everyday commands", 1200, _measure, counts_cpu_time=True)
