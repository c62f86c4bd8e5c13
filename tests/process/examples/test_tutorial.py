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


@pytest.mark.promise("The page for data scientists works as written")
def test_the_page_for_data_scientists_leads_to_a_handout(tmp_path: Path) -> None:
    """The tests have their environment, and the steps that need a hub are in `test_quick_starts.py`."""
    prelude = 'python3() { :; }; hanse() { case $1 in apply|models|lab) ;; *) command hanse "$@";; esac; }'
    shown, printed = tutorials.follow("start/train.md", tmp_path, prelude)

    assert set(shown) <= set(printed)
    (model,) = tmp_path.glob("hanse-runs/*/model.safetensors")
    assert load_file(model)["0"] == pytest.approx([tutorials.SLOPE_OF_START_PAGE])
    hub, edge = ((tutorials.ROOT / f"docs/start/{role}.md").read_text("utf-8") for role in ("hub", "edge"))
    assert re.search(r"hanse token create .*", "\n".join(printed))[0] in hub
    data, file = re.search(r"hanse datasets offer mine (\S+) --from (\S+)", edge).groups()
    assert (tmp_path / data / "data.csv").is_file() and (tmp_path / file).is_file()
