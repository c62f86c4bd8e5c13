"""What distinguishes the settings of trainings. Without I/O."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any, Final

_NOT_SETTINGS: Final = ("app.source", "suspend", "stop")
"""Fields of a spec that do not change what a training does. The app's digest says which app it is."""


def flatten(spec: Mapping[str, Any], configuration: Mapping[str, Any]) -> dict[str, str]:
    """Return the settings of a training by their path, as text.

    configuration: the record in the model card or the report, which also has the app's own defaults. See
        federation/apps/run_record.py.
    """
    settings = _flat(spec)
    settings |= {
        path.replace("runConfig", "app.runConfig", 1) if path.startswith("runConfig") else path: value
        for path, value in _flat(configuration).items()
    }
    return {
        path: value
        for path, value in sorted(settings.items())
        if not any(path == excluded or path.startswith(f"{excluded}.") for excluded in _NOT_SETTINGS)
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


def _flat(value: Any, path: str = "") -> dict[str, str]:
    if isinstance(value, Mapping):
        settings: dict[str, str] = {}
        for key, entry in value.items():
            settings |= _flat(entry, f"{path}.{key}" if path else str(key))
        return settings
    if value is None or value == []:
        return {}
    return {path: value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)}
