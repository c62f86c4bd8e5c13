"""The last layer, which the edges train. Its arrays include the classes, so a stored model needs no more."""

import json
from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np
import torch
from flwr.app import Array, ArrayRecord

from federation.tables.cells import Floats

from .network import FEATURES


def new(class_count: int) -> torch.nn.Linear:
    layer = torch.nn.Linear(FEATURES, class_count)
    torch.nn.init.zeros_(layer.weight)
    torch.nn.init.zeros_(layer.bias)
    return layer


def train(
    layer: torch.nn.Linear,
    features: torch.Tensor,
    targets: torch.Tensor,
    settings: Mapping[str, Any],
    seed: int,
) -> None:
    generator = torch.Generator().manual_seed(seed)
    optimizer = torch.optim.SGD(layer.parameters(), lr=settings["learning-rate"])
    for _ in range(settings["local-steps"]):
        for batch in torch.randperm(len(targets), generator=generator).split(settings["batch-size"]):
            optimizer.zero_grad()
            torch.nn.functional.cross_entropy(layer(features[batch]), targets[batch]).backward()
            torch.nn.utils.clip_grad_norm_(layer.parameters(), 1.0)
            optimizer.step()


@torch.no_grad()
def probabilities(layer: torch.nn.Linear, features: torch.Tensor) -> Floats:
    """Return images x classes."""
    return layer(features).softmax(dim=1).numpy()


def pack(layer: torch.nn.Linear, classes: Sequence[str]) -> ArrayRecord:
    arrays = {name: tensor.numpy() for name, tensor in layer.state_dict().items()}
    arrays["classes"] = np.frombuffer(json.dumps(classes).encode(), np.uint8)
    return ArrayRecord({name: Array(values) for name, values in arrays.items()})


def unpack(arrays: Mapping[str, Any]) -> tuple[torch.nn.Linear, list[str]]:
    """Return the layer and the classes. arrays: an ArrayRecord, or numpy arrays by name."""
    weights = {name: array.numpy() if isinstance(array, Array) else array for name, array in arrays.items()}
    classes = json.loads(weights.pop("classes").tobytes())
    layer = new(len(classes))
    layer.load_state_dict({name: torch.tensor(values) for name, values in weights.items()})
    return layer, classes
