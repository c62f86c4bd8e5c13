"""Which model a training starts with and which one it keeps, for each kind of app that Flower has."""

from __future__ import annotations

import json
import re
from pathlib import Path
from typing import Any

import pytest

from federation.models import stored_models
from tests.process import deaths, federations, running

pytestmark = [pytest.mark.process, pytest.mark.slow]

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


@pytest.mark.full
@pytest.mark.promise("A training can keep its best round, stop early, and start from an earlier model")
@pytest.mark.parametrize(
    "app", [name if name == "a strategy" else pytest.param(name, marks=pytest.mark.full) for name in APPS]
)
@pytest.mark.release("a strategy")
def test_first_and_best_models_with_and_without_a_killed_aggregator(app: str, tmp_path: Path) -> None:
    """The second training starts with the model of the first. If its aggregator is killed in the middle and
    while it stores the model, model and card are the same.
    """
    first = run(tmp_path / "first", app, {"keep": {"metric": "away", "mode": "Min"}})
    assert first.report["reason"] == "AllRoundsDone"
    assert (card(first)["round"], card(first)["kept"]["rounds"]) == (BEST, ROUNDS)
    by_cluster = card(first)["kept_metrics"]["Evaluate"]["clusters"]
    assert {name: reply["metrics"]["away"] for name, reply in by_cluster.items()} == {
        "edge-1": 0,
        "edge-2": 0,
    }

    file = Path(first.report["results"]) / stored_models.MODEL
    sha256 = first.report["model"]["sha256"]
    model = {
        "from": {"url": file.as_uri(), "sha256": sha256},
        "keep": {"metric": "away", "mode": "Min"},
        "stopAfterRoundsWithoutGain": 2,
    }
    second = run(tmp_path / "second", app, model)
    assert second.report["reason"] == "NoMoreGain", second.report["message"]
    assert (card(second)["round"], second.report["rounds"]) == (1, 3)
    assert card(second)["parent"] == {"training": "lab/tiny", "round": BEST, "sha256": sha256}
    values = stored_models.open_model(Path(second.report["results"])).arrays.values()
    assert all((array == BEST + 1).all() for array in values)

    kills = {"aggregator.batch-sent": 5, "aggregator.model-written": 1}
    plan = deaths.Plan(tmp_path, kills, deaths.EACH_ROUND)
    killed = run(tmp_path / "killed", app, model, plan.environment)
    plan.assert_reached()
    assert card(killed) == card(second)
    restart = r" The ServerApp was restarted[^.]*\."
    assert re.subn(restart, "", killed.report["message"]) == (second.report["message"], 1)


def test_a_metric_that_does_not_exist_ends_the_training_in_its_first_round(tmp_path: Path) -> None:
    """The message lists the metrics that there are."""
    place = tmp_path / "run"
    place.mkdir()
    spec = {"model": {"keep": {"metric": "auc", "mode": "Max"}}}
    directory = federations.SimulationFiles(federations.honest(2), spec).write(place / "scenario")
    ran = running.simulate(place, directory)
    assert (ran.report["reason"], ran.report["rounds"]) == ("MetricUnknown", 1)
    assert "the evaluation has no auc; it has total." in ran.report["message"]
