"""Reads the run config, including the optional settings in KEYS."""

from collections.abc import Mapping
from typing import Any

from federation.tables import validation
from federation.tables.settings import Settings

KEYS = ("time", "threshold", "folds", "fold")


def are_on(config: Mapping[str, Any]) -> bool:
    return any(config.get(key) for key in KEYS)


def read(config: Mapping[str, Any], node_config: Mapping[str, object] | None = None) -> Settings:
    reader = validation.read_settings if are_on(config) else Settings.of
    return reader(config, node_config)
