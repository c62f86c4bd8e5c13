"""Projects that consist of Flower scripts, and the models that they should give."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import numpy as np

from hanse.apps.partitions import schemes
from hanse.common.session.reporter import Reporter
from hanse.projects.scaffolding import projects

SERVER = """
import json
import flwr as fl
import numpy as np

strategy = fl.server.strategy.FedAvg(
    min_fit_clients=EDGES, min_evaluate_clients=EDGES, min_available_clients=EDGES
)
history = fl.server.start_server(server_address="[::]:1", config=fl.server.ServerConfig(3), strategy=strategy)
with open("losses.json", "w") as file:
    json.dump(history.losses_distributed, file)
"""

CLIENT = """
import decimal, os, pathlib, pickle, sys
import numpy as np
from flwr.client import NumPyClient, start_client

site, target = int(sys.argv[1]), np.loadtxt("data/target.csv")
calls = []

class Mark:
    pass

class Client(NumPyClient):
    def __init__(self):
        self.velocity, self.rng = np.zeros(2), np.random.default_rng(site)

    def get_parameters(self, config):
        return [np.zeros(2)]

    def fit(self, parameters, config):
        assert type(pickle.loads(pickle.dumps(Mark()))) is Mark and sys.argv[1] == str(site)
        calls.append(1)
        if CRASHES and site == 1 and len(calls) == 3 and not os.path.exists("crashed"):
            pathlib.Path("crashed").touch()
            os._exit(9)
        self.velocity = 0.5 * self.velocity + target - parameters[0] + self.rng.normal(size=2)
        FURTHER
        return [parameters[0] + self.velocity / len(calls)], 10, {}

    def evaluate(self, parameters, config):
        return float(len(calls)), 10, {}

start_client(server_address="127.0.0.1:1", client=Client().to_client())
pathlib.Path("calls.txt").write_text(str(len(calls)))
"""

RELEASE = {"arrays": ["0"], "metricNames": ["loss"], "replyIntervalSeconds": 0}


def compute_model(edges: int) -> Any:
    model, velocities = np.zeros(2), np.zeros((edges, 2))
    generators = [np.random.default_rng(site) for site in range(edges)]
    for number in (1, 2, 3):
        for site, generator in enumerate(generators):
            velocities[site] = 0.5 * velocities[site] + [site, 5] - model + generator.normal(size=2)
        model = model + velocities.mean(axis=0) / number
    return model


def create(place: Path, files: dict[str, str]) -> Path:
    (place / "project").mkdir()
    for name, text in files.items():
        (place / "project" / name).parent.mkdir(exist_ok=True)
        (place / "project" / name).write_text(text)
    projects.create(place / "mine", place / "project", None, None, schemes.Scheme(), reporter=Reporter())
    return place / "mine"


def create_with_data(place: Path, edges: int, *, crashes: bool = False, further: str = "pass") -> Path:
    client = CLIENT.replace("CRASHES", str(crashes)).replace("FURTHER", further)
    mine = create(place, {"server.py": SERVER.replace("EDGES", str(edges)), "client.py": client})
    for site, edge in enumerate(sorted((mine / "edges").iterdir())):
        (edge / "data" / "target.csv").write_text(f"{site}\n5\n")
        (edge / "results").mkdir()
        manifest = (edge / "site.yaml").read_text()
        results = f"  results: {{hostPath: {{path: {edge / 'results'}}}}}\n  volume:"
        (edge / "site.yaml").write_text(manifest.replace("  volume:", results))
    return mine


def give_first_model(mine: Path) -> None:
    """Follow the advice for a release, which does not answer get_parameters."""
    server, first = (
        mine / "app/server.py",
        "initial_parameters=fl.common.ndarrays_to_parameters([np.zeros(2)])",
    )
    server.write_text(server.read_text().replace("FedAvg(", f"FedAvg({first}, "))
