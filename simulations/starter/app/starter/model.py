"""The model and its data. Begin here: no other file knows about house prices."""

import zlib

import numpy as np

from federation import tables

# What the model sees, as column: (typical value, typical spread). Fixed numbers, so no site has to reveal its
# own averages.
COLUMNS = {"area": (100.0, 40.0), "rooms": (3.0, 1.5), "age": (30.0, 18.0)}
# The column with the numbers that it predicts.
TARGET = "price"


def new():
    """Return the model before the first round."""
    return {"weights": np.zeros(len(COLUMNS)), "bias": np.zeros(1)}


def load(path):
    """Return a site's features (rows x columns) and targets.

    The file is CSV, Parquet or Excel. Raises ValueError with file, line and column for a wrong value.
    """
    try:
        table = [row for _, row in tables.numbers(path, [*COLUMNS, TARGET], on_left_out=print)]
    except tables.Unreadable as error:
        raise ValueError(error) from None  # correct the table, or COLUMNS and TARGET above
    numbers, scales = np.array(table), np.array(list(COLUMNS.values()))
    return (numbers[:, :-1] - scales[:, 0]) / scales[:, 1], numbers[:, -1]


def split(features, targets):
    """Return the features and targets to train on, and those of a fifth of the rows to evaluate on.

    A hash of each row decides, so its copies stay on one side, and no row changes sides if the table grows.
    """
    rows = np.column_stack([features, targets])
    is_held_out = np.array([zlib.crc32(row.tobytes()) % 5 == 0 for row in rows])
    if is_held_out.all():  # a site with very few rows still trains
        is_held_out[:] = False
    return (features[~is_held_out], targets[~is_held_out]), (features[is_held_out], targets[is_held_out])


def train(model, features, targets, steps, learning_rate):
    """Return the model after some gradient steps on the squared error."""
    weights, bias = model["weights"], model["bias"]
    for _ in range(steps):
        error = features @ weights + bias - targets
        weights = weights - learning_rate * features.T @ error / len(targets)
        bias = bias - learning_rate * error.mean(keepdims=True)
    return {"weights": weights, "bias": bias}


def mean_error(model, features, targets):
    """Return by how much the model is wrong on average. Without rows, the hub gives this no weight."""
    errors = np.abs(features @ model["weights"] + model["bias"] - targets)
    return float(errors.mean()) if len(errors) else 0.0


def predict(model, columns):
    """Return what the model says of rows, given as columns by name."""
    typical, spread = np.array(list(COLUMNS.values())).T
    features = (np.column_stack([columns[name] for name in COLUMNS]) - typical) / spread
    return features @ model["weights"] + model["bias"]
