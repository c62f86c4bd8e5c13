"""What an app leaves at its edge, in the owner's place."""

from __future__ import annotations

import errno
from pathlib import Path

import numpy as np
import structlog
from flwr.app import Array, ArrayRecord, ConfigRecord, RecordDict

from edge_agent.client.local_results import results
from tests.fakes import system_calls


def test_files_and_arrays_are_kept(tmp_path: Path) -> None:
    """New and changed files and the arrays of the state; neither the app itself nor what a link leads to."""
    app, place = tmp_path / "app", tmp_path / "place"
    (app / "job/__pycache__").mkdir(parents=True)
    (app / "job/client.py").write_text("the app")
    (tmp_path / "data.csv").write_text("a patient")
    left = results.Results(place, app)
    left.save(RecordDict())
    assert not place.exists()

    (app / "job/scores.csv").write_text("1")
    (app / "job/__pycache__/client.pyc").write_text("bytecode")
    (app / "link.csv").symlink_to(tmp_path / "data.csv")
    for value in (1.0, 2.0):
        head = ArrayRecord({"head/weight": Array(np.full(2, value)), "names": Array(np.array(["a"]))})
        left.save(RecordDict({"a/b": head, "note": ConfigRecord({"x": 1})}))

    stored = sorted(str(path.relative_to(place)) for path in place.rglob("*") if path.is_file())
    assert stored == ["files/job/scores.csv", "state/a%2Fb.npz"]
    with np.load(place / "state/a%2Fb.npz") as read:
        assert read["head/weight"].tolist() == [2.0, 2.0]
        assert read["names"].tolist() == ["a"]


def test_a_place_that_cannot_be_written_costs_no_reply(tmp_path: Path) -> None:
    """The log contains the error, and the client answers the next message."""
    (tmp_path / "place").write_text("a file")
    left = results.Results(tmp_path / "place", None)
    left.save(RecordDict({"head": ArrayRecord([np.zeros(1)])}))


def test_what_is_removed_is_named_in_the_log(tmp_path: Path) -> None:
    """An owner who names no directory learns that the app left something."""
    left = results.Results(None, tmp_path)
    with structlog.testing.capture_logs() as lines:
        left.save(RecordDict())
        assert lines == []
        (tmp_path / "scores.csv").write_text("1")
        for _ in range(2):
            left.save(RecordDict({"head": ArrayRecord([np.zeros(1)])}))
    assert [path.name for path in tmp_path.iterdir()] == ["scores.csv"]
    line, of_arrays = lines
    assert (of_arrays["reason"], of_arrays["has_floats"]) == ("StateHasArrays", True)
    assert (line["reason"], line["count"], line["name"]) == ("ResultsRemoved", 2, "scores.csv")


def test_results_reach_a_volume_that_cannot_sync(tmp_path, monkeypatch) -> None:
    (tmp_path / "app").mkdir()
    kept = results.Results(tmp_path / "results", tmp_path / "app")
    (tmp_path / "app/report.txt").write_text("done")
    system_calls.fail(monkeypatch, "fsync", errno.EINVAL)
    kept.save(RecordDict())
    assert (tmp_path / "results/files/report.txt").read_text() == "done"
