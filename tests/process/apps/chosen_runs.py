"""Runs an app that chooses its best model, and reads the model's card."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from federation.models import stored_models
from tests.process import federations, running

ROUNDS = 7
BEST = 3
"""The round whose model is nearest to the clients' target."""

OWN_LOOP = """
import numpy as np
from flwr.app import Array, ArrayRecord, ConfigRecord, Message, RecordDict
from flwr.serverapp import ServerApp
app = ServerApp()

def ask(grid, what, number, arrays):
    content = RecordDict({"arrays": arrays, "config": ConfigRecord({"server-round": number})})
    return list(grid.send_and_receive([Message(content, node, what) for node in grid.get_node_ids()]))

@app.main()
def main(grid, context):
    first = {"weights": np.zeros((4, 3), np.float32), "bias": np.zeros(3, np.float32)}
    arrays = ArrayRecord({name: Array(values) for name, values in first.items()})
    for number in range(1, context.run_config["rounds"] + 1):
        replies = ask(grid, "train", number, arrays)
        before = {name: array.numpy() for name, array in arrays.items()}
        trained = [reply.content["arrays"] for reply in replies]
        arrays = ArrayRecord({
            name: Array(values + np.mean([one[name].numpy() - values for one in trained], axis=0))
            for name, values in before.items()
        })
        ask(grid, "evaluate", number, arrays)
"""

OWN_START = """
import numpy as np
from flwr.app import Array, ArrayRecord, ConfigRecord
from flwr.serverapp import ServerApp
from flwr.serverapp.strategy import FedAvg, Result
app = ServerApp()

class Mine(FedAvg):
    def start(self, grid, rounds):
        first = {"weights": np.zeros((4, 3), np.float32), "bias": np.zeros(3, np.float32)}
        arrays = ArrayRecord({name: Array(values) for name, values in first.items()})
        for number in range(1, rounds + 1):
            replies = grid.send_and_receive(self.configure_train(number, arrays, ConfigRecord(), grid))
            arrays, _ = self.aggregate_train(number, replies)
            replies = grid.send_and_receive(self.configure_evaluate(number, arrays, ConfigRecord(), grid))
            self.aggregate_evaluate(number, replies)
        return Result(arrays)

@app.main()
def main(grid, context):
    assert len(Mine().start(grid, context.run_config["rounds"]).arrays) == 2
"""

OLDER_SERVER = """
import numpy as np
from flwr.common import ndarrays_to_parameters
from flwr.server import ServerApp, ServerAppComponents, ServerConfig
from flwr.server.strategy import FedAvg

def server_fn(context):
    first = ndarrays_to_parameters([np.zeros((4, 3), np.float32), np.zeros(3, np.float32)])
    strategy = FedAvg(min_available_clients=2, initial_parameters=first)
    config = ServerConfig(num_rounds=context.run_config["rounds"])
    return ServerAppComponents(strategy=strategy, config=config)

app = ServerApp(server_fn=server_fn)
"""

OLDER_CLIENT = """
import numpy as np
from flwr.client import ClientApp, NumPyClient

class Client(NumPyClient):
    def fit(self, parameters, config):
        return [values + np.float32(1) for values in parameters], 10, {}

    def evaluate(self, parameters, config):
        return 0.5, 4, {"away": abs(sum(float(values.sum()) for values in parameters) - 45)}

app = ClientApp(client_fn=lambda context: Client().to_client())
"""

CLIENT = federations.CLIENT_APP.replace('{"total": total,', '{"away": abs(total - 45),')
"""Each round adds 1 to 15 values, so the sum is 45 after round 3."""

APPS = {
    "a strategy": (federations.SERVER_APP, CLIENT),
    "its own loop": (OWN_LOOP, CLIENT),
    "a strategy with its own start": (OWN_START, CLIENT),
    "the older API": (OLDER_SERVER, OLDER_CLIENT),
}


def run(
    place: Path, app: str, model: dict[str, Any], environment: dict[str, str] | None = None
) -> running.Run:
    """Run the app to its end. `model` is spec.model."""
    place.mkdir(exist_ok=True)
    spec = {"app": {"source": {"path": "app"}, "runConfig": {"rounds": ROUNDS}}, "model": model}
    server, client = APPS[app]
    directory = federations.SimulationFiles(federations.honest(2), spec, server, client).write(
        place / "scenario"
    )
    ran = running.simulate(place, directory, environment=environment)
    assert ran.process.returncode == 0, ran.diagnostics()
    return ran


def card(ran: running.Run) -> dict[str, Any]:
    """The card of the run's model, without the training's uid, which is random."""
    read: dict[str, Any] = json.loads((Path(ran.report["results"]) / stored_models.CARD).read_text())
    return {key: value for key, value in read.items() if key != "uid"}
