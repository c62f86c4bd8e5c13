"""A Flower app whose model shows with which state and data each client has worked.

At each place, such as `north-2` (a client in round 2) or `server-2` (after that round), it writes its pid to
the signal `PLACE.began`. It then waits while `PLACE.waits` exists, and raises if `PLACE.fails` exists.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

import numpy as np

from tests.process import federations

PYPROJECT = federations.PYPROJECT + "num-server-rounds = 1\nvalues = 1\n"

_VISIT = """
import os
import pathlib
import time

import numpy as np
from flwr.app import Array, ArrayRecord, Message, MetricRecord, RecordDict


def visit(context, place):
    signal = pathlib.Path(context.run_config["signals"], place)
    with signal.with_suffix(".began").open("a") as pids:
        pids.write(f"{os.getpid()}\\n")
    while signal.with_suffix(".waits").exists():
        time.sleep(0.02)
    if signal.with_suffix(".fails").exists():
        raise OSError("Stale file handle")
"""

SERVER_APP = f"""{_VISIT}
from flwr.serverapp import ServerApp
from flwr.serverapp.strategy import FedAvg

app = ServerApp()


@app.main()
def main(grid, context):
    config = context.run_config
    model = {{"weights": np.zeros(config["values"], np.float32), "unlisted": np.zeros(3, np.float32)}}

    def after_round(number, arrays):
        with pathlib.Path(config["signals"], f"server-{{number}}.noise").open("a") as draws:
            draws.write(f"{{int(np.random.normal() * 1e12)}}\\n")
        visit(context, f"server-{{number}}")

    strategy = FedAvg(fraction_evaluate=0, min_train_nodes=1, min_available_nodes=config["wait-for"])
    average = strategy.train_metrics_aggr_fn
    strategy.train_metrics_aggr_fn = lambda *replies: visit(context, "aggregation") or average(*replies)
    strategy.start(
        grid,
        ArrayRecord({{name: Array(values) for name, values in model.items()}}),
        config["num-server-rounds"],
        evaluate_fn=after_round,
    )
"""

CLIENT_APP = f"""{_VISIT}
from flwr.clientapp import ClientApp

app = ClientApp()
rows = []


@app.train()
def train(message, context):
    if not rows:
        table = context.node_config.get("hanse.persons") or context.node_config["table"]
        rows.extend(pathlib.Path(table).read_text().split()[1:])
        print(rows[0], flush=True)
    state = context.state.setdefault("state", MetricRecord({{"calls": 0}}))
    state["calls"] += 1
    place = f"{{context.node_config['name']}}-{{message.content['config']['server-round']}}"
    visit(context, place)
    with pathlib.Path(context.run_config["signals"], f"{{place}}.calls").open("a") as calls:
        calls.write(f"{{state['calls']}}\\n")
    arrays = ArrayRecord()
    for name, array in message.content["arrays"].items():
        direction = np.linspace(1, 2, array.shape[0], dtype=np.float32)
        arrays[name] = Array(array.numpy() + direction * np.float32(state["calls"] * len(rows) / 100))
    metrics = MetricRecord({{"num-examples": len(rows), "loss": 1 / state["calls"]}})
    if steps := context.node_config.get("hanse.steps"):  # as a reviewed trainer, it sums no change
        for name in arrays:
            arrays[name] = Array(np.zeros(arrays[name].shape, np.int64))
        metrics = MetricRecord({{"hanse.steps": steps}})
    return Message(RecordDict({{"arrays": arrays, "metrics": metrics}}), reply_to=message)
"""


def compute_model(rounds: Sequence[Mapping[str, int]], values: int) -> np.ndarray:
    """Return the weights after these rounds. Each has the rows of the clusters that count in it."""
    length = sum(
        number * np.average(list(rows.values()), weights=list(rows.values())) / 100
        for number, rows in enumerate(rounds, 1)
    )
    return length * np.linspace(1, 2, values)
