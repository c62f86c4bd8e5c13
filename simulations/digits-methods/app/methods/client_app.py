"""What runs at an edge. The three methods differ in what they add to each gradient."""

from functools import cache, partial
from pathlib import Path

import numpy as np
import torch
from flwr.app import ArrayRecord, Context, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

from methods import model

app = ClientApp()


@cache
def read_rows(directory):
    """Return images and labels for training, and those of every fourth row for evaluation."""
    table = torch.from_numpy(np.loadtxt(Path(directory, "data.csv"), delimiter=",", skiprows=1))
    images, labels = table[:, :-1].reshape(-1, 1, 8, 8) / 16, table[:, -1].long()
    is_held_out = torch.arange(len(table)) % 4 == 0
    return (images[~is_held_out], labels[~is_held_out]), (images[is_held_out], labels[is_held_out])


def train_scaffold(network, run_sgd, received, context):
    """Train, and return this edge's new control variates. `context.state` keeps them for the next round."""
    weights = network.state_dict()
    if "controls" in context.state:
        controls = context.state["controls"].to_torch_state_dict()
    else:
        controls = {name: torch.zeros_like(weight) for name, weight in weights.items()}
    corrections = {name: received[model.CONTROL + name] - controls[name] for name in weights}
    steps = run_sgd(lambda name, _: corrections[name])
    for name, weight in network.state_dict().items():
        mean_step = (received[name] - weight) / (steps * context.run_config["learning-rate"])
        controls[name] = mean_step - corrections[name]
    context.state["controls"] = ArrayRecord(controls)
    return {model.CONTROL + name: control for name, control in controls.items()}


@app.train()
def train(message: Message, context: Context) -> Message:
    """Improve the network on this edge's digits."""
    config = context.run_config
    (images, labels), _ = read_rows(context.node_config["data"])
    received = message.content["arrays"].to_torch_state_dict()
    network = model.load(received)
    # All methods see the same batches for the same seed.
    server_round, edge = message.content["config"]["server-round"], context.node_config["partition-id"]
    seed = config["seed"] * 1_000_003 + server_round * 1_009 + edge
    run_sgd = partial(model.train, network, images, labels, config, seed)

    controls = {}
    if config["method"] == "scaffold":
        controls = train_scaffold(network, run_sgd, received, context)
    elif config["method"] == "fedprox":
        run_sgd(lambda name, weight: config["proximal-mu"] * (weight - received[name]))
    else:
        run_sgd(None)
    content = {
        "arrays": ArrayRecord(network.state_dict() | controls),
        "metrics": MetricRecord({"num-examples": len(labels)}),
    }
    return Message(content=RecordDict(content), reply_to=message)


@app.evaluate()
def evaluate(message: Message, context: Context) -> Message:
    """Evaluate the network on this edge's held-out digits."""
    _, (images, labels) = read_rows(context.node_config["data"])
    network = model.load(message.content["arrays"].to_torch_state_dict())
    metrics = {**model.evaluate(network, images, labels), "num-examples": len(labels)}
    return Message(content=RecordDict({"metrics": MetricRecord(metrics)}), reply_to=message)
