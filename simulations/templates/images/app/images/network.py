"""The pretrained network of timm. It turns an image into features, or is trained as a whole."""

from collections.abc import Callable, Mapping, Sequence
from functools import cache
from pathlib import Path
from typing import Any

import numpy as np
import timm
import torch
from PIL import Image

from federation import pretrained
from federation.apps.errors import NoResult
from federation.tables.cells import Floats

from . import determinism
from .options import Options

DEVICE = torch.device("cuda" if torch.cuda.is_available() else "cpu")
LARGEST_GRADIENT_NORM = 1.0

Loader = Callable[[], Image.Image]
"""Reads one image. An edge may have more images than fit into its memory."""


@cache
def load(base_model: str, class_count: int = 0) -> Any:
    """Return the network with a new last layer, or without one for 0 classes."""
    folder = Path(__file__).parents[1] / base_model  # a model server has another working directory
    source = f"local-dir:{folder}" if folder.is_dir() else f"hf-hub:{base_model}"
    try:
        network = timm.create_model(source, pretrained=True, num_classes=0)
    except (OSError, KeyError) as error:
        raise NoResult(
            f"{base_model} cannot be loaded as a model of timm; list one under models in pyproject.toml, or "
            "its folder under files"
        ) from error
    if class_count:
        network.reset_classifier(class_count)
        for layer in _find_last_layers(network).values():
            for parameter in layer.parameters():
                torch.nn.init.zeros_(parameter)  # a random layer would disturb the pretrained ones at first
    # The result's configuration tells transformers to prepare images as `_to_batch` does.
    network.pretrained_cfg |= {"crop_pct": 1.0, "crop_mode": "squash", "interpolation": "bicubic"}
    return network.to(DEVICE).eval().requires_grad_(class_count > 0)


def share(base_model: str, class_count: int = 0, arrays: Mapping[str, Any] | None = None) -> Any:
    """Return the network of `load` with the hub's arrays. Simulated edges that take turns share one copy."""
    if hasattr(pretrained, "share"):  # an edge on Hanse 0.13.0 does not have it
        return pretrained.share(f"{base_model} {class_count}", lambda: load(base_model, class_count), arrays)
    network = load(base_model, class_count)
    if arrays is not None:
        pretrained.load_arrays(network, arrays)
    return network


def _find_last_layers(network: Any) -> dict[str, Any]:
    """Return the last layer by its name. A distilled network has two, and averages their outputs."""
    classifier = network.get_classifier()
    layers = classifier if isinstance(classifier, tuple) else (classifier,)
    return {name: module for name, module in network.named_modules() if module in layers}


def list_last_layer(network: Any) -> dict[str, torch.Tensor]:
    """Return the last layer's weight and bias by name; nothing if it is no plain linear layer."""
    tensors: dict[str, torch.Tensor] = {}
    for name, layer in _find_last_layers(network).items():
        if not isinstance(layer, torch.nn.Linear | torch.nn.Conv2d) or layer.bias is None:
            return {}
        tensors |= {f"{name}.weight": layer.weight.detach().cpu(), f"{name}.bias": layer.bias.detach().cpu()}
    return tensors


def count_features(network: Any) -> int:
    return getattr(network, "head_hidden_size", network.num_features)


def _to_batch(network: Any, images: Sequence[Image.Image]) -> torch.Tensor:
    """Prepare images as in the network's pretraining, but without a crop, which could cut off a lesion."""
    expected = network.pretrained_cfg
    channels, height, width = expected["input_size"]
    resized = (image.resize((width, height), Image.Resampling.BICUBIC) for image in images)
    pixels = np.stack([np.atleast_3d(image.convert("L") if channels == 1 else image) for image in resized])
    values = (torch.tensor(pixels) / 255 - torch.tensor(expected["mean"])) / torch.tensor(expected["std"])
    return values.permute(0, 3, 1, 2).to(DEVICE)


@torch.no_grad()
def apply(network: Any, images: Sequence[Image.Image]) -> torch.Tensor:
    """Return images x features; or images x classes if the network has a last layer."""
    return network.eval()(_to_batch(network, images)).cpu()


def probabilities(network: Any, loaders: Sequence[Loader], options: Options) -> Floats:
    """Return images x classes, for a network with a last layer."""
    logits = [torch.empty(0, network.num_classes)]
    for start in range(0, len(loaders), options.batch_size):
        logits.append(apply(network, [read() for read in loaders[start : start + options.batch_size]]))
    return torch.cat(logits).softmax(dim=1).numpy()


@determinism.required()
def train(
    network: Any, loaders: Sequence[Loader], targets: torch.Tensor, options: Options, server_round: int
) -> None:
    """Train all layers in place."""
    torch.manual_seed(server_round)  # for the order and for dropout, so that a resume is exact
    optimizer = torch.optim.AdamW(network.parameters(), options.learning_rate)
    network.train()
    batch_count = max(len(targets) // options.batch_size, 1)  # BatchNorm cannot use a last batch of one image
    for _ in range(options.epochs):
        for batch in torch.randperm(len(targets)).tensor_split(batch_count):
            images = _to_batch(network, [loaders[place]() for place in batch.tolist()])
            determinism.attempt(_compute_gradients, network, images, targets[batch].to(DEVICE))
            torch.nn.utils.clip_grad_norm_(network.parameters(), LARGEST_GRADIENT_NORM)
            optimizer.step()


def _compute_gradients(network: Any, images: torch.Tensor, targets: torch.Tensor) -> None:
    network.zero_grad()
    torch.nn.functional.cross_entropy(network(images), targets).backward()
