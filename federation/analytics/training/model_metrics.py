"""Measures a model at one edge, and on the rows of all. Pure.

Beside its metrics, an edge reports the sums from which a report computes intervals. Their names are in
`federation.models.app_metrics`. The rows of a person are not independent, so they are added up first.
Neither are the rows of a series, which are added up by block of time.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final

import numpy as np
import numpy.typing as npt

from federation.analytics.disclosure.limits import MINIMUM_PERSONS
from federation.analytics.reader.cells import Floats, Indices
from federation.analytics.training.schema import Schema
from federation.apps import declared_records
from federation.models import app_metrics

EXAMPLES: Final = "num-examples"

LABEL_MEAN: Final = "hanse.label-mean"
"""The mean of the scaled label on the measured rows. With it, r2 compares with that mean, not the model's."""

MATRIX_CLASSES: Final = 50
"""A confusion matrix of more classes would exceed the limit of metrics."""
_BY_CLASS: Final = ("hanse.class-hits", "hanse.class-rows", "hanse.class-predictions")
"""Lists that take the place of such a matrix: its diagonal, and the sums of its rows and of its columns."""

BINS: Final = 400
_FINEST_LOGIT: Final = 0.05
_BOUNDS: Final = _FINEST_LOGIT * np.sinh(np.linspace(-6.5, 6.5, BINS + 1))
"""Of the bins, in logits from that of the class's share. A weak model has all its scores near 0."""

Metrics = dict[str, Any]
Integers = npt.NDArray[np.integer[Any]]
_LEAST_PROBABILITY: Final = 1e-12
"""A sure and wrong prediction then has a loss of about 28, and not an infinite one."""
_ABOVE_ZERO: Final = 1e-300
"""Keeps a logarithm finite, and the order of all other scores."""
_LEAST_SHARE: Final = 1e-4
"""Of a class. An empty class would have an infinite logit."""


def measure(
    predictions: Floats,
    targets: Any,
    schema: Schema,
    persons: Integers,
    reference: Floats | None = None,
    blocks: Integers | None = None,
) -> Metrics:
    """Return the metrics of one edge's rows.

    predictions: rows x classes of probabilities, or the scaled label of each row.
    persons: the number of each row's person, from 0. reference: the predictions of a model to compare with.
    blocks: the number of each row's block of time, from 0; None unless the rows are held out by time.
    """
    if schema.target is None:
        return of_classes(
            predictions,
            targets,
            schema.classes,
            persons,
            reference,
            blocks=blocks,
            choose=schema.choose_classes,
        )
    rows, spread = max(len(targets), 1), schema.target[1]
    losses, of_mean = (_errors(guess, targets, spread) for guess in (predictions, np.zeros(len(targets))))
    loss, baseline = (float(errors["mse"].sum()) / rows / spread**2 for errors in (losses, of_mean))
    return {
        **_of_errors(loss, baseline, spread),
        "mae": float(losses["mae"].sum()) / rows,
        "baseline-loss": baseline,
        f"{app_metrics.BASELINE}mae": float(of_mean["mae"].sum()) / rows,
        **_sums(losses, None if reference is None else _errors(reference, targets, spread), persons, blocks),
    }


def of_classes(
    probabilities: Floats,
    targets: Integers,
    classes: Sequence[str],
    persons: Integers | None = None,
    reference: Floats | None = None,
    *,
    blocks: Integers | None = None,
    choose: Callable[[Floats], Indices] = lambda probabilities: probabilities.argmax(axis=1),
) -> Metrics:
    """Return accuracy, loss, and the counts confusion/ACTUAL/PREDICTED or `_BY_CLASS`. See `measure`.

    choose: returns each row's predicted class from its probabilities.
    """

    def hits(guesses: Floats) -> dict[str, Floats]:
        return {"accuracy": (choose(guesses) == targets).astype(np.float64)}

    confusion, rows = np.zeros((len(classes), len(classes)), int), max(len(targets), 1)
    np.add.at(confusion, (targets, choose(probabilities)), 1)
    of_targets = probabilities[np.arange(len(targets)), targets].astype(np.float64)
    persons = np.arange(len(targets)) if persons is None else persons
    if len(classes) <= MATRIX_CLASSES:
        counts = dict(zip(_cell_names(classes), confusion.ravel().tolist(), strict=True))
    else:
        declared_records.declare("metrics")  # these counts are lists, which leave only if they are declared
        counts = dict(zip(_BY_CLASS, _to_margins(confusion).tolist(), strict=True))
    return {
        "accuracy": int(confusion.trace()) / rows,
        "loss": float(-np.log(of_targets.clip(_LEAST_PROBABILITY)).sum() / rows),
        **counts,
        **_sums(hits(probabilities), None if reference is None else hits(reference), persons, blocks),
    }


