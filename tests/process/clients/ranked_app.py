"""The manual's app for several ranks, and its simulation."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import safetensors.numpy

from tests.process import federations, running

PAGE = (Path(__file__).parents[3] / "docs/guide/several-gpus.md").read_text()
SECTION = PAGE.partition("## Use multiple GPUs")[2].partition("## Free idle GPUs")[0]
EXAMPLE, EVALUATION = re.findall(r"```python\n(.*?)```", SECTION, re.DOTALL)

SERVER_APP = """
import numpy as np
from flwr.app import Array, ArrayRecord
from flwr.serverapp import ServerApp
from flwr.serverapp.strategy import FedAvg

app = ServerApp()

@app.main()
def main(grid, context):
    model = ArrayRecord({"weight": Array(np.zeros((1, 4), "f4")), "bias": Array(np.zeros(1, "f4"))})
    FedAvg(fraction_evaluate=0, min_train_nodes=1, min_available_nodes=1).start(grid, model, 4)
"""

ROWS = """
import pathlib
from flwr.app import ConfigRecord

RANK = int(os.environ["RANK"])
torch.manual_seed(RANK)

def load_rows(context):
    count = context.state.setdefault("count", ConfigRecord({"steps": 0}))
    count["steps"] += 1 + RANK
    rows = torch.rand(9, 5) / count["steps"]
    fault = pathlib.Path(context.run_config["signals"], f"fault-{RANK}-{count['steps']}")
    if fault.exists():
        action = fault.read_text()
        fault.unlink()
        exec(action)
    return rows
"""
"""The rows depend on each rank's state and on its generator."""


def simulate(
    place: Path, client_app: str, edges: int = 1, server_app: str = SERVER_APP, **fields: Any
) -> running.Run:
    spec = {
        "app": {"source": {"path": "app"}, "runConfig": {"signals": str(place)}},
        "clusters": {"minimum": edges},
        "client": {"processes": 2},
    }
    files = federations.SimulationFiles(federations.honest(edges), spec | fields, server_app, client_app)
    return running.simulate(
        place, files.write(place / "scenario"), "--keep", place / "kept", module="hanse.cli.main"
    )


def read_model(path: Path) -> dict[str, bytes]:
    return {name: array.tobytes() for name, array in safetensors.numpy.load_file(path).items()}
