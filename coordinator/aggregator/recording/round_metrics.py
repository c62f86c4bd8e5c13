"""Reads the metrics in replies, and averages them over a round. Pure.

The status and the learning curve show these averages for apps that do not aggregate metrics themselves. The
strategy's own aggregates take precedence.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping, Sequence

from flwr.app import Message, MetricRecord

from coordinator.models import divergence
from federation.models import app_metrics

WEIGHT = "num-examples"
"""Flower's default for `weighted_by_key`."""

_OLDER_METRICS = frozenset({"fitres.metrics", "evaluateres.metrics"})
"""Config records of the older API that contain metrics."""


def values_of(reply: Message) -> dict[str, object]:
    """Return a copy of the metrics and the example count in a reply of either API."""
    values: dict[str, object] = {}
    for name, record in reply.content.items():
        if isinstance(record, MetricRecord) or name in _OLDER_METRICS:
            values.update(record.items())
    return values


def split(values: Mapping[str, object], required: str = "") -> tuple[int | None, app_metrics.Recorded]:
    """Return the example count and the metrics in a reply's values. required: see `app_metrics.record`."""
    metrics = dict(values)
    counts = [metrics.pop(name, None) for name in (WEIGHT, "num_examples")]
    numbers = (int(count) for count in counts if isinstance(count, int | float) and math.isfinite(count))
    return next(numbers, None), app_metrics.record(metrics, required)


def weigh(values: Mapping[str, object]) -> float:
    """Return a reply's weight in an average: its examples, 1 if it reports none, and 0 if it has no rows."""
    if values.get(app_metrics.ROWS) == 0:  # a gate replaces the count with the declared one
        return 0
    count = values.get(WEIGHT, values.get("num_examples"))
    return max(count, 0) if isinstance(count, int | float) and math.isfinite(count) else 1


def counts(name: str, value: float, *, has_rows: bool) -> bool:
    """Whether a reply's value enters an average.

    A metric such as `auc` is NaN at a site that cannot measure it. But a loss that is NaN on real rows is a
    result, which the other sites must not hide.
    """
    return math.isfinite(value) or (has_rows and divergence.is_loss(name))


def without_weight(record: Mapping[str, object]) -> dict[str, object]:
    """Return the metrics in a record. Strategies of the older API may have keys that are not text."""
    return {str(name): value for name, value in record.items() if name != WEIGHT}


def examples(message: Message) -> int | None:
    """Return the number of examples in a reply; None if it does not contain one."""
    if not message.has_content():
        return None
    for record in _records(message):
        value = record.get(WEIGHT)
        if isinstance(value, int | float) and math.isfinite(value) and value > 0:
            return int(value)
    return None


def _records(message: Message) -> list[MetricRecord]:
    """Return the metric records. Flower's own property for them builds a checked dictionary at each call."""
    return [record for record in message.content.values() if isinstance(record, MetricRecord)]


def average(replies: Iterable[Message]) -> dict[str, float | list[float]]:
    """Average the metrics of valid replies, weighted by their example counts (1 if there is none).

    A reply with 0 examples has measured nothing.

    Order: values are added in the given order. Pass replies in node order, so that the result is
    bit-identical each time.
    A metric that only some replies have as a finite number is averaged over those; see `counts`.
    Lists are averaged item by item, as Flower does. Lists of different lengths have no average.
    """
    scalars: dict[str, list[tuple[float, float]]] = {}
    lists: dict[str, list[tuple[float, Sequence[float]]]] = {}
    for reply in replies:
        if not reply.has_content() or any(record.get(WEIGHT) == 0 for record in _records(reply)):
            continue
        weight = float(examples(reply) or 1)
        has_rows = all(record.get(app_metrics.ROWS) != 0 for record in _records(reply))
        for record in _records(reply):
            for name, value in record.items():
                if isinstance(value, list):
                    # One number beyond the limit is enough to have the list left out by name.
                    lists.setdefault(name, []).append((weight, value[: app_metrics.MAXIMUM_LIST_NUMBERS + 1]))
                elif name == WEIGHT or name.startswith(app_metrics.AUXILIARY):
                    continue
                elif counts(name, value, has_rows=has_rows):
                    scalars.setdefault(name, []).append((weight, value))
    averages: dict[str, float | list[float]] = {
        name: _mean(terms) if all(math.isfinite(value) for _, value in terms) else math.nan
        for name, terms in scalars.items()
    }
    for name, rows in lists.items():
        weights, items = zip(*rows, strict=True)
        if len(set(map(len, items))) == 1:
            columns = zip(*items, strict=True)
            averages.setdefault(name, [_mean(zip(weights, column, strict=True)) for column in columns])
    return averages


def _mean(terms: Iterable[tuple[float, float]]) -> float:
    """Return the mean of the finite values in (weight, value) pairs; NaN if there is none."""
    total = weights = 0.0
    for weight, value in terms:
        if math.isfinite(value):
            total += weight * value
            weights += weight
    return total / weights if weights else math.nan
