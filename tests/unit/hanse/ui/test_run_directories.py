"""The page checks finished runs only now and then, and still notices each change."""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest

from coordinator.models.runs import Notes
from hanse.results import outcomes, run_notes
from hanse.ui import run_directories, trainings
from tests.fakes import histories

POLLS_PER_SECOND = 5


async def test_changes_among_many_finished_runs_appear(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(run_directories, "DIRECTORIES_PER_POLL", 2)  # 30 runs are then scanned every 3 s
    for number in range(30):
        histories.end(tmp_path / f"run-{number}", 1)
    runs = run_directories.Runs(tmp_path)

    async def list_after(seconds: int) -> dict[str, tuple[str, str]]:
        for _ in range(seconds * POLLS_PER_SECOND):
            await runs.poll()
        return {
            Path(run.place).name: (run.row["phase"], run.record.notes.name) for run in runs.all_trainings()
        }

    assert len(await list_after(2)) == 30
    changes = runs.changes
    await list_after(10)
    assert runs.changes == changes

    shutil.rmtree(tmp_path / "run-3")
    histories.end(tmp_path / "new", 1)
    listed = await list_after(1)
    assert ("new" in listed, "run-3" in listed) == (True, False)

    run_notes.change(tmp_path / "run-7", lambda _: Notes("baseline"))
    (tmp_path / "run-9" / outcomes.REPORT_FILE).write_text(json.dumps({"state": "Failed"}))  # in place
    listed = await list_after(12)
    assert (listed["run-7"], listed["run-9"]) == (("Completed", "baseline"), ("Failed", ""))


async def test_a_resumed_run_has_the_totals_of_all_its_parts(tmp_path: Path) -> None:
    histories.end_after_resume(tmp_path / "run")
    runs = run_directories.Runs(tmp_path)
    await runs.poll()
    (entry,) = runs.all_trainings()
    shown = trainings.detail(entry)
    assert shown["transfer"] == {"bytesUp": 60_000, "bytesDown": 61_000}
    assert shown["seconds"] == 46
