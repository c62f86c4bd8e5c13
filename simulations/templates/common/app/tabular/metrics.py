"""Measures a model at one edge, and on the rows of all."""

import numpy as np
from flwr.app import MetricRecord

from . import confusion, data, model


def measure(weights, features, targets, columns):
    """Return the metrics of one edge's rows."""
    if data.is_regression(columns):
        return _measure_numbers(weights, features, targets, columns)
    probabilities = model.probabilities(weights, features) if len(targets) else None
    return confusion.measure(probabilities, targets, columns["classes"])


def pooled(records, columns):
    """Return the metrics of all rows together. An average of the edges' recalls or r2 would be another."""
    if data.is_regression(columns):
        return _pool_numbers(records, columns)
    return confusion.pooled(records, columns["classes"])


def _measure_numbers(weights, features, targets, columns):
    """Return the errors. `loss` is the mean squared error of the scaled label, and `baseline-loss` that of
    always predicting the mean of all edges' training rows.
    """
    targets, rows = targets.astype(np.float64), max(len(targets), 1)
    errors = model.numbers(weights, features) - targets if len(targets) else targets
    loss, baseline = (float(np.square(values).sum() / rows) for values in (errors, targets))
    mae = float(np.abs(errors).sum() / rows * columns["target"][1])
    counts = {"num-examples": len(targets), "baseline-loss": baseline}
    return MetricRecord(counts | _errors(loss, baseline, mae, columns))


def _pool_numbers(records, columns):
    rows = max(sum(record["num-examples"] for record in records), 1)
    loss, baseline, mae = (
        sum(record[name] * record["num-examples"] for record in records) / rows
        for name in ("loss", "baseline-loss", "mae")
    )
    return MetricRecord(_errors(loss, baseline, mae, columns))


def _errors(loss, baseline, mae, columns):
    rmse = max(loss, 0) ** 0.5 * columns["target"][1]  # an owner's noise can make a loss negative
    return {"loss": loss, "mae": mae, "rmse": rmse, "r2": 1 - loss / baseline if baseline > 0 else 0.0}
