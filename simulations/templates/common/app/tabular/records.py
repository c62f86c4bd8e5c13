"""A model's arrays include the description of its columns, so a stored model needs no other file."""

import json

import numpy as np
from flwr.app import Array, ArrayRecord


def pack(weights, columns):
    description = np.frombuffer(json.dumps(columns).encode(), np.uint8)
    return ArrayRecord({name: Array(values) for name, values in {**weights, "columns": description}.items()})


def unpack(arrays):
    """Return the weights and the columns. arrays: an ArrayRecord, or numpy arrays by name."""
    weights = {name: array.numpy() if isinstance(array, Array) else array for name, array in arrays.items()}
    return weights, json.loads(weights.pop("columns").tobytes())
