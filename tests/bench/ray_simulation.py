"""Runs an example on Flower's simulation engine: `python ray_simulation.py CONFIG.json`.

The app runs unmodified. When started from Python, the engine knows neither the app's run config nor its data,
so two wrapping apps add both to the context. This file does not import Hanse.
"""

from __future__ import annotations

import importlib
import json
import sys
import time
import tomllib
from pathlib import Path
from typing import Any

import flwr.simulation
from flwr.app import Context, Message
from flwr.clientapp import ClientApp
from flwr.serverapp import Grid, ServerApp, strategy

config = json.loads(Path(sys.argv[1]).read_text(encoding="utf-8"))
sys.path.insert(0, config["app"])

APP = tomllib.loads(Path(config["app"], "pyproject.toml").read_text(encoding="utf-8"))["tool"]["flwr"]["app"]
RUN_CONFIG = APP["config"] | config["run_config"] | {"num-server-rounds": config["rounds"]}
PARTS = config["parts"]


def component(name: str) -> Any:
    return importlib.import_module(APP["components"][name].partition(":")[0]).app


def with_data(message: Message, context: Context) -> Message:
    """Tell the client where its data are. The engine refuses a changed run config in its own context."""
    context = Context(context.run_id, context.node_id, dict(context.node_config), context.state, RUN_CONFIG)
    if PARTS:
        context.node_config["data"] = PARTS[int(context.node_config["partition-id"])]
    reply: Message = component("clientapp")(message, context)
    return reply


def timed(cls: Any) -> None:
    """Write a line for each round, from configure_train to aggregate_evaluate."""
    configure, aggregate = cls.configure_train, cls.aggregate_evaluate

    def configure_train(self: Any, *args: Any, **kwargs: Any) -> Any:
        self.bench_began = time.perf_counter()
        return configure(self, *args, **kwargs)

    def aggregate_evaluate(self: Any, server_round: int, replies: Any) -> Any:
        metrics = aggregate(self, server_round, replies)
        line = {
            **(metrics or {}),
            "round": server_round,
            "seconds": time.perf_counter() - self.bench_began,
            "replies": sum(not reply.has_error() for reply in replies),
        }
        with Path(config["timings"]).open("a", encoding="utf-8") as file:
            file.write(json.dumps(line) + "\n")
        return metrics

    cls.configure_train, cls.aggregate_evaluate = configure_train, aggregate_evaluate


def main() -> None:
    """Run the app in the engine."""
    timed(strategy.FedAvg)
    app, client_app = ServerApp(), ClientApp()
    for register in (client_app.train, client_app.evaluate, client_app.query):
        register()(with_data)

    @app.main()
    def run(grid: Grid, context: Context) -> None:
        context.run_config.update(RUN_CONFIG)
        while len(list(grid.get_node_ids())) < config["nodes"]:
            time.sleep(0.01)
        component("serverapp")(grid, context)

    backend = {"client_resources": {"num_cpus": config["cores_each"], "num_gpus": 0}}
    flwr.simulation.run_simulation(app, client_app, config["nodes"], backend_config=backend)


if __name__ == "__main__":
    main()
