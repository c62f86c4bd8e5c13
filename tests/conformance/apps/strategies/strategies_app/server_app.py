"""Run the strategy that the run config names, and write its result down."""

import json
import random

import numpy as np
from flwr.app import Array, ArrayRecord, ConfigRecord, MetricRecord
from flwr.serverapp import ServerApp, strategy

app = ServerApp()

ARGUMENTS = {
    "FedProx": {"proximal_mu": 0.5},
    "FedAvgM": {"server_learning_rate": 0.9, "server_momentum": 0.7},
    "FedTrimmedAvg": {"beta": 0.2},
    "Krum": {"num_malicious_nodes": 1},
    "MultiKrum": {"num_malicious_nodes": 1, "num_nodes_to_select": 3},
    "Bulyan": {"num_malicious_nodes": 1},
    "QFedAvg": {"client_learning_rate": 0.1},
}


def build(name, nodes):
    """Return a strategy by name for this number of nodes. Privacy wrappers contain FedAvg."""
    if not name.startswith("DifferentialPrivacy"):
        return getattr(strategy, name)(**ARGUMENTS.get(name, {}))
    wrapped, wrapper = strategy.FedAvg(), getattr(strategy, name)
    if "Fixed" in name:
        return wrapper(wrapped, noise_multiplier=0.3, clipping_norm=0.5, num_sampled_clients=nodes)
    return wrapper(wrapped, noise_multiplier=0.3, num_sampled_clients=nodes)


def initial(name):
    """Return the first arrays: floats of two widths and a count, or an empty boosted model."""
    if name.startswith("FedXgb"):
        return ArrayRecord([np.frombuffer(b"", dtype=np.uint8)])
    weights = np.linspace(-1, 1, 12, dtype=np.float32).reshape(4, 3)
    arrays = {"w": weights, "b": np.zeros(3, dtype=np.float64)}
    if name != "QFedAvg" and not name.startswith("DifferentialPrivacy"):  # these refuse integers
        arrays["batches"] = np.array(40, dtype=np.int64)
    return ArrayRecord({name: Array(value) for name, value in arrays.items()})


@app.main()
def main(grid, context):
    name = str(context.run_config["strategy"])
    random.seed(1)
    np.random.seed(1)
    result = build(name, int(context.run_config["nodes"])).start(
        grid,
        initial(name),
        num_rounds=int(context.run_config["num-server-rounds"]),
        train_config=ConfigRecord({"note": "train"}),
        evaluate_fn=lambda number, arrays: MetricRecord(
            {"bytes": sum(len(a.data) for a in arrays.values()), "n": number}
        ),
    )
    np.savez("result.npz", **{key: array.numpy() for key, array in result.arrays.items()})
    metrics = {
        "train": result.train_metrics_clientapp,
        "evaluate": result.evaluate_metrics_clientapp,
        "server": result.evaluate_metrics_serverapp,
    }
    with open("result.json", "w") as file:
        json.dump(
            {kind: {n: dict(m) for n, m in by_round.items()} for kind, by_round in metrics.items()}, file
        )
