"""Answers requests with the trained model: `hanse serve` calls `load` with its arrays."""

from collections.abc import Mapping
from typing import Any

from federation.tables import serving

from . import features, model, options


def load(arrays: Mapping[str, Any]) -> serving.Predictor:
    weights, schema = options.unpack(arrays)
    predict = model.probabilities if schema.classes else model.numbers
    return serving.Predictor(schema, lambda table: predict(weights, features.matrix(table, schema)))
