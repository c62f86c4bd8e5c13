"""A model's arrays include its schema, so a stored model needs no other file."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import numpy as np
import numpy.typing as npt
from flwr.app import Array, ArrayRecord

from federation.analytics.training.schema import Schema

SCHEMA: Final = "columns"
"""The name of the array with the schema's JSON."""

Weights = dict[str, npt.NDArray[Any]]


def of(arrays: Mapping[str, Any]) -> ArrayRecord:
    return ArrayRecord({name: Array(np.asarray(values)) for name, values in arrays.items()})


def pack(weights: Weights, schema: Schema) -> ArrayRecord:
    return of({**weights, SCHEMA: np.frombuffer(schema.to_json().encode(), np.uint8)})


def unpack(arrays: Mapping[str, Any]) -> tuple[Weights, Schema]:
    """Return a model's weights and its schema.

    arrays: an ArrayRecord, or numpy arrays by name.
    """
    weights = {name: array.numpy() if isinstance(array, Array) else array for name, array in arrays.items()}
    return weights, Schema.parse(weights.pop(SCHEMA).tobytes())