def pooled(
    records: Sequence[Mapping[str, Any]], schema: Schema, fraction: float, positive: int | None = 1
) -> Metrics:
    """Return the metrics of all rows together. An average of the edges' recalls or r2 would be another.

    fraction: of its rows that an edge holds out. positive: the class whose recall is the sensitivity.
    """
    if schema.target is None:
        return pooled_classes(records, schema.classes, fraction, positive)
    rows, spread = [_rows(record, (), fraction) for record in records], schema.target[1]
    squared = [
        {**record, "loss": (record["rmse"] / spread) ** 2} if "rmse" in record else record
        for record in records
    ]
    means = _means(squared, rows, ("loss", "baseline-loss", "mae"))
    baseline = means.get("baseline-loss")
    if baseline is not None and any(LABEL_MEAN in record for record in records):
        baseline = _pool_variance(records, rows, baseline)
    if "loss" in means:
        means |= _of_errors(means["loss"], baseline, spread)
    return {name: value for name, value in means.items() if name != "baseline-loss"}


def _pool_variance(
    records: Sequence[Mapping[str, Any]], rows: Sequence[float], squares: float
) -> float | None:
    """Return the variance of the scaled label from its mean square; None if an owner withholds a part."""
    if not all(record.keys() >= {LABEL_MEAN, "baseline-loss"} for record in records):
        return None
    return float(squares - _means(records, rows, [LABEL_MEAN])[LABEL_MEAN] ** 2)


def pooled_classes(
    records: Sequence[Mapping[str, Any]], classes: Sequence[str], fraction: float, positive: int | None = None
) -> Metrics:
    """See `pooled`."""
    names = _cell_names(classes)
    metrics = _means(records, [_rows(record, names, fraction) for record in records], ("accuracy", "loss"))
    margins = [_read_margins(record, names) for record in records]
    if not records or any(counts is None for counts in margins):
        return metrics
    hits, actual, predicted = np.array(margins).sum(axis=0)
    if not (present := np.flatnonzero(actual)).size:
        return metrics
    recalls = {int(place): float(hits[place] / actual[place]) for place in present}
    if len(classes) <= MATRIX_CLASSES:
        metrics |= {name: sum(round(record[name]) for record in records) for name in names}
    metrics |= {name_recall(classes[place]): recall for place, recall in recalls.items()}
    metrics["accuracy"] = float(hits.sum() / actual.sum())
    metrics["recall"] = float(np.mean(list(recalls.values())))
    metrics["f1"] = float(np.mean(2 * hits[present] / (actual + predicted)[present]))
    if positive is not None and len(classes) == len(present) == 2:
        metrics |= {"sensitivity": recalls[positive], "specificity": recalls[1 - positive]}
    return metrics


def name_recall(class_name: str) -> str:
    """Return the metric that `pooled` has for each class with held-out rows."""
    return f"recall/{_escaped(class_name)}"


def _to_margins(confusion: Integers) -> Integers:
    return np.array([confusion.diagonal(), confusion.sum(axis=1), confusion.sum(axis=0)])


def _read_margins(record: Mapping[str, Any], cell_names: Sequence[str]) -> Integers | None:
    """Return the lists of `_BY_CLASS`; None if the owner withholds a count. Few classes come as cells."""
    size = math.isqrt(len(cell_names))
    if size > MATRIX_CLASSES and all(np.shape(record.get(name, ())) == (size,) for name in _BY_CLASS):
        return np.array([[round(count) for count in record[name]] for name in _BY_CLASS])
    if all(name in record for name in cell_names):
        return _to_margins(np.array([round(record[name]) for name in cell_names]).reshape(size, size))
    return None


def has_counts(records: Sequence[Mapping[str, Any]], classes: Sequence[str]) -> bool:
    """Whether the owners have let all counts of the confusion matrices leave."""
    names = set(_cell_names(classes))
    return bool(records) and all(names <= record.keys() for record in records)


def histograms(probabilities: Floats, targets: Integers, schema: Schema) -> Integers:
    """Return 2 x bins: for each of two classes, how often the model gives the second one which score."""
    return np.bincount(targets * BINS + bin_scores(probabilities, schema), minlength=2 * BINS).reshape(
        2, BINS
    )


