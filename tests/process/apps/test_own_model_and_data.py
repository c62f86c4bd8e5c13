"""A ServerApp that sends gradients, declares its model, and reads files of the hub."""

from __future__ import annotations

from pathlib import Path

import pytest

from federation.models import stored_models
from tests.process import federations, running

pytestmark = [pytest.mark.process, pytest.mark.slow]

SPLIT_LEARNING = """
import pathlib
import numpy as np
from flwr.app import Array, ArrayRecord, ConfigRecord, Message, RecordDict
from flwr.serverapp import ServerApp
app = ServerApp()

@app.main()
def main(grid, context):
    step = int(pathlib.Path(context.node_config["data"], "step.txt").read_text())
    context.state["hanse.model"] = ArrayRecord()
    for number in (1, 2, 3):
        gradient = ArrayRecord({"gradient": Array(np.full(2, number - 2, np.float32))})
        content = RecordDict({"arrays": gradient, "config": ConfigRecord({"server-round": number})})
        grid.send_and_receive([Message(content, node, "train") for node in grid.get_node_ids()])
        context.state["hanse.model"]["head"] = Array(np.array([step * number]))
        grid.send_and_receive([Message(content, node, "evaluate") for node in grid.get_node_ids()])
"""
BEST = {"keep": {"metric": "total", "mode": "Min"}}


@pytest.mark.parametrize(("model", "kept_round"), [(BEST, 2), pytest.param({}, 3, marks=pytest.mark.full)])
def test_the_declared_arrays_are_stored(tmp_path: Path, model: dict, kept_round: int) -> None:
    spec = {"server": {"data": {"path": "test-set"}}, "model": model}
    study = federations.SimulationFiles(federations.honest(2), spec, SPLIT_LEARNING).write(tmp_path / "study")
    (study / "test-set").mkdir()
    (study / "test-set" / "step.txt").write_text("7")
    run = running.simulate(tmp_path, study)
    assert run.process.returncode == 0, run.diagnostics()
    stored = stored_models.open_model(Path(run.report["results"]))
    assert {name: array.tolist() for name, array in stored.arrays.items()} == {"head": [7 * kept_round]}
    assert stored.card["round"] == kept_round
