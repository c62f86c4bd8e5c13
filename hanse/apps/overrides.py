"""Changes fields of a training as `--set spec.path=value` asks. The value is YAML.

A name without `spec.` is a setting of the app, as in `--sweep`.
"""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from typing import Any

import yaml

from federation.api import errors
from federation.api.schemas import validation
from federation.api.text import durations, yaml_text
from federation.api.training import FederatedTraining

RUN_CONFIG = "spec.app.runConfig."

_OUTSIDE_SPEC = ("metadata.", "status.")
_FREE = frozenset({"runConfig", "matchLabels", "parameters", "limits", "requests", "nodeSelector"})
"""Fields that accept any key, including keys with dots."""
_TEXTS = frozenset({"matchLabels", "limits", "requests", "nodeSelector"})
"""Those of them whose values are text."""


class InvalidSetting(errors.ManifestError):
    """A setting cannot be read."""

    def __init__(self, setting: str, message: str) -> None:
        super().__init__(f"--set {setting}", "", "", "", message)


def apply(training: FederatedTraining, settings: Sequence[str]) -> FederatedTraining:
    """Return the changed training. Raises: ManifestError if a setting or the result is invalid."""
    if not settings:
        return training
    document = training.manifest(defaults=False)
    document.pop("status", None)
    for setting in settings:
        name, equals, text = setting.partition("=")
        name = name.strip()
        if not equals or not name or name.startswith(_OUTSIDE_SPEC):
            raise InvalidSetting(setting, "write it as spec.path=value, e.g. spec.clusters.minimum=2")
        path = name if name.startswith("spec.") else _find_app_setting(training, name, text)
        _assign(document, _keys(path), _read_value(path, text, setting), setting)
    changed = validation.parse(document, "--set")
    assert isinstance(changed, FederatedTraining)
    return changed


def _find_app_setting(training: FederatedTraining, name: str, text: str) -> str:
    """Return the path of a name without `spec.`. Raises: InvalidSetting if the user may mean a field."""
    if name not in training.spec.app.run_config:
        parents = ("spec.", "spec.strategy.") if training.spec.strategy else ("spec.",)
        for field in (f"{parent}{name}={text}" for parent in parents):
            if _is_valid(training, field):
                advice = (
                    f"write {field} for the training's field, or begin an app's setting with {RUN_CONFIG}"
                )
                raise InvalidSetting(f"{name}={text}", advice.removesuffix("."))
    return RUN_CONFIG + name


def _is_valid(training: FederatedTraining, setting: str) -> bool:
    try:
        apply(training, [setting])
    except errors.ManifestError:
        return False
    return True


def _read_value(path: str, text: str, setting: str) -> object:
    try:
        value = yaml_text.value(text)
    except (yaml.YAMLError, ValueError) as error:
        raise InvalidSetting(setting, "the value is not YAML") from error
    if path.endswith("Seconds") and isinstance(value, str):  # such as 10m; a number needs no unit
        with contextlib.suppress(ValueError):
            value = int(durations.parse(value).total_seconds())
    if path.startswith("spec.round.") and path.endswith("Fraction") and isinstance(value, int | float):
        return text.strip()  # a manifest has no floats, so its fractions are strings
    if _keys(path)[-2] in _TEXTS and not isinstance(value, str | None):
        return text.strip()  # 1.10 is no number there
    return value


def _keys(path: str) -> list[str]:
    """Return the fields of a path. The last one may contain dots if its parent accepts any key."""
    keys = path.split(".")
    for place, key in enumerate(keys[:-1]):
        if key in _FREE:
            return [*keys[: place + 1], ".".join(keys[place + 1 :])]
    return keys


def _assign(document: dict[str, Any], keys: list[str], value: object, setting: str) -> None:
    node: Any = document
    for key in keys[:-1]:
        node = node.setdefault(key, {}) if isinstance(node, dict) else None
        if not isinstance(node, dict):
            raise InvalidSetting(setting, f"{key} has no fields")
    node[keys[-1]] = value
