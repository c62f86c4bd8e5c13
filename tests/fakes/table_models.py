"""Stores a model of the table template with random weights, for the columns that a training would choose."""

from __future__ import annotations

import dataclasses
import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import numpy as np

from federation.analytics import reading
from federation.analytics.disclosure import limits
from federation.analytics.training import profiling, records, schema_inference, summaries, usage, validation
from federation.analytics.training.schema import Schema
from tests.fakes import stored_models


@dataclasses.dataclass
class TableModel:
    """evaluated: what a client's evaluation computes for each row of the table, in the label's unit."""

    directory: Path
    schema: Schema
    evaluated: np.ndarray


def store(
    app: Any,
    table_file: Path,
    directory: Path,
    change: Callable[[Schema], Schema] | None = None,
    **run_config: object,
) -> TableModel:
    """app: the fixture of `template_app`. change: returns the schema to store."""
    settings = dataclasses.replace(validation.read_settings(run_config, {}), limits=limits.NONE)
    table = reading.read(table_file, settings)
    by_edge = {"north": summaries.JSON.validate_json(profiling.answer(table, settings)["summary"]["json"])}
    profile = profiling.Profile(schema_inference.infer(by_edge, settings), by_edge)
    schema = validation.apply_threshold(profile.inferred.schema, settings)
    schema = change(schema) if change else schema
    features = app.features.matrix(table, schema)
    random = np.random.default_rng(0)
    weights = {
        name: random.normal(size=array.shape)
        for name, array in app.model.new(features.shape[1], len(schema.classes), {}).items()
    }
    arrays = {name: array.numpy() for name, array in records.pack(weights, schema).items()}
    stored_models.store(directory, arrays, app=Path(app.model.__file__).parents[1], training="lab/table")
    card = json.loads((directory / "card.json").read_text())
    card |= {
        "configuration": {"runConfig": run_config},
        "data_use": usage.document(profile, schema, settings),
    }
    (directory / "card.json").write_text(json.dumps(card))
    if schema.target is None:
        return TableModel(directory, schema, app.model.probabilities(weights, features))
    mean, spread = schema.target
    return TableModel(directory, schema, app.model.numbers(weights, features) * spread + mean)
