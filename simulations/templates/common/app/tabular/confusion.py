"""Measures a model of classes. `hanse ui` and `hanse report` show names with slashes by class."""

import numpy as np
from flwr.app import MetricRecord


def measure(probabilities, targets, classes):
    """Return accuracy, loss, and the counts confusion/ACTUAL/PREDICTED. probabilities: rows x classes."""
    confusion, loss = np.zeros((len(classes), len(classes)), int), 0.0
    if len(targets):
        np.add.at(confusion, (targets, probabilities.argmax(axis=1)), 1)
        loss = float(-np.log(probabilities[np.arange(len(targets)), targets].clip(1e-12)).mean())
    return _record(confusion, loss, classes)


def pooled(records, classes):
    """Return the metrics of all rows together. An average of the edges' recalls would be another."""
    names = _names(classes)
    by_edge = np.array(
        [[[record[f"confusion/{row}/{column}"] for column in names] for row in names] for record in records]
    )
    confusion = by_edge.sum(axis=0)
    rows = by_edge.sum(axis=(1, 2))  # not num-examples, which a gate replaces by the data set's size
    loss = float(np.dot([record["loss"] for record in records], rows)) / max(int(confusion.sum()), 1)
    metrics = _record(confusion, loss, classes)
    hits, actual, predicted = confusion.diagonal(), confusion.sum(axis=1), confusion.sum(axis=0)
    present = np.flatnonzero(actual)
    for place in present:
        metrics[f"recall/{names[place]}"] = float(hits[place] / actual[place])
    if len(present):
        metrics["recall"] = float(np.mean(hits[present] / actual[present]))
        metrics["f1"] = float(np.mean(2 * hits[present] / (actual + predicted)[present]))
    return metrics


def _record(confusion, loss, classes):
    names, rows = _names(classes), int(confusion.sum())
    counts = {
        f"confusion/{names[row]}/{names[column]}": int(count)
        for (row, column), count in np.ndenumerate(confusion)
    }
    accuracy = int(confusion.trace()) / max(rows, 1)
    return MetricRecord({"num-examples": rows, "accuracy": accuracy, "loss": loss, **counts})


def _names(classes):
    return [name.replace("/", "\N{DIVISION SLASH}") for name in classes]  # "/" separates the parts of a name
