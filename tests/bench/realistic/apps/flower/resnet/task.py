"""The models and their training, which are the same for every system.

A ResNet with a width of 64 has 45 MB. DistilBERT has a width of 768, and 268 MB.
"""

import json
import os
import time
import zlib
from pathlib import Path

import torch
from torch import nn

BATCH, CLASSES = 32, 10
TOKENS, VOCABULARY = 32, 30_000


def _convolution(inputs: int, outputs: int, size: int, stride: int = 1) -> nn.Module:
    return nn.Sequential(
        nn.Conv2d(inputs, outputs, size, stride, size // 2, bias=False), nn.BatchNorm2d(outputs)
    )


class _Block(nn.Module):
    def __init__(self, inputs: int, outputs: int) -> None:
        super().__init__()
        stride = outputs // inputs
        self.layers = nn.Sequential(
            _convolution(inputs, outputs, 3, stride), nn.ReLU(), _convolution(outputs, outputs, 3)
        )
        self.shortcut = nn.Identity() if stride == 1 else _convolution(inputs, outputs, 1, stride)

    def forward(self, pictures: torch.Tensor) -> torch.Tensor:
        return torch.relu(self.layers(pictures) + self.shortcut(pictures))


class ResNet(nn.Sequential):
    """ResNet-18 for pictures of 32 by 32 pixels. Source: He et al. 2016, Deep Residual Learning, CVPR."""

    def __init__(self, width: int) -> None:
        widths = [width * factor for factor in (1, 1, 1, 2, 2, 4, 4, 8, 8)]
        super().__init__(
            _convolution(3, width, 3),
            nn.ReLU(),
            *map(_Block, widths, widths[1:]),
            nn.AdaptiveAvgPool2d(1),
            nn.Flatten(),
            nn.Linear(widths[-1], CLASSES),
        )


class DistilBert(nn.Module):
    """The whole classifier, with random weights. They cost the same as pretrained ones."""

    def __init__(self, width: int) -> None:
        import transformers  # the ResNet's processes do not wait for it

        super().__init__()
        sizes = transformers.DistilBertConfig(dim=width, hidden_dim=4 * width, num_labels=CLASSES)
        self.network = transformers.DistilBertForSequenceClassification(sizes)

    def forward(self, tokens: torch.Tensor) -> torch.Tensor:
        return self.network(input_ids=tokens).logits


NETWORKS = {"ResNet": ResNet, "DistilBert": DistilBert}


def train(
    weights: dict[str, torch.Tensor],
    *,
    site: str,
    round_number: int,
    network: str,
    width: int,
    steps: int,
    timings: str,
) -> dict[str, torch.Tensor]:
    """Return the weights after some steps of SGD. Add a line to `timings` with the begin and the end."""
    began = time.time()
    model = NETWORKS[network](width)
    model.load_state_dict(weights)
    rank = int(os.environ.get("RANK", "0"))
    forward = nn.parallel.DistributedDataParallel(model) if torch.distributed.is_initialized() else model
    optimizer = torch.optim.SGD(model.parameters(), lr=0.01, momentum=0.9, weight_decay=5e-4)
    patterns = torch.randn(CLASSES, 3, 32, 32, generator=torch.Generator().manual_seed(0))
    generator = torch.Generator().manual_seed(zlib.crc32(f"{site}/{round_number}".encode()) + rank)
    for _ in range(steps):
        labels = torch.randint(CLASSES, (BATCH,), generator=generator)
        if isinstance(model, ResNet):
            inputs = patterns[labels] + 3 * torch.randn(BATCH, 3, 32, 32, generator=generator)
        else:
            inputs = torch.randint(VOCABULARY, (BATCH, TOKENS), generator=generator)
        optimizer.zero_grad()
        nn.functional.cross_entropy(forward(inputs), labels).backward()
        optimizer.step()
    if rank == 0:
        with Path(timings).open("a", encoding="utf-8") as file:
            file.write(json.dumps({"round": round_number, "began": began, "ended": time.time()}) + "\n")
    return model.state_dict()
