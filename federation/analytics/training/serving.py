"""Answers requests with a model of a table. `federation.serving.predictors` describes the attributes.

This module applies a table's settings to requests, instead of the template, so that stored models benefit
too.
"""

from __future__ import annotations

import contextlib
import dataclasses
import datetime as dt
import math
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any, Final

import numpy as np

from federation.analytics import reading
from federation.analytics.reader import cells, notation
from federation.analytics.settings import Settings
from federation.analytics.settings import name as column_name
from federation.analytics.training import served_cells
from federation.analytics.training.schema import DAY_ZERO, Schema, day
from federation.apps.errors import NoResult

FAR_DEVIATIONS: Final = 4
"""Hanse warns of a number at this distance from `usual`, and `warnings` of such a date."""

POSITIVE_SETTING: Final = "positive-probability"
POSITIVE_OUTPUT: Final = "positive_probability"
"""Only the setting adds this output, because a later step of a service may refuse an unknown input."""

_READING_SETTINGS: Final = ("gaps", "values", "ignore", "person", "positive")

_FEATURES_AT_ONCE: Final = 2**21

_EXAMPLE_TIME: Final = "2026-03-10 08:00"
"""For a column of which the model gets only the cycles. Its schema has no date of any edge."""


class Predictor:
    """Turns requests into rows of a table, and predictions into an answer.

    predict: returns the probabilities of the classes for the rows of a table, or their scaled labels.
    """

    def __init__(self, schema: Schema, predict: Callable[[reading.Table], cells.Floats]) -> None:
        self._schema, self._predict = schema, predict
        self.usual, self.choices, self.units = schema.numbers, schema.texts, schema.units
        self.description = schema.description
        if schema.threshold:
            self.description += " ({} from a probability of {:g})".format(*schema.threshold)
        self.inputs = {name: "FP64" if name in schema.numbers else "BYTES" for name in schema.inputs}
        self.outputs = (
            {schema.label: "BYTES", "probability": "FP64"} if schema.classes else {schema.label: "FP64"}
        )
        self.optional = set(self.inputs).difference(schema.seen.without_gaps if schema.seen else ())
        self.example: dict[str, Any] = {name: float(f"{mean:.3g}") for name, (mean, _) in self.usual.items()}
        self.example |= {name: categories[0] for name, categories in schema.texts.items()}
        self.example |= {name: _date(mean) for name, (mean, _) in schema.dates.items()}
        self.example |= dict.fromkeys(schema.cycles, _EXAMPLE_TIME)
        self._positive: int | None = None

    def apply_training_settings(
        self, run_config: Mapping[str, Any], table_columns: Iterable[str]
    ) -> served_cells.CellReader:
        """Return the reader of this model's cells. Hanse's loader calls this, so older apps get it too.

        table_columns: the names of the training's columns, as far as the model's card has them.
        """
        schema, settings = self._schema, Settings()
        with contextlib.suppress(NoResult):  # the app uses these keys for something else
            settings = Settings.of({key: run_config.get(key, "") for key in _READING_SETTINGS}, {})
        settings = dataclasses.replace(settings, time=column_name(str(run_config.get("time", ""))))
        reader = served_cells.CellReader(schema, settings, table_columns)
        self.choices = {
            name: [reader.spell(name, text) for text in texts] for name, texts in schema.texts.items()
        }
        self.example |= {name: texts[0] for name, texts in self.choices.items()}
        if run_config.get(POSITIVE_SETTING) is True and len(schema.classes) == 2:
            self._positive = schema.positive(settings.positive)
            self.outputs[POSITIVE_OUTPUT] = "FP64"
            self.description += f"; {POSITIVE_OUTPUT} is that of {schema.classes[self._positive]}"
        return reader

    def __call__(self, inputs: Mapping[str, Any]) -> dict[str, Any]:
        schema, table = self._schema, self._table(inputs)
        for name in schema.dates:
            if any(math.isnan(day(text)) for text in table[name].text_counts):
                raise ValueError(f"{name} needs a date such as {self.example[name]}")
        for name in schema.cycles:
            if (np.isnan(schema.numbers_in(table, name)) & ~table[name].is_gap).any():
                raise ValueError(f"{name} needs a date such as {self.example[name]}")
        return self.predict_table(table)

    def predict_table(self, table: reading.Table) -> dict[str, Any]:
        schema = self._schema
        predictions = np.concatenate([self._predict(part) for part in self._divide(table)], dtype=np.float64)
        if schema.target is not None:
            return {schema.label: predictions * schema.target[1] + schema.target[0]}
        chosen = schema.choose_classes(predictions)
        probabilities = predictions[np.arange(len(chosen)), chosen]
        outputs = {schema.label: np.array(schema.classes)[chosen], "probability": probabilities}
        if self._positive is not None:
            outputs[POSITIVE_OUTPUT] = predictions[:, self._positive]
        return outputs

    def _divide(self, table: reading.Table) -> Iterator[reading.Table]:
        """Yield parts whose features fit into memory. A cell of a category can become a hundred of them."""
        features = len(self.inputs) + sum(map(len, self._schema.texts.values()))
        size = max(_FEATURES_AT_ONCE // features, 1)
        if len(table) <= size:
            yield table
            return
        for start in range(0, len(table), size):
            yield table.rows(np.arange(start, min(start + size, len(table))))

    def warnings(self, inputs: Mapping[str, Any]) -> Iterator[tuple[int, str]]:
        doubtable = {name: values for name, values in inputs.items() if name not in self._schema.numbers}
        return self.warn_of_table(self._table(doubtable)) if doubtable else iter(())

    def warn_of_table(self, table: reading.Table) -> Iterator[tuple[int, str]]:
        """Yield a row's index and a sentence for each unknown category, and each date far from the data."""
        doubts = list[tuple[int, str]]()
        for name, categories in self._schema.texts.items():
            texts, places = table[name].categories()
            for row in np.flatnonzero((table[name].indices_in(categories) < 0) & (places > 0)).tolist():
                text = texts[places[row]][:40]
                doubts.append((row, f"the model does not know the {name} {text!r}, and takes it for a gap"))
        for name, (mean, spread) in self._schema.dates.items():
            days = self._schema.numbers_in(table, name)
            for row in np.flatnonzero(np.abs(days - mean) > FAR_DEVIATIONS * spread).tolist():
                text = table[name].texts[table[name].codes[row]]
                doubts.append((row, f"{name} {text} is far from the model's data, around {_date(mean)}"))
        for name in (*self._schema.dates, *self._schema.cycles):
            for row in np.flatnonzero(~np.isnan(table[name].numbers)).tolist():
                doubts.append((row, f"{name} is a number and not a date, so the model takes it for a gap"))
        return iter(sorted(doubts, key=lambda doubt: doubt[0]))

    def _table(self, inputs: Mapping[str, Any]) -> reading.Table:
        if len({len(values) for values in inputs.values()}) != 1:
            raise ValueError("all inputs need the same number of rows")
        return reading.Table(columns={name: _to_column(values) for name, values in inputs.items()})


def _to_column(values: Any) -> cells.Column:
    if values.dtype.kind in "biuf":
        return cells.Column.of_numbers(values)
    return cells.Column.of_converted(values.tolist(), _value)


def _value(cell: Any) -> cells.Value:
    """A category such as 3 may come as the text 3.0."""
    value = cell.decode() if isinstance(cell, bytes) else cell
    number = notation.number(value) if isinstance(value, str) and not notation.is_long_code(value) else None
    return value if number is None else number


def _date(days: float) -> str:
    return (DAY_ZERO + dt.timedelta(days=days)).date().isoformat()
