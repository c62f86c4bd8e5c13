"""Runs at each hospital, which holds out every fourth case."""

import functools
from pathlib import Path

import nibabel
import numpy as np
import torch
from flwr.app import ArrayRecord, Context, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

from scans import model, volumes

app = ClientApp()


@functools.cache  # the client stays in memory, so it prepares its scans once and not in each round
def read_cases(data: str) -> tuple[list, list]:
    """Return the cases for training and the held-out ones."""
    cases = [
        (
            volumes.to_input(nibabel.load(file)),
            volumes.to_target(nibabel.load(Path(data, "labels", file.name))),
        )
        for file in sorted(Path(data, "images").glob("*.nii.gz"))
    ]
    return [case for number, case in enumerate(cases) if number % 4], cases[::4]


def load(message: Message) -> model.UNet:
    net = model.UNet()
    net.load_state_dict(message.content["arrays"].to_torch_state_dict())
    return net


@app.train()
def train(message: Message, context: Context) -> Message:
    net, (cases, _) = load(message), read_cases(context.node_config["data"])
    optimizer = torch.optim.Adam(net.parameters(), context.run_config["learning-rate"])
    rng = np.random.default_rng(message.content["config"]["server-round"])
    for index in rng.integers(len(cases), size=context.run_config["local-steps"]):
        scan, target = cases[index]
        optimizer.zero_grad()
        model.compute_loss(net(scan), target).backward()
        optimizer.step()
    content = {"arrays": ArrayRecord(net.state_dict()), "metrics": MetricRecord({"num-examples": len(cases)})}
    return Message(RecordDict(content), reply_to=message)


@app.evaluate()
def evaluate(message: Message, context: Context) -> Message:
    """Report the mean Dice of each class and of both, with the spreads that the report's intervals need."""
    net, (_, cases) = load(message), read_cases(context.node_config["data"])
    with torch.no_grad():
        scores = np.array([compute_dice(net(scan).argmax(1), target) for scan, target in cases])
    by_name = {"dice": scores.mean(1), "dice-organ": scores[:, 0], "dice-lesion": scores[:, 1]}
    metrics = MetricRecord({"num-examples": len(cases)})
    for name, values in by_name.items():
        metrics[name] = float(values.mean())
        metrics[f"hanse.sd.{name}"] = float(values.std(ddof=1))
        metrics[f"hanse.cases.{name}"] = len(values)
    return Message(RecordDict({"metrics": metrics}), reply_to=message)


def compute_dice(predicted: torch.Tensor, target: torch.Tensor) -> list[float]:
    """Return the Dice of each class but the background. It is 1 for a class that is rightly absent."""
    scores = []
    for label in range(1, len(model.CLASSES)):
        is_predicted, is_true = predicted == label, target == label
        voxels = int(is_predicted.sum() + is_true.sum())
        scores.append(2 * int((is_predicted & is_true).sum()) / voxels if voxels else 1.0)
    return scores
