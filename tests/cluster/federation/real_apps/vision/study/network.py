"""The network. It has no layer that draws random numbers while it trains."""

import torch
import torchvision


def new() -> torch.nn.Module:
    torch.manual_seed(0)
    return torch.nn.Sequential(
        torchvision.ops.Conv2dNormActivation(3, 4, norm_layer=None),
        torch.nn.Flatten(),
        torch.nn.Linear(4 * 8 * 8, 2),
    )
