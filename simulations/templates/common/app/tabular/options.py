"""Reads the run config and the model, also at an edge that still has Hanse 0.13.0."""

import json
import re
from collections.abc import Mapping
from typing import Any

from flwr.app import Array

from federation.tables import records, validation
from federation.tables import schema as schemas
from federation.tables.disclosure.limits import Withheld
from federation.tables.reading import Table
from federation.tables.settings import Settings

KEYS = ("time", "threshold", "folds", "fold")
IS_OLDER = not hasattr(validation, "read_answers")
CENSORED = re.compile(r"([<>]=?|[≤≥])\s*-?[.,]?\d")


class OlderSchema(schemas.Schema):
    """Lets Hanse 0.13.0 read the keys that came after it, and send them back unchanged."""

    sample: Any = None
    censored: Any = None

    def to_json(self) -> str:
        return json.dumps(json.loads(super().to_json()), indent=None if self.censored else 1)


def without_none(config: Mapping[str, Any]) -> dict[str, Any]:
    """`none` answers a question about the table, and otherwise means the same as no value."""
    answers = [key for key in ("person", "time") if str(config.get(key)).strip().lower() == "none"]
    return {**config, **dict.fromkeys(answers, "")}


def are_on(config: Mapping[str, Any]) -> bool:
    return any(without_none(config).get(key) for key in KEYS)


def read(config: Mapping[str, Any], node_config: Mapping[str, object] | None = None) -> Settings:
    if IS_OLDER:
        return validation.read_settings(without_none(config), node_config)
    return validation.read_answers(config, node_config)


def parse_schema(text: bytes | str) -> schemas.Schema:
    return (OlderSchema if IS_OLDER else schemas.Schema).parse(text)


def unpack(arrays: Mapping[str, Any]) -> tuple[records.Weights, schemas.Schema]:
    """Return a model's weights and its columns."""
    weights = {name: array.numpy() if isinstance(array, Array) else array for name, array in arrays.items()}
    return weights, parse_schema(weights.pop(records.SCHEMA).tobytes())


def refuse_limits(table: Table, schema: schemas.Schema) -> None:
    """Hanse 0.13.0 would take a cell such as >300 for a missing value."""
    names = [name for name in schema.numbers if any(map(CENSORED.match, table[name].text_counts))]
    if names and not table.limits.is_private:
        raise Withheld(
            f"{', '.join(names)} has cells such as >300, which this edge's Hanse 0.13.0 cannot read; say "
            f'what they mean in training.yaml, as in `values: "{names[0]}: >300=300"`, or use gaps'
        )
