"""`make mutants` on a project with one function. It needs requirements/mutants.txt."""

import os
import pathlib
import subprocess
import sys

import pytest

pytestmark = pytest.mark.full

ROOT = pathlib.Path(__file__).resolve().parents[2]
CODE = """
class Shelf:
    @property
    def limit(self):
        return 2

    def surplus(self, count):
        return count > self.limit
"""
TEST = "from shelf import Shelf\n\ndef test_surplus():\n    assert Shelf().surplus(3)\n"
SURVIVOR = '["shelf.py::Shelf.surplus"]\n"return count << > => >= >> self.limit" = "{}"'


def run(project: pathlib.Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    variables = os.environ | {"PYTHONPATH": str(ROOT)}
    command = [sys.executable, "-m", "tools.mutants", *arguments]
    return subprocess.run(command, cwd=project, env=variables, capture_output=True, text=True)


def test_a_survivor_fails_the_run_until_it_is_explained_or_caught(tmp_path: pathlib.Path) -> None:
    tables = tmp_path / "tools/mutants"
    tables.mkdir(parents=True)
    (tables / "groups.toml").write_text('[[deletion]]\ncode = ["shelf.py"]\ntests = ["test_shelf.py"]')
    (tables / "explained.toml").write_text("")
    (tmp_path / "shelf.py").write_text(CODE)
    (tmp_path / "test_shelf.py").write_text(TEST)

    first = run(tmp_path)
    assert first.returncode == 1 and SURVIVOR.format("") in first.stdout, first
    assert "2 mutants, 1 caught, 0 explained, 1 unexplained" in first.stdout

    (tables / "explained.toml").write_text(SURVIVOR.format("A reason."))
    (tmp_path / "shelf.py").write_text(f"# The lines move.\n{CODE}")
    second = run(tmp_path)
    assert second.returncode == 0 and "0 have no verdict" in second.stdout, second

    (tmp_path / "test_shelf.py").write_text(f"{TEST}    assert not Shelf().surplus(2)\n")
    third = run(tmp_path)
    assert third.returncode == 1 and "No survivor needs this entry" in third.stdout, third
    assert "2 mutants, 2 caught" in third.stdout


def test_only_the_edited_lines_of_a_moved_file_have_changed(tmp_path: pathlib.Path) -> None:
    (tmp_path / "tools/mutants").mkdir(parents=True)
    (tmp_path / "tools/mutants/groups.toml").write_text(
        '[[a]]\ncode = ["shelf.py"]\ntests = ["test_shelf.py"]'
    )
    (tmp_path / "tools/mutants/explained.toml").write_text("")
    (tmp_path / "test_shelf.py").write_text(TEST)
    (tmp_path / "rack.py").write_text(CODE.replace("return 2", "return 1"))
    git = ["git", "-C", str(tmp_path), "-c", "user.name=Test", "-c", "user.email=test@example.org"]
    for step in ("init -b main", "add .", "commit -m Start", "mv rack.py shelf.py"):
        subprocess.run([*git, *step.split()], check=True, capture_output=True)
    (tmp_path / "shelf.py").write_text(CODE)

    done = run(tmp_path, "--changed")
    assert done.returncode == 0 and "1 mutants, 1 caught" in done.stdout, done


def test_a_row_for_arguments_drops_and_replaces_them(tmp_path: pathlib.Path) -> None:
    tables = tmp_path / "tools/mutants"
    tables.mkdir(parents=True)
    (tables / "groups.toml").write_text(
        '[[wiring]]\narguments = true\ncode = ["door.py"]\ntests = ["test_door.py"]'
    )
    (tables / "explained.toml").write_text("")
    (tmp_path / "door.py").write_text(
        "def admit(key, known=None):\n    return known is None or key in known\n\n"
        "def enter(key):\n    return admit(key, known=['ada'])\n"
    )
    (tmp_path / "test_door.py").write_text("import door\n\ndef test_ada():\n    assert door.enter('ada')\n")
    result = run(tmp_path)
    assert "3 mutants, 1 caught, 0 explained, 2 unexplained" in result.stdout, result
