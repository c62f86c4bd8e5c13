"""Answers requests with the trained model: `hanse serve` creates a Predictor from its arrays."""

import base64
import io
from collections.abc import Mapping
from typing import Any

import numpy as np
import torch

from . import head, network


class Predictor:
    def __init__(self, arrays: Mapping[str, Any]) -> None:
        self.layer, self.classes = head.unpack(arrays)
        self.description = f"the class of an image in Base64: {', '.join(self.classes)}"
        self.inputs = {"image": "BYTES"}
        self.outputs = {"class": "BYTES", "probability": "FP64"}

    def __call__(self, inputs: Mapping[str, Any]) -> dict[str, Any]:
        rows = [head.probabilities(self.layer, network.features([_pixels(text)])) for text in inputs["image"]]
        probabilities = np.reshape(rows, (-1, len(self.classes)))
        return {
            "class": np.array(self.classes)[probabilities.argmax(axis=1)],
            "probability": probabilities.max(axis=1).astype(np.float64),
        }


def _pixels(text: bytes | str) -> torch.Tensor:
    try:
        return network.pixels(io.BytesIO(base64.b64decode(text)))
    except network.UNREADABLE:
        raise ValueError("image needs a PNG or JPEG file in Base64, as `base64 -w0 FILE` prints it") from None
