"""Trains a last layer on the features of the pretrained network: a logistic regression on all edges' images.

The hub only averages. Each edge adds two things to what it sends:

- The mean and the mean square of each feature. Their averages standardize the features.
- How far its layer has been from the average in all earlier rounds. With this correction, the average
  converges to the layer of the pooled images, also if the edges have different classes. That is consensus
  ADMM (Boyd and others 2011, Distributed Optimization and Statistical Learning, section 7.1).

Other programs do not know about the standardization. So the arrays also have the same function as a plain
last layer, under the network's names for it. The hub computes it, and the edges return it unchanged.
"""

from collections.abc import Mapping
from typing import Any

import numpy as np
import torch
from flwr.app import Array, ArrayRecord, RecordDict

from federation.tables.cells import Floats

PULL = 0.02
"""How strongly an edge's layer is held near the average. It changes the speed, and not the optimum."""
STEPS = 30  # of L-BFGS in each round
LEAST_VARIANCE = 1e-3
"""Of the features' mean variance. A feature that is almost always 0 would otherwise become huge."""

Head = dict[str, torch.Tensor]
"""layer: classes x (features + 1), with the bias last. mean, square: of each feature."""

_NAMES = ("layer", "mean", "square")


def new(feature_count: int, class_count: int, plain_layer: Mapping[str, torch.Tensor]) -> ArrayRecord:
    shapes = ((class_count, feature_count + 1), feature_count, feature_count)
    head = {name: torch.zeros(shape) for name, shape in zip(_NAMES, shapes, strict=True)}
    return _to_arrays({**head, **plain_layer})


def select_plain_layer(arrays: ArrayRecord) -> dict[str, Array]:
    return {name: array for name, array in arrays.items() if name.endswith((".weight", ".bias"))}


def update_plain_layer(arrays: ArrayRecord) -> None:
    """Make the plain layer answer as the standardization and the trained layer do together."""
    head = unpack(arrays)
    weight = head["layer"][:, :-1] / _compute_deviation(head)
    bias = head["layer"][:, -1] - weight @ head["mean"]
    for name, array in select_plain_layer(arrays).items():
        values = bias if name.endswith(".bias") else weight
        arrays[name] = Array(values.reshape(array.shape).numpy())


def unpack(arrays: Mapping[str, Any]) -> Head:
    """arrays: an ArrayRecord, or numpy arrays by name."""
    values = {
        name: arrays[name].numpy() if isinstance(arrays[name], Array) else arrays[name] for name in _NAMES
    }
    return {name: torch.tensor(value, dtype=torch.float32) for name, value in values.items()}


def _to_arrays(head: Head) -> ArrayRecord:
    return ArrayRecord({name: Array(tensor.numpy()) for name, tensor in head.items()})


def train(
    head: Head, features: torch.Tensor, targets: torch.Tensor, penalty: float, state: RecordDict
) -> ArrayRecord:
    """Return what this edge sends. state: the Context's, which survives a restart."""
    moments = {"mean": features.mean(dim=0), "square": features.square().mean(dim=0)}
    is_first_round = not head["square"].any()
    inputs = _standardize(features, moments if is_first_round else head)
    average, correction = head["layer"], torch.zeros_like(head["layer"])
    if not is_first_round and "sent" in state:
        correction = torch.tensor(state.array_records["sent"]["layer"].numpy()) - average

    layer = average.clone().requires_grad_()
    optimizer = torch.optim.LBFGS([layer], max_iter=STEPS, line_search_fn="strong_wolfe")

    def compute_loss() -> torch.Tensor:
        optimizer.zero_grad()
        loss = torch.nn.functional.cross_entropy(inputs @ layer.T, targets)
        loss = loss + penalty / 2 * layer[:, :-1].square().sum()
        loss = loss + PULL / 2 * (layer - average + correction).square().sum()
        loss.backward()
        return loss

    optimizer.step(compute_loss)
    sent = {"layer": layer.detach() + correction}
    state["sent"] = _to_arrays(sent)
    return _to_arrays(sent | moments)


def probabilities(head: Head, features: torch.Tensor) -> Floats:
    """Return images x classes."""
    return (_standardize(features, head) @ head["layer"].T).softmax(dim=1).numpy()


def _standardize(features: torch.Tensor, moments: Head) -> torch.Tensor:
    """Return images x (features + 1). The last column is 1, for the bias."""
    standardized = (features - moments["mean"]) / _compute_deviation(moments)
    return torch.nn.functional.pad(standardized, (0, 1), value=1)


def _compute_deviation(moments: Head) -> torch.Tensor:
    variance = (moments["square"] - moments["mean"].square()).clamp(min=0)
    return (variance + LEAST_VARIANCE * variance.mean() + np.finfo(np.float32).tiny).sqrt()
