"""FedAvg, FedProx and SCAFFOLD as one plain loop: the oracle and lower bound of simulations/digits-methods.

It imports neither that app, Hanse nor Flower. Only the experiment is the same: the layers, the held-out rows
and the seeds. The model is one vector here, and the server adds changes, as in Algorithm 1 of Karimireddy et
al. (2020), but weighted by rows. The app averages whole models and control variates.

`python plain_loop.py < RUNS.json` trains a list of runs on all cores, and prints their results as JSON.
"""

from __future__ import annotations

import csv
import json
import multiprocessing
import os
import sys
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import torch
from torch import nn
from torch.nn import functional

Rows = tuple[torch.Tensor, torch.Tensor]


class _Network:
    """Its parameters are views of the vector `weights`, and their gradients are views of `gradient`."""

    def __init__(self, seed: int) -> None:
        torch.manual_seed(seed)
        layers = nn.ModuleList([nn.Conv2d(1, 16, 3, padding=1), nn.Linear(256, 64), nn.Linear(64, 10)])
        self._convolution, self._hidden, self._output = layers.double()
        parameters = list(layers.parameters())
        self.weights = nn.utils.parameters_to_vector(parameters).detach()
        nn.utils.vector_to_parameters(self.weights, parameters)
        self.gradient = torch.zeros_like(self.weights)
        pieces = self.gradient.split([parameter.numel() for parameter in parameters])
        for parameter, piece in zip(parameters, pieces, strict=True):
            parameter.grad = piece.view_as(parameter)

    def score(self, images: torch.Tensor) -> Any:
        features = functional.max_pool2d(self._convolution(images).relu(), 2).flatten(1)
        return self._output(self._hidden(features).relu())


def _read_parts(directory: Path) -> tuple[list[Rows], Rows]:
    """Return each client's training rows, and the held-out rows of all."""

    def convert(rows: list[list[int]]) -> Rows:
        table = torch.tensor(rows)
        return table[:, :64].double().div(16).view(-1, 1, 8, 8), table[:, 64]

    clients, held_out = [], []
    for path in sorted(directory.glob("*/data.csv")):
        rows = [list(map(int, row)) for row in csv.reader(path.read_text("utf-8").splitlines()[1:])]
        held_out += rows[::4]
        del rows[::4]
        clients.append(convert(rows))
    return clients, convert(held_out)


def train(run: Mapping[str, Any]) -> dict[str, float]:
    """Return the last accuracy and loss, and the CPU seconds. run: the run config, and `parts`."""
    began = time.process_time()
    clients, (test_images, test_labels) = _read_parts(Path(run["parts"]))
    total_rows = sum(len(labels) for _, labels in clients)
    network, rate, method = _Network(run["seed"]), run["learning-rate"], run["method"]
    # The paper's names: x is the server's model, y a client's, and c and c_i are their control variates.
    x, y = network.weights.clone(), network.weights
    c, c_i = torch.zeros_like(x), [torch.zeros_like(x) for _ in clients]
    for round_number in range(1, run["num-server-rounds"] + 1):
        delta_x, delta_c = torch.zeros_like(x), torch.zeros_like(x)
        for i, (images, labels) in enumerate(clients):
            torch.default_generator.manual_seed(run["seed"] * 1_000_003 + round_number * 1_009 + i)
            epochs = [torch.randperm(len(labels)) for _ in range(run["local-epochs"])]
            batches = [batch for epoch in epochs for batch in epoch.split(run["batch-size"])]
            y.copy_(x)
            drift = c - c_i[i]
            for batch in batches:
                network.gradient.zero_()
                functional.cross_entropy(network.score(images[batch]), labels[batch]).backward()
                if method == "fedprox":  # the gradient of mu / 2 * |y - x|^2
                    network.gradient.add_(y - x, alpha=run["proximal-mu"])
                elif method == "scaffold":
                    network.gradient.add_(drift)
                y.add_(network.gradient, alpha=-rate)
            share = len(labels) / total_rows
            delta_x += share * (y - x)
            if method == "scaffold":
                updated = c_i[i] - c + (x - y) / (len(batches) * rate)
                delta_c += share * (updated - c_i[i])
                c_i[i] = updated
        x += delta_x
        c += delta_c
        y.copy_(x)
        with torch.no_grad():
            scores = network.score(test_images)
    return {
        "accuracy": int((scores.argmax(1) == test_labels).sum()) / len(test_labels),
        "loss": float(functional.cross_entropy(scores, test_labels)),
        "seconds": time.process_time() - began,
    }


if __name__ == "__main__":
    torch.set_num_threads(1)
    with multiprocessing.get_context("fork").Pool(len(os.sched_getaffinity(0))) as pool:
        print(json.dumps(pool.map(train, json.load(sys.stdin), chunksize=1)))
