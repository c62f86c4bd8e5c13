"""In each mode and each pair, an app gives Flower's result or a sentence that names the conflict."""

from __future__ import annotations

import itertools
import os
import random
import shutil
from pathlib import Path

import pytest

from tests.conformance import reference
from tests.conformance.table import cells, conflicts, flower, simulation

pytestmark = [pytest.mark.conformance, pytest.mark.process, pytest.mark.slow]

SAMPLE_CELLS = 14
"""How many cells CI runs. Each takes about 3 s of CPU time, with Flower's run."""

_SAMPLE = random.Random(os.environ["HANSE_TEST_SEED"]).sample(
    [cell.name for cell in cells.CELLS], SAMPLE_CELLS
)
_COVER = cells.choose_cover()


def choose_marks(cell: cells.Cell) -> list[pytest.MarkDecorator]:
    if cell.name in _SAMPLE:
        return []
    return [pytest.mark.full, pytest.mark.release] if cell in _COVER else [pytest.mark.full]


def test_a_release_meets_each_app_and_each_pair_of_modes() -> None:
    assert {cell.case.app for cell in _COVER} == {case.app for case in reference.CASES}
    assert {cell.modes for cell in _COVER} == set(map(frozenset, itertools.combinations(cells.Mode, 2)))


@pytest.fixture(scope="module")
def on_flower(flower_server: str, tmp_path_factory: pytest.TempPathFactory) -> flower.Flower:
    return flower.Flower(flower_server, tmp_path_factory.mktemp("flower"))


@pytest.mark.promise(
    "In each mode and each pair of modes, an app gives Flower's result, or Hanse says why not"
)
@pytest.mark.parametrize(
    "cell",
    [pytest.param(cell, id=cell.name, marks=choose_marks(cell)) for cell in cells.CELLS],
)
def test_no_cell_is_silent(cell: cells.Cell, on_flower: flower.Flower, tmp_path: Path) -> None:
    expectation = on_flower.expectation(cell)
    assert expectation.result, "the app wrote no result on Flower"

    outcome = simulation.run(cell, expectation, tmp_path)

    differences = conflicts.unexplained(cell, expectation, outcome)
    assert not differences, "\n".join([*differences[:10], "--- hanse simulate printed:", outcome.printed])
    if not conflicts.named(cell, outcome.printed):  # a conflict may end the training before the kills
        outcome.kills.assert_reached()
    shutil.rmtree(tmp_path)  # pytest would keep the files of all cells
