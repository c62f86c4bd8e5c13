"""In each mode and each pair, an app gives Flower's result or a sentence that names the conflict."""

from __future__ import annotations

import os
import random
import shutil
from pathlib import Path

import pytest

from tests.conformance.table import cells, conflicts, flower, simulation

pytestmark = [pytest.mark.conformance, pytest.mark.process, pytest.mark.slow]

SAMPLE_CELLS = 14
"""How many cells CI runs. Each takes about 3 s of CPU time, with Flower's run."""

_SAMPLE = random.Random(os.environ["HANSE_TEST_SEED"]).sample(
    [cell.name for cell in cells.CELLS], SAMPLE_CELLS
)


@pytest.fixture(scope="module")
def on_flower(flower_server: str, tmp_path_factory: pytest.TempPathFactory) -> flower.Flower:
    return flower.Flower(flower_server, tmp_path_factory.mktemp("flower"))


@pytest.mark.promise(
    "In each mode and each pair of modes, an app gives Flower's result, or Hanse says why not"
)
@pytest.mark.parametrize(
    "cell",
    [
        pytest.param(cell, id=cell.name, marks=() if cell.name in _SAMPLE else pytest.mark.full)
        for cell in cells.CELLS
    ],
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
