"""Answers requests with the trained model: `hanse serve` creates a Predictor from its arrays."""

import numpy as np

from . import data, model, records


class Predictor:
    def __init__(self, arrays):
        self.weights, self.columns = records.unpack(arrays)
        self.usual, self.choices = self.columns["numbers"], self.columns["texts"]
        self.inputs = dict.fromkeys(self.usual, "FP64") | dict.fromkeys(self.choices, "BYTES")
        self.outputs = {self.columns["label"]: "BYTES", "probability": "FP64"}
        self.optional = set(self.inputs)
        self.example = {name: float(f"{mean:.3g}") for name, (mean, _) in self.usual.items()}
        self.example |= {name: categories[0] for name, categories in self.choices.items()}

    def __call__(self, inputs):
        if len({len(values) for values in inputs.values()}) != 1:
            raise ValueError("all inputs need the same number of rows")
        cells = [
            [value.decode() if isinstance(value, bytes) else value for value in values.tolist()]
            for values in inputs.values()
        ]
        rows = [dict(zip(inputs, row, strict=True)) for row in zip(*cells, strict=True)]
        probabilities = model.probabilities(self.weights, data.features(rows, self.columns))
        return {
            self.columns["label"]: np.array(self.columns["classes"])[probabilities.argmax(axis=1)],
            "probability": probabilities.max(axis=1).astype(np.float64),
        }
