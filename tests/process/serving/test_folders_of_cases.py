"""`hanse predict`, the SDK and MLflow's loader with a predictor that takes and returns files."""

import csv
import stat
import sys
from pathlib import Path

import pytest

import hanse
from federation.serving import pyfunc
from tests.fakes import file_app
from tests.process import running

pytestmark = [pytest.mark.process, pytest.mark.slow]

SCANS = {
    "a.nii.gz": b"abc",
    "=2+2.nii.gz": b"xy",
    "ward 3/B.NII": b"defg",
    "c.nii": b"torn",
    "notes.txt": b"?",
}


@pytest.fixture(scope="module")
def run(tmp_path_factory: pytest.TempPathFactory) -> Path:
    place = tmp_path_factory.mktemp("files")
    done = running.complete(place, "simulate", file_app.write_project(place / "p"), "--keep", "run")
    assert done.process.returncode == 0, done.diagnostics()
    return place / "run"


@pytest.fixture
def scans(tmp_path: Path) -> Path:
    (tmp_path / "scans/ward 3").mkdir(parents=True)
    for name, content in SCANS.items():
        (tmp_path / "scans" / name).write_bytes(content)
    return tmp_path / "scans"


def read_files(folder: Path) -> dict[str, bytes]:
    return {
        path.relative_to(folder).as_posix(): path.read_bytes() for path in folder.rglob("*") if path.is_file()
    }


@pytest.mark.promise("A bad file costs no other its result, and no original is changed")
def test_a_folder_gives_a_mask_and_a_row_for_each_file(run: Path, scans: Path, tmp_path: Path) -> None:
    done = running.complete(tmp_path, "predict", run, "scans", "--to", "masks")
    assert done.process.returncode == 1 and "predicted 3 of 4 files" in done.stdout, done.diagnostics()
    assert "c.nii: EOFError: input.nii ends early" in done.stderr and "notes.txt" in done.stderr
    results = read_files(tmp_path / "masks")
    rows = list(csv.reader(results.pop("predictions.csv").decode().splitlines()))
    assert results == {
        "a.nii.gz": b"cba",
        "=2+2.nii.gz": b"yx",
        "ward 3/B.nii.gz": b"gfed",
        ".gitignore": b"*\n",
    }
    assert rows == [
        ["file", "mask", "volume", "kind", "warning", "error"],
        ["'=2+2.nii.gz", "'=2+2.nii.gz", "2.0", ".nii.gz", "", ""],
        ["a.nii.gz", "a.nii.gz", "3.0", ".nii.gz", "", ""],
        ["c.nii", "", "", "", "", "EOFError: input.nii ends early"],
        ["ward 3/B.NII", "ward 3/B.nii.gz", "4.0", ".nii", "", ""],
    ]
    assert stat.S_IMODE((tmp_path / "masks/a.nii.gz").stat().st_mode) == 0o600
    assert read_files(scans) == SCANS


def test_no_result_replaces_a_file(run: Path, scans: Path, tmp_path: Path) -> None:
    def refuse(*words: str) -> str:
        done = running.complete(tmp_path, "predict", run, *words)
        assert done.process.returncode != 0
        return done.stderr

    (tmp_path / "labels").mkdir()
    (tmp_path / "labels/a.nii.gz").write_text("drawn by hand")
    assert "labels/a.nii.gz exists" in refuse("scans", "--to", "labels")
    assert read_files(tmp_path / "labels") == {"a.nii.gz": b"drawn by hand"}
    assert "is within scans" in refuse("scans", "--to", "scans/masks")
    assert "add --to FOLDER" in refuse("scans")
    (scans / "a.nii").write_text("another")
    assert "would both give a.nii.gz" in refuse("scans", "--to", "masks")
    assert running.complete(tmp_path, "predict", run, "scans/a.nii", "--to", "masks").process.returncode == 0
    assert (tmp_path / "masks/a.nii.gz").read_text() == "rehtona"


def test_python_takes_paths_and_mlflow_only_bytes(run: Path, scans: Path, monkeypatch) -> None:
    monkeypatch.setattr(sys, "path", list(sys.path))
    try:
        answers = hanse.run(run).predict([scans / "a.nii.gz", str(scans / "ward 3/B.NII"), b"a\0"])
        assert answers["mask"].tolist() == [b"cba", b"gfed", b"\0a"]
        assert answers["kind"].tolist() == [".nii.gz", ".nii", ".nii.gz"]
        assert hanse.run(run).predict({"scan": scans / "a.nii.gz", "factor": 2})["volume"].tolist() == [6]
        loaded = pyfunc.Model(run)
        assert loaded.predict({"scan": [b"abc"]})["mask"].tolist() == [b"cba"]
        for path in (scans / "a.nii.gz", str(scans / "a.nii.gz")):
            with pytest.raises(ValueError, match="must be the bytes of a file"):
                loaded.predict({"scan": [path]})
    finally:
        for name in ("tiny", "tiny.client_app"):
            sys.modules.pop(name, None)
    assert read_files(scans) == SCANS
