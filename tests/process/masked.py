"""An app for secure aggregation that waits before chosen steps, and what its hub may have stored."""

from __future__ import annotations

import contextlib
import io
import re
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path

import numpy as np

from federation.wire.encoding import npy
from tests.process import federations

STEPS = ("Invitation", "View", "Arrivals", "Unmask")
VALUES = 20_000
PRIVACY = {"secureAggregation": "Required"}
RULE = {"name": "masked", "privacy": {"secureAggregation": {"knownMembers": 3}}}
PYPROJECT = federations.PYPROJECT + 'pauses = ""\nnum-server-rounds = 1\n'

SERVER_APP = f'''
"""At each pause ROUND-STEP, it writes the file PAUSE and waits for PAUSE.go."""

import pathlib
import time

import numpy as np
from flwr.app import Array, ArrayRecord
from flwr.serverapp import ServerApp
from flwr.serverapp.strategy import FedAvg

from federation.masks import messages

app = ServerApp()


@app.main()
def main(grid, context):
    config, attach, finished = context.run_config, messages.attach, []

    def pause(step):
        name = f"{{len(finished)}}-{{step}}"
        if name in config["pauses"].split():
            pathlib.Path(config["signals"], name).touch()
            while not pathlib.Path(config["signals"], name + ".go").exists():
                time.sleep(0.05)

    def before_step(header, message):
        pause(type(message).__name__)
        attach(header, message)

    def after_round(number, arrays):
        pause("End")
        finished.append(number)

    messages.attach = before_step
    model = {{"weights": Array(np.zeros({VALUES}, np.float32)), "batches": Array(np.array(0))}}
    nodes = config["wait-for"]
    FedAvg(fraction_evaluate=0.0, min_available_nodes=nodes, min_train_nodes=nodes).start(
        grid, ArrayRecord(model), config["rounds"], evaluate_fn=after_round
    )
'''

CLIENT_APP = f"""
import numpy as np
from flwr.app import Array, ArrayRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

app = ClientApp()


@app.train()
def train(message, context):
    (config,) = message.content.config_records.values()
    seed = [config["server-round"], *context.node_config["name"].encode()]
    change = np.random.default_rng(seed).standard_normal({VALUES}, np.float32)
    model = {{name: array.numpy() for name, array in message.content["arrays"].items()}}
    arrays = {{"weights": model["weights"] + change, "batches": np.array(model["batches"] + 500)}}
    record = ArrayRecord({{name: Array(values) for name, values in arrays.items()}})
    metrics = MetricRecord({{"train-error": 0.25, "num-examples": 1}})
    return Message(RecordDict({{"arrays": record, "metrics": metrics}}), reply_to=message)
"""

OWN_START = """
import numpy as np
from flwr.app import Array, ArrayRecord, ConfigRecord
from flwr.serverapp import ServerApp
from flwr.serverapp.strategy import FedAvg, Result

app = ServerApp()


class Robust(FedAvg):
    def start(self, grid, arrays):
        replies = grid.send_and_receive(self.configure_train(1, arrays, ConfigRecord(), grid))
        median = np.median([reply.content["arrays"]["weights"].numpy() for reply in replies], 0)
        return Result(ArrayRecord({"weights": Array(median)}))


@app.main()
def main(grid, context):
    model = {"weights": Array(np.zeros(VALUES, np.float32)), "batches": Array(np.array(0))}
    Robust().start(grid, ArrayRecord(model))
""".replace("VALUES", str(VALUES))

OLDER_SERVER_APP = """
from flwr.server import ServerAppComponents
from flwr.server.strategy import FedMedian
from flwr.serverapp import ServerApp

app = ServerApp(server_fn=lambda context: ServerAppComponents(strategy=FedMedian()))
"""

