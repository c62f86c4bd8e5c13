"""With spec.clusters.trainOnly one cluster trains and all evaluate, however the app sends its messages."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.process import federations, running
from tests.process.pages import reported_app

pytestmark = [pytest.mark.process, pytest.mark.slow, pytest.mark.full]

SAMPLING = """
import numpy as np
from flwr.app import Array, ArrayRecord
from flwr.serverapp import ServerApp
from flwr.serverapp.strategy import FedAvg
app = ServerApp()

@app.main()
def main(grid, context):
    strategy = FedAvg(fraction_train=0.1, min_train_nodes=1, min_available_nodes=3)
    strategy.start(grid, ArrayRecord({"bias": Array(np.zeros(1))}), num_rounds=30)
"""

BUFFERED = """
import numpy as np
from flwr.app import Array, ArrayRecord
from flwr.serverapp import ServerApp
from federation.strategies import FedBuff
app = ServerApp()

@app.main()
def main(grid, context):
    FedBuff(buffer_size=2).start(grid, ArrayRecord({"bias": Array(np.full(1, 6.0))}), num_rounds=3)
"""

OLDER_SERVER = """
import numpy as np
from flwr.common import ndarrays_to_parameters
from flwr.server import ServerApp, ServerAppComponents, ServerConfig
from flwr.server.strategy import FedAvg

def server_fn(context):
    strategy = FedAvg(min_available_clients=3, initial_parameters=ndarrays_to_parameters([np.zeros(1)]))
    return ServerAppComponents(strategy=strategy, config=ServerConfig(num_rounds=3))

app = ServerApp(server_fn=server_fn)
"""

OLDER_CLIENT = """
import numpy as np
from flwr.client import ClientApp, NumPyClient

class Client(NumPyClient):
    def __init__(self, own):
        self.own = own

    def fit(self, parameters, config):
        return [np.full(1, float(self.own["mean"]))], 10, {}

    def evaluate(self, parameters, config):
        error = abs(float(parameters[0][0]) - self.own["truth"])
        return error, 5, {"error": error}

app = ClientApp(client_fn=lambda context: Client(context.node_config).to_client())
"""


@pytest.mark.parametrize(
    ("server_app", "client_app", "options"),
    [
        pytest.param(
            SAMPLING, reported_app.CLIENT_APP, ("--drill", "aggregator@3"), id="sampled-and-resumed"
        ),
        pytest.param(BUFFERED, reported_app.CLIENT_APP, (), id="buffered"),
        pytest.param(OLDER_SERVER, OLDER_CLIENT, (), id="older-api"),
    ],
)
def test_only_one_cluster_trains(
    tmp_path: Path, server_app: str, client_app: str, options: tuple[str, ...]
) -> None:
    edges = {name: {"mean": mean, "truth": mean, "rows": 10} for name, mean in (("a", 1), ("b", 6), ("c", 9))}
    spec = {"clusters": {"minimum": 3, "trainOnly": "b"}}
    study = federations.SimulationFiles(edges, spec, server_app, client_app).write(tmp_path / "study")

    run = running.simulate(tmp_path, study, *options)

    assert run.report["state"] == "Completed", run.report["message"]
    card = json.loads(Path(run.report["results"], "card.json").read_text())
    assert list(card["examples"]) == ([] if client_app is OLDER_CLIENT else ["b"])
    evaluations = card["kept_metrics"]["Evaluate"]["clusters"]
    errors = {name: reply["metrics"]["error"] for name, reply in evaluations.items()}
    assert errors.items() <= {"a": 5, "b": 0, "c": 3}.items()
    assert len(errors) == 3 or (errors and server_app is BUFFERED)  # FedBuff asks only idle nodes
