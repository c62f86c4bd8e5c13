"""The copies that `hanse new` makes of a user's files are private, ignored by git, and not packed."""

import stat
import subprocess
from pathlib import Path

import pytest

from federation.apps import bundle
from tests.fakes import terminal
from tests.process import federations

MARKER = "CANARY"


def list_staged_with_marker(project: Path) -> list[str]:
    subprocess.run(["git", "init", "-q"], cwd=project, check=True)
    subprocess.run(["git", "add", "."], cwd=project, check=True)
    search = ["git", "grep", "--cached", "-l", "-e", MARKER, "-e", "kind: FederatedTraining"]
    return subprocess.run(search, cwd=project, capture_output=True, text=True).stdout.split()


@pytest.mark.promise("The parts of a user's table are private, and git ignores them")
def test_the_parts_of_a_table_are_private_and_ignored(tmp_path: Path) -> None:
    rows = (f"{MARKER}{number},{20 + number % 60},{number % 2}\n" for number in range(120))
    (tmp_path / "patients.csv").write_text("name,age,diagnosis\n" + "".join(rows))
    project = tmp_path / "study"
    created = terminal.hanse("new", project, "--partition", tmp_path / "patients.csv", "--label", "diagnosis")
    assert created.exit_code == 0, created.output
    assert {MARKER in part.read_text() for part in project.glob("edges/*/data/data.csv")} == {True}
    assert stat.S_IMODE((project / "edges").stat().st_mode) == 0o700
    assert list_staged_with_marker(project) == ["training.yaml"]


@pytest.mark.promise("What an app's .gitignore excludes reaches neither hub nor edges")
@pytest.mark.parametrize("ignore_file", ["repository/app/.gitignore", "repository/.gitignore"])
def test_the_copy_of_an_app_ignores_what_the_original_ignores(tmp_path: Path, ignore_file: str) -> None:
    repository = federations.SimulationFiles({}).write(tmp_path / "repository")
    (repository / ".git").mkdir()
    (repository / "app/tiny/patients.json").write_text(f'["{MARKER}"]')
    (tmp_path / ignore_file).write_text("patients.json\n")
    created = terminal.hanse("new", tmp_path / "demo", "--app", repository / "app")
    assert created.exit_code == 0, created.output
    packed = bundle.read(bundle.pack(tmp_path / "demo/app").data)
    assert "tiny/client_app.py" in packed and "tiny/patients.json" not in packed
    assert list_staged_with_marker(tmp_path / "demo") == ["training.yaml"]

    (tmp_path / ignore_file).write_text("")
    assert terminal.hanse("new", tmp_path / "again", "--app", repository / "app").exit_code == 0
    assert "tiny/patients.json" in bundle.read(bundle.pack(tmp_path / "again/app").data)
