"""The names and settings by which an owner's rule recognizes the comparisons of a training. Pure."""

from __future__ import annotations

import hashlib
from typing import Final

REFERENCE_KEY: Final = "first-model-is-reference"
"""An app with this key in its run config compares its model with that of spec.model.from, row by row. It is
the only setting in which a local-only baseline differs from its training.
"""

DATASET_SETTINGS: Final = {"num-server-rounds": 1, "bins": "{}", "file": ""}
"""The run config of `hanse datasets compare` without options."""

_LONGEST_BASELINE: Final = 52


def name_baseline(training: str, trainer: str) -> str:
    """Return the name of the FederatedTraining in which only one cluster trains."""
    name = f"{training}-alone-{trainer}"
    if len(name) <= _LONGEST_BASELINE:
        return name
    return f"{name[: _LONGEST_BASELINE - 9].rstrip('-.')}-{hashlib.sha256(name.encode()).hexdigest()[:8]}"


def name_dataset_comparison(dataset: str) -> str:
    return f"compare-{dataset}"[:63].rstrip("-")
