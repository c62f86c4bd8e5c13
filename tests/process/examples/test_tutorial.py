"""Runs the commands of the tutorials that need no cluster, and compares what they print."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from safetensors.numpy import load_file

from tests.fakes import tutorials

pytestmark = [pytest.mark.process, pytest.mark.slow]


def without_decimals(lines: list[str]) -> list[str]:
    """Metrics depend on the CPU and on the libraries' versions."""
    return [re.sub(r"\d\.\d{3}", "N", line) for line in lines]


def follow(page: str, directory: Path) -> list[str]:
    shown, printed = tutorials.follow(page, directory)
    assert shown
    missing = set(without_decimals(shown)) - set(without_decimals(printed))
    assert not missing, "\n".join(printed)
    return printed


@pytest.mark.promise("The tutorial from a CSV file to a report works as written")
def test_the_tutorial_for_a_table_prints_what_its_page_shows(tmp_path: Path) -> None:
    page = "guide/csv-to-report.md"
    (tmp_path / "simulations").symlink_to(tutorials.ROOT / "simulations")
    printed = follow(page, tmp_path)
    quoted = re.findall(r"^> (.*)", (tutorials.ROOT / "docs" / page).read_text("utf-8"), re.MULTILINE)
    opening = r"(.+ own rows,).* (The model predicts [^;]+)"  # verdicts may vary
    for words in re.match(opening, " ".join(without_decimals(quoted))).groups():
        assert words in " ".join(without_decimals(printed))
    (report,) = tmp_path.glob("hanse-runs/*/report.html")
    assert "confusion, zurich" in report.read_text("utf-8")


@pytest.mark.promise("The tutorial for Flower scripts works as written")
def test_the_tutorial_for_scripts_prints_what_its_page_shows(tmp_path: Path) -> None:
    follow("guide/flower-scripts.md", tmp_path)
    assert load_file(tmp_path / "run/model.safetensors")["0"] == pytest.approx([2 - 2 * (1 - 0.48) ** 8])


@pytest.mark.torch
@pytest.mark.promise("The tutorial for a PyTorch app works as written")
def test_the_tutorial_for_pytorch_prints_what_its_page_shows(tmp_path: Path) -> None:
    printed = "\n".join(follow("guide/pytorch-app.md", tmp_path))
    usual, slow = map(float, re.findall(r"^last round +accuracy (\S+)", printed, re.MULTILINE))
    assert usual > slow > 0.8