def bin_scores(probabilities: Floats, schema: Schema) -> Indices:
    """Return the bin of each row's score in `histograms`."""
    chances = probabilities.astype(np.float64).clip(_ABOVE_ZERO)
    logits = np.log(chances[:, 1]) - np.log(chances[:, 0]) - _usual_logit(schema)
    return np.asarray(np.searchsorted(_BOUNDS[1:-1], logits))


def of_histograms(counts: Integers, schema: Schema, positive: int) -> Metrics:
    """Return `auc`, and the lists from which a report draws its curves. counts: the sum of `histograms`."""
    if not counts.sum(axis=1).all():
        return {}
    scores = 1 / (1 + np.exp(-(_BOUNDS[:-1] + _BOUNDS[1:]) / 2 - _usual_logit(schema)))
    negatives, positives = counts
    if not positive:
        scores, positives, negatives = 1 - scores[::-1], negatives[::-1], positives[::-1]
    below = (np.cumsum(negatives) - negatives / 2) / negatives.sum()
    filled, name = positives + negatives > 0, _escaped(schema.classes[positive])
    return {
        "auc": float(positives @ below / positives.sum()),
        f"{app_metrics.SCORES}{name}": [float(f"{score:.4g}") for score in scores[filled]],
        app_metrics.POSITIVES: positives[filled].tolist(),
        app_metrics.NEGATIVES: negatives[filled].tolist(),
    }


def _usual_logit(schema: Schema) -> float:
    first, second = (max(share, _LEAST_SHARE) for share in schema.shares or (1, 1))
    return math.log(second / first)


def _errors(predictions: Floats, targets: Floats, spread: float) -> dict[str, Floats]:
    errors = (predictions.astype(np.float64) - targets) * spread
    return {"mae": np.abs(errors), "mse": np.square(errors)}


def _of_errors(loss: float, baseline: float | None, spread: float) -> Metrics:
    """Return the metrics of a regression.

    loss, baseline: the mean squared errors of the scaled label, of the model and of the mean.
    """
    metrics = {"loss": loss, "rmse": max(loss, 0) ** 0.5 * spread}  # noise can make a loss negative
    return metrics if baseline is None else metrics | {"r2": 1 - loss / baseline if baseline > 0 else 0.0}


def _sums(
    losses: Mapping[str, Floats],
    others: Mapping[str, Floats] | None,
    persons: Integers,
    blocks: Integers | None,
) -> Metrics:
    """Return the sums from which the hub computes metrics and their intervals.

    losses, others: by metric, its value for each row, of the model and of the reference.
    """
    sizes = np.bincount(persons)
    sums: Metrics = {
        EXAMPLES: len(persons),
        app_metrics.ROWS: len(persons),
        app_metrics.PERSONS: len(sizes),
        app_metrics.PAIRS: int(sizes @ sizes),
    }
    # The powers of a few persons' errors would give each of them away, however many blocks they fill.
    has_enough_persons = len(sizes) >= MINIMUM_PERSONS
    if blocks is not None:
        sums[app_metrics.BLOCKS] = len(np.unique(blocks)) if has_enough_persons else 0
    groups = persons if blocks is None else blocks
    differences = {
        f"{app_metrics.PAIRED}{name}": others[name] - losses[name] for name in others or () if others
    }
    for name, values in {**losses, **differences}.items():
        by_group = np.bincount(groups, values - values.mean()) if has_enough_persons else np.zeros(0)
        sums[f"{app_metrics.SQUARES}{name}"] = float(np.sum(by_group**2))
        sums[f"{app_metrics.CUBES}{name}"] = float(np.sum(by_group**3))
    return sums


def _rows(record: Mapping[str, Any], cell_names: Sequence[str], fraction: float) -> float:
    """A gate that withholds all counts reports the size of the whole dataset as num-examples."""
    if app_metrics.ROWS in record:
        return float(record[app_metrics.ROWS])
    if cell_names and record.keys() >= set(cell_names):
        return math.fsum(record[name] for name in cell_names)
    return float(record.get(EXAMPLES, 1) * fraction)


def _means(records: Sequence[Mapping[str, Any]], rows: Sequence[float], names: Sequence[str]) -> Metrics:
    means = {}
    for name in names:
        terms = [(record[name], count) for record, count in zip(records, rows, strict=True) if name in record]
        if total := math.fsum(count for _, count in terms):
            means[name] = math.fsum(value * count for value, count in terms) / total
    return means


def _cell_names(classes: Sequence[str]) -> list[str]:
    names = list(map(_escaped, classes))
    return [f"confusion/{actual}/{predicted}" for actual in names for predicted in names]


def _escaped(name: str) -> str:
    return name.replace("/", "\N{DIVISION SLASH}")  # "/" separates the parts of a metric's name
