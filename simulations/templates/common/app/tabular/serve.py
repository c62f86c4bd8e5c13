"""Answers requests with the trained model: `hanse serve` calls `load` with its arrays."""

from collections.abc import Mapping
from typing import Any

from federation.tables import records, serving

from . import features, model, options


def load(arrays: Mapping[str, Any], run_config: Mapping[str, Any] | None = None) -> serving.Predictor:
    if run_config and (run_config.get("time") or run_config.get("threshold")):
        options.import_validation()  # an older Hanse cannot read such a model
    weights, schema = records.unpack(arrays)
    predict = model.probabilities if schema.classes else model.numbers
    return serving.Predictor(schema, lambda table: predict(weights, features.matrix(table, schema)))
