"""Converts between the name of a setting, as a sweep or a list shows it, and its path in a training."""

from __future__ import annotations

RUN_CONFIG = "spec.app.runConfig."
PARTITION = "partition."
"""The prefix of the settings of a project's partition."""
PARTITION_SETTINGS = ("partition.alpha", "partition.edges", "partition.seed")


def path_of(name: str) -> str:
    """Return the field of a setting. A name without `spec.` is one of the app's run config."""
    return name if name.startswith("spec.") or name in PARTITION_SETTINGS else RUN_CONFIG + name
