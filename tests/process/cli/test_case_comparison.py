"""`hanse datasets compare` on files that are no tables, through a function of the app."""

import json
from pathlib import Path

import pytest

import hanse
from tests.fakes import personal_app
from tests.process import federations, running

pytestmark = [pytest.mark.process, pytest.mark.slow]

CASES = """
[tool.hanse.cases]
files = "images/*.scan"
facts = "tiny.facts:describe"
values = { orientation = ["RAS", "LPS"] }
"""
FACTS = """
import json

def describe(path):
    header = json.loads(path.read_text())
    return {**header, "name": path.name, path.stem: 1}
"""
"""It is careless: a file's name is both a value and the name of a fact."""


@pytest.fixture
def project(tmp_path: Path) -> Path:
    app = personal_app.write(tmp_path / "app", federations.PYPROJECT + CASES)
    (app / "tiny/facts.py").write_text(FACTS)
    project = hanse.new(tmp_path / "project", app=app, edges=3)
    for edge in ("edge-0", "edge-1", "edge-2"):
        (images := project / "edges" / edge / "data/images").mkdir(parents=True)
        for number in range(30):
            facts = {
                "spacing": 3.0 if edge == "edge-1" else 1.0,
                "orientation": "LPS" if edge == "edge-2" else "RAS",
            }
            (images / f"Lovelace{number}.scan").write_text(json.dumps(facts | {"has_label": True}))
    (project / "edges/edge-0/data/images/Babbage.scan").write_text("{torn")
    return project


@pytest.mark.promise("A comparison of cases sends no file name to the hub")
def test_it_names_the_sites_that_differ_and_counts_a_corrupt_file(project: Path, tmp_path: Path) -> None:
    done = running.complete(tmp_path, "datasets", "compare", "samples", "project", "-o", "json")
    assert done.process.returncode == 0, done.diagnostics()
    assert done.report["unlikeOthers"] == {"edge-1": ["spacing"], "edge-2": ["orientation"]}
    counts = {
        cluster["name"]: (cluster["rows"], cluster["unreadable"]) for cluster in done.report["clusters"]
    }
    assert counts == {"edge-0": (30, 1), "edge-1": (30, 0), "edge-2": (30, 0)}

    (run,) = (tmp_path / "hanse-runs").glob("compare-*")
    files = [path for path in run.rglob("*") if path.is_file()]
    with_names = [
        path for path in files if any(name in path.read_bytes() for name in (b"abbage", b"ovelace"))
    ]
    assert with_names == [run / "logs/edge-0.client.log"]
    assert "ovelace" not in done.stdout + done.stderr


@pytest.mark.parametrize(
    ("old", "new", "cause"),
    [
        ("images/*.scan", "../*", "relative to the dataset's folder"),
        ("tiny.facts:describe", "describe", "tool.hanse.cases.facts"),
        ('"LPS"', '"ras"', "a value is there twice"),
        ("images/*.scan", "scans/*", "no case matches scans/*"),
    ],
)
def test_a_wrong_declaration_gets_its_cause(project: Path, old: str, new: str, cause: str) -> None:
    file = project / "app/pyproject.toml"
    file.write_text(file.read_text().replace(old, new))
    done = running.complete(project.parent, "datasets", "compare", "samples", "project")
    assert done.process.returncode != 0 and cause in " ".join((done.stdout + done.stderr).split())
