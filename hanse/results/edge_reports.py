"""Where a simulation's agents report to their owners. `hanse.edge.simulated_edges` reads these files."""

from __future__ import annotations

from pathlib import Path

from hanse.results import outcomes

POLICIES_FILE = "rules.yaml"
"""The file in an agent's resource directory that its owner's decisions change."""

_DIRECTORY = f"{outcomes.LOGS}/edges"


def file(run: Path, edge: str) -> Path:
    return run / _DIRECTORY / f"{edge}.json"


def names(run: Path) -> list[str]:
    """Return the edges with a report. Edges that share a process write none."""
    return sorted(path.stem for path in (run / _DIRECTORY).glob("[!.]*.json"))
