"""Simulates a project, and types the commands of its handout."""

from __future__ import annotations

import json
from pathlib import Path

from tests.process import running


def type_command(place: Path, *words: object, status: int = 0) -> str:
    run = running.complete(place, *words, module="hanse.cli.main")
    assert run.process.returncode == status, run.diagnostics()
    return (place / "stdout").read_text() + (place / "stderr").read_text()


def simulate(place: Path, project: Path, *words: str) -> dict:
    """Return the model's card, with the directory of the results."""
    run = running.simulate(place, project, "--pool", *words, module="hanse.cli.main")
    assert run.process.returncode == 0, run.diagnostics()
    assert "come back unchanged" not in run.report["message"]
    results = place / run.report["results"]
    return json.loads((results / "card.json").read_text()) | {"results": results}
