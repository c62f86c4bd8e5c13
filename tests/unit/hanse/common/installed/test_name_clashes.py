"""A user's module that hides a package of Hanse gets a sentence. Other names do not matter."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

USE = """
import hanse
try:
    print(hanse.__version__)
except ImportError as error:
    print(error)
"""


def python(directory: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    variables = {name: value for name, value in os.environ.items() if name != "PYTHONSAFEPATH"}
    return subprocess.run(
        [sys.executable, *arguments], cwd=directory, env=variables, capture_output=True, text=True
    )


@pytest.mark.parametrize("file", ["federation.py", "coordinator.py", "edge_agent/__init__.py"])
def test_the_library_names_the_file_and_does_not_run_it(file: str, tmp_path: Path) -> None:
    (tmp_path / file).parent.mkdir(exist_ok=True)
    (tmp_path / file).write_text("raise SystemExit('it ran')")
    done = python(tmp_path, "-c", USE)
    assert f"Python finds {tmp_path / Path(file).parts[0]} instead of Hanse's package" in done.stdout
    assert done.stderr == ""


def test_the_command_names_the_file_without_a_traceback(tmp_path: Path) -> None:
    (tmp_path / "federation.py").touch()
    done = python(tmp_path, "-m", "hanse.cli.main", "--version")
    assert done.returncode == 1
    (line,) = done.stderr.splitlines()
    assert line.startswith(f"hanse: Python finds {tmp_path / 'federation.py'} instead of")


@pytest.mark.slow
def test_modules_with_the_names_of_hanses_directories_do_not_matter(tmp_path: Path) -> None:
    for name in ("crds", "manifests", "simulations"):
        (tmp_path / f"{name}.py").write_text("raise SystemExit('it ran')")
    done = python(tmp_path, "-c", "import hanse; print(len(hanse.runs()))")
    assert (done.stdout, done.stderr) == ("0\n", "")
