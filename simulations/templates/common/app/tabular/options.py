"""Reads the run config. The settings in KEYS need Hanse 0.11.0, so their module is imported only for them."""

from collections.abc import Mapping
from typing import Any

from federation.apps.errors import NoResult
from federation.tables.settings import Settings

KEYS = ("time", "threshold", "folds", "fold")


def are_on(config: Mapping[str, Any]) -> bool:
    return any(config.get(key) for key in KEYS)


def import_validation() -> Any:
    """Return the module for KEYS. Without it, an older Hanse would ignore them and report other figures."""
    try:
        from federation.tables import validation
    except ImportError:
        raise NoResult(
            "time, threshold and folds need Hanse 0.11.0 or newer, but this cluster has an older version; "
            "ask its owner to upgrade"
        ) from None
    return validation


def read(config: Mapping[str, Any], node_config: Mapping[str, object] | None = None) -> Settings:
    reader = import_validation().read_settings if are_on(config) else Settings.of
    return reader(config, node_config)
