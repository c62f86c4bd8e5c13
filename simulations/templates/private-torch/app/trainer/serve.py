"""Answers requests with the trained model: `hanse serve` creates a Predictor from its arrays."""

from collections.abc import Iterator, Mapping
from typing import Any

import numpy as np
import torch

from . import gradients, inputs


class Predictor:
    def __init__(self, arrays: Mapping[str, Any]) -> None:
        self.module = gradients.new_module()
        self.weights = gradients.weights_of(self.module, arrays)
        self.label = inputs.COLUMNS["label"]
        self.usual, self.choices = inputs.COLUMNS["numbers"], inputs.COLUMNS["texts"]
        self.inputs = dict.fromkeys(self.usual, "FP64") | dict.fromkeys(self.choices, "BYTES")
        self.outputs = (
            {self.label: "BYTES", "probability": "FP64"} if inputs.CLASSES else {self.label: "FP64"}
        )
        self.optional = set(self.inputs)
        self.example = {name: values[0] for name, values in (self.usual | self.choices).items()}

    @torch.no_grad()
    def __call__(self, columns: Mapping[str, Any]) -> dict[str, Any]:
        features = torch.tensor(list(map(inputs.features, _rows(columns))))
        outputs = torch.func.functional_call(self.module, self.weights, (features,)).double()
        if not inputs.CLASSES:
            middle, spread = inputs.COLUMNS["target"]
            return {self.label: outputs[:, 0].numpy() * spread + middle}
        probabilities, places = outputs.softmax(dim=1).max(dim=1)
        return {self.label: np.array(inputs.CLASSES)[places.numpy()], "probability": probabilities.numpy()}

    def warnings(self, columns: Mapping[str, Any]) -> Iterator[tuple[int, str]]:
        """Yield a row's index and a sentence for each unknown category."""
        for index, row in enumerate(_rows(columns)):
            for name, categories in self.choices.items():
                if (text := inputs.category(row.get(name, ""))) not in (
                    "",
                    *map(inputs.category, categories),
                ):
                    yield index, f"the model does not know the {name} {text[:40]!r}, and takes it for a gap"


def _rows(columns: Mapping[str, Any]) -> list[inputs.Row]:
    if len({len(values) for values in columns.values()}) != 1:
        raise ValueError("all inputs need the same number of rows")
    cells = [[_text(value) for value in values.tolist()] for values in columns.values()]
    return [dict(zip(columns, row, strict=True)) for row in zip(*cells, strict=True)]


def _text(value: object) -> object:
    return value.decode() if isinstance(value, bytes) else value
