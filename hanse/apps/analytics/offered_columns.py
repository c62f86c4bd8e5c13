"""Carries a model's columns to an owner, and compares the owner's table with them. Nothing leaves.

`hanse handout` writes an annotation, and `hanse datasets offer --from` reads it. The owner then hears days
before the training what the edge would refuse. On a private dataset, this is the only such check.
"""

from __future__ import annotations

import dataclasses
import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any, Final

import pydantic

from federation.analytics import reading
from federation.analytics import settings as table_settings
from federation.analytics.training import model_check, validation
from federation.analytics.training.schema import READS_LIMITS, Schema
from federation.api import dataset, meta
from federation.apps import owner_settings

ANNOTATION: Final = f"{meta.GROUP}/model-columns"

_KEYS: Final = (
    "person",
    "time",
    "ignore",
    "categories",
    "numbers",
    "classes",
    "gaps",
    "values",
    table_settings.OPTIONAL,
)
_MOST_CHARACTERS: Final = 100_000
"""Kubernetes allows 256 KiB for all annotations, and `kubectl apply` stores a copy among them."""


class _Model(pydantic.BaseModel):
    """settings: those of the run config that say how the table is read; none for the private trainer."""

    columns: dict[str, Any]
    settings: dict[str, str]


def annotate(columns_file: Path, run_config: Mapping[str, Any]) -> dict[str, str]:
    """Return the annotations of an owner's EdgeDataset; none without the file, or if it is too large."""
    if not columns_file.exists():
        return {}
    settings = {key: str(run_config[key]) for key in _KEYS if key in run_config}
    text = _Model(columns=json.loads(columns_file.read_bytes()), settings=settings).model_dump_json()
    return {ANNOTATION: text} if len(text) <= _MOST_CHARACTERS else {}


def compare(annotations: Mapping[str, str], spec: dataset.EdgeDatasetSpec, directory: Path) -> list[str]:
    """Return a warning if the directory's tables do not fit the model of the annotations."""
    if ANNOTATION not in annotations:
        return []
    try:
        model = _Model.model_validate_json(annotations[ANNOTATION])
        schema = Schema.parse(json.dumps(model.columns))
        settings = _read_settings(model, spec, schema)
    except ValueError:
        return ["your table was not compared with the model, because the file's description of it is damaged"]
    path = str(spec.node_config.get("data", dataset.MOUNT_PATH_TEXT)).replace(
        dataset.MOUNT_PATH_TEXT, str(directory)
    )
    schema.censored = READS_LIMITS if model.settings else None
    try:
        if not Path(path).resolve().is_relative_to(directory):  # the file's author has written that path
            return ["your table was not compared with the model, because `data` is outside the directory"]
        table = reading.read(Path(path).resolve(), settings)
        table.require(schema.inputs)
        findings = model_check.examine(table, schema, settings, asks=True)
    except (ValueError, OSError) as error:
        return [f"the training cannot read your table: {error}"]
    if not (problems := findings.describe()):
        return []
    if not model.settings:
        problems = "; ".join(findings.list_causes())
    if spec.privacy is not None:
        return [
            f"a private dataset cannot refuse a training, so settle this with the file's author: {problems}"
        ]
    return [f"this edge will refuse the training, so fix the table or tell the file's author: {problems}"]


def _read_settings(model: _Model, spec: dataset.EdgeDatasetSpec, schema: Schema) -> table_settings.Settings:
    """The limits are those of an edge that is not private, because only the owner reads the result."""
    node_config: dict[str, object] = {
        owner_settings.COLUMNS: json.dumps(spec.columns.manifest() if spec.columns else {})
    }
    if spec.disclosure and spec.disclosure.minimum_persons:
        node_config[owner_settings.MINIMUM_PERSONS] = spec.disclosure.minimum_persons
    settings = validation.read_settings(model.settings, node_config)
    is_new_project = table_settings.OPTIONAL in model.settings
    return dataclasses.replace(
        settings,
        label=schema.label,
        asks_time=is_new_project and spec.privacy is None,
        has_no_person=settings.has_no_person or bool(spec.privacy and spec.privacy.has_persons),
    )