OWN_LOOP = """
import json
import pathlib

import numpy as np
from flwr.app import Array, ArrayRecord, Message, RecordDict
from flwr.serverapp import ServerApp

app = ServerApp()


@app.main()
def main(grid, context):
    def ask(kind, **arrays):
        model = ArrayRecord({name: Array(values) for name, values in arrays.items()})
        content = RecordDict({"arrays": model})
        replies = grid.send_and_receive([Message(content, node, kind) for node in grid.get_node_ids()])
        return [reply.content for reply in replies]

    def total(replies, record, name):
        return sum(reply[record][name].numpy() for reply in replies).tolist()

    results = {"sites": len(ask("query.ping"))}
    results["query"] = total(ask("query"), "table", "events")
    results["train"] = total(ask("train.count"), "table", "events")
    weights = np.zeros(5, np.float32)
    for number in range(context.run_config["rounds"]):
        replies = ask("train", weights=weights)
        updates = [reply["arrays"]["weights"].numpy() for reply in replies]
        examples = [reply["metrics"]["num-examples"] for reply in replies]
        weights = np.median(updates, 0) if number else np.average(updates, 0, examples).astype(np.float32)
        if not number:
            results |= {"weights": weights.tolist(), "beside": total(replies, "control", "weights")}
            pathlib.Path(context.run_config["signals"], "own.json").write_text(json.dumps(results))
        context.state["hanse.model"] = ArrayRecord({"weights": Array(weights)})
"""

COUNTING_CLIENT_APP = """
import numpy as np
from flwr.app import Array, ArrayRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

app = ClientApp()


@app.query("ping")
def ping(message, context):
    return Message(RecordDict({"metrics": MetricRecord({"histogram": [1, 2]})}), reply_to=message)


@app.query()
@app.train("count")
def count(message, context):
    number = int(context.node_config["name"][-1])
    table = ArrayRecord({"events": Array(np.array([number, 0, 2**55 + number]))})
    return Message(RecordDict({"table": table}), reply_to=message)


@app.train()
def train(message, context):
    weights = message.content["arrays"]["weights"].numpy() + int(context.node_config["name"][-1])
    records = {
        "arrays": ArrayRecord({"weights": Array(weights)}),
        "control": ArrayRecord({"weights": Array(np.array([0.5, -0.25], np.float32))}),
    }
    return Message(RecordDict(records), reply_to=message)
"""


def change(number: int, edge: str) -> np.ndarray:
    return np.random.default_rng([number, *edge.encode()]).standard_normal(VALUES, np.float32)


def model(counted: Sequence[Sequence[str]], examples: Mapping[str, int]) -> np.ndarray:
    """Return the weights after rounds in which these edges counted."""
    averages = [
        np.average([change(number, edge) for edge in edges], 0, [examples[edge] for edge in edges])
        for number, edges in enumerate(counted, 1)
    ]
    return np.sum(averages, 0)


def assert_hidden(
    files: Iterable[Path], counted: Sequence[Sequence[str]], examples: Mapping[str, int]
) -> None:
    """The files have a masked array for each update, and nothing that resembles one.

    A snapshot may also have the model after a round, which the hub is meant to learn.
    """
    changes = [change(number, edge) for number, edges in enumerate(counted, 1) for edge in edges]
    # The first model is zero, so these bytes are in a plain update of the first round.
    needles = [values[:8].astype(dtype).tobytes() for values in changes[: len(counted[0])] for dtype in "fd"]
    models = [model(counted[:number], examples) for number in range(1, len(counted) + 1)]
    arrays = {}
    for path in files:
        content = b""
        with contextlib.suppress(FileNotFoundError):
            content = path.read_bytes()
        assert not any(needle in content for needle in needles), path
        for match in re.finditer(rb"\x93NUMPY.{4}[^\n]*'shape': \(%d,\)" % VALUES, content, re.DOTALL):
            length = npy.read_header(content[match.start() :][: npy.MAXIMUM_HEADER_BYTES]).total_bytes
            serialised = content[match.start() : match.start() + length]
            array = np.load(io.BytesIO(serialised))
            if not any(np.abs(array - weights).max() < 1e-5 for weights in models):
                arrays[serialised] = array
    assert len(arrays) == len(changes)
    for array in arrays.values():
        assert array.dtype == np.uint32
        assert np.abs(np.corrcoef(array.view(np.int32), changes)[0, 1:]).max() < 0.06
        assert np.abs(np.unpackbits(array.view(np.uint8)).reshape(-1, 32).mean(0) - 0.5).max() < 0.03
