"""The pretrained network, which turns an image into numbers. It is not trained, and does not travel."""

from functools import cache
from pathlib import Path
from typing import BinaryIO

import numpy as np
import torch
from huggingface_hub import hf_hub_download
from PIL import Image, ImageOps
from safetensors.torch import load_file
from torchvision import models, transforms

WEIGHTS = "timm/resnet18.a1_in1k"  # also under `models` in pyproject.toml
FEATURES = 512
UNREADABLE = (OSError, ValueError, SyntaxError, Image.DecompressionBombError)

_prepare = transforms.Compose(
    [
        transforms.Resize((224, 224)),  # a crop could cut off what matters
        transforms.ToTensor(),
        transforms.Normalize((0.485, 0.456, 0.406), (0.229, 0.224, 0.225)),  # as in its pretraining
    ]
)


def pixels(file: Path | BinaryIO) -> torch.Tensor:
    """Return 3 x 224 x 224 numbers for a path or an open file. Raises: one of UNREADABLE."""
    with Image.open(file) as stored:
        image = ImageOps.exif_transpose(stored)
        if image.mode.startswith(("I", "F")):  # convert() would make all values above 255 white
            values = np.asarray(image, np.float64)
            image = Image.fromarray(np.uint8(255 * (values - values.min()) / (np.ptp(values) or 1)))
        white = Image.new("RGBA", image.size, "white")
        return _prepare(Image.alpha_composite(white, image.convert("RGBA")).convert("RGB"))


@torch.no_grad()
def features(images: list[torch.Tensor]) -> torch.Tensor:
    """Return images x FEATURES for a list of `pixels`. Each row has mean 0 and deviation 1."""
    return torch.nn.functional.layer_norm(_network()(torch.stack(images)), (FEATURES,))


@cache
def _network() -> torch.nn.Module:
    network = models.resnet18()
    network.load_state_dict(load_file(hf_hub_download(WEIGHTS, "model.safetensors")))
    network.fc = torch.nn.Identity()
    return network.eval()
