"""What distinguishes the settings of trainings. Without I/O."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

_NOT_SETTINGS: Final = ("app.source.", "suspend.", "stop.")
"""Fields of a spec that do not change what a training does. The app's digest says which app it is."""

_to_json: Final = json.JSONEncoder(ensure_ascii=False).encode


def flatten(spec: Mapping[str, Any], configuration: Mapping[str, Any]) -> dict[str, str]:
    """Return the settings of a training by their path, as text.

    configuration: the record in the model card or the report, which also has the app's own defaults. See
        coordinator/models/run_record.py.
    """
    values = dict(_flat(spec))
    for path, value in _flat(configuration):
        values[f"app.{path}" if path.startswith("runConfig") else path] = value
    return {
        path: value if isinstance(value, str) else _to_json(value)
        for path, value in sorted(values.items())
        if not f"{path}.".startswith(_NOT_SETTINGS)
    }


def differing(of_each: Sequence[Mapping[str, str]], incomplete: Sequence[bool]) -> list[dict[str, Any]]:
    """Return the settings that are not the same everywhere: [{"name", "values": one text for each}].

    incomplete: whether only some settings of a training are known. A missing one is no difference then.
    """
    rows = []
    for name in sorted({name for settings in of_each for name in settings}):
        values = [settings.get(name, "") for settings in of_each]
        counted = {
            value
            for value, settings, partly in zip(values, of_each, incomplete, strict=True)
            if name in settings or not partly
        }
        if len(counted) > 1:
            rows.append({"name": name, "values": values})
    return rows


def _flat(fields: Mapping[str, Any], prefix: str = "") -> Iterator[tuple[str, Any]]:
    for key, value in fields.items():
        if isinstance(value, dict):
            yield from _flat(value, f"{prefix}{key}.")
        elif value is not None and value != []:
            yield f"{prefix}{key}", value
