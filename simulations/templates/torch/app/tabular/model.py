"""A neural network with PyTorch.

Features are rows x numbers. Targets are numbers of classes (integers), or the scaled label (floats).
"""

from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np
import numpy.typing as npt
import torch
from torch import nn

from federation.tables.cells import Floats
from federation.tables.disclosure.training import Examples
from federation.tables.records import Weights


def network(feature_count: int, hidden_units: int, output_count: int) -> nn.Module:
    return nn.Sequential(
        nn.Linear(feature_count, hidden_units), nn.ReLU(), nn.Linear(hidden_units, output_count)
    )


def new(feature_count: int, class_count: int, settings: Mapping[str, Any]) -> Weights:
    """Return the model before any training.

    class_count: 0 for a regression.
    """
    torch.manual_seed(0)
    return _weights(network(feature_count, settings["hidden-units"], class_count or 1))


def train(weights: Weights, examples: Examples, settings: Mapping[str, Any], seed: int) -> Weights:
    if not len(examples.targets):
        return weights
    torch.manual_seed(seed)
    module, features, targets = _module(weights), _tensor(examples.features), _tensor(examples.targets)
    optimizer = torch.optim.SGD(module.parameters(), lr=settings["learning-rate"])
    for _ in range(settings["local-steps"]):
        for batch in torch.randperm(len(targets)).split(settings["batch-size"]):
            optimizer.zero_grad()
            outputs = module(features[batch])
            if targets.is_floating_point():
                (nn.functional.mse_loss(outputs[:, 0], targets[batch]) / 2).backward()
                nn.utils.clip_grad_norm_(module.parameters(), 1.0)  # an outlier would make the model diverge
            else:
                nn.functional.cross_entropy(outputs, targets[batch]).backward()
            optimizer.step()
    return _weights(module)


@torch.no_grad()
def probabilities(weights: Weights, features: Floats) -> Floats:
    """Return rows x classes."""
    return _module(weights).eval()(_tensor(features)).softmax(dim=1).numpy()


@torch.no_grad()
def numbers(weights: Weights, features: Floats) -> Floats:
    """Return the scaled label of each row."""
    return _module(weights).eval()(_tensor(features))[:, 0].numpy()


def combine(weights: Weights, updates: Sequence[Weights], shares: Sequence[float]) -> Weights:
    """Return the average of the models of the edges. shares: their parts of all rows."""
    return {
        name: np.average([update[name] for update in updates], 0, shares).astype(values.dtype)
        for name, values in weights.items()
    }


def _tensor(values: npt.NDArray[Any]) -> torch.Tensor:
    return torch.from_numpy(values).float() if values.dtype.kind == "f" else torch.from_numpy(values)


def _module(weights: Weights) -> nn.Module:
    first, *_, last = weights.values()
    module = network(first.shape[1], first.shape[0], len(last))
    module.load_state_dict({name: torch.tensor(values) for name, values in weights.items()})
    return module


def _weights(module: nn.Module) -> Weights:
    return {name: tensor.numpy() for name, tensor in module.state_dict().items()}
