"""Warns of a training that asks for GPUs although its app has no way to use one."""

from __future__ import annotations

import re
import sys
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from federation.api.fields import gpus
from federation.apps import bundle, config
from hanse.apps.importer import sources

_NEVER_CHOOSE_A_DEVICE = frozenset(
    {"arro3", "flwr", "numpy", "pandas", "scipy", "sklearn", "torch", "torchvision"}
)
"""Any other library might move a model without being told to, as Keras and Lightning do."""
_NAMES_A_DEVICE = re.compile(rb"cuda|device|gpu|xpu|accelerator|dataparallel", re.IGNORECASE)


def describe(app: Path, spec: Mapping[str, Any]) -> list[str]:
    """Return a sentence if the GPUs are certain to stay idle. Raises: AppError, OSError."""
    client = spec.get("client") or {}
    resources = [settings.get("resources") or {} for settings in (client, *(client.get("overrides") or ()))]
    if not any(gpus.count(entry.get("requests") or {}, entry.get("limits") or {}) for entry in resources):
        return []
    files = [path for name, path in bundle.files(app).items() if name.endswith((".py", ".toml", ".yaml"))]
    if any(_NAMES_A_DEVICE.search(file.read_bytes()) for file in files):
        return []
    project = sources.read(app)
    packages = {package for source in project for package in source.imported_packages}
    packages -= {*sys.stdlib_module_names, *config.HANSE_PACKAGES, *sources.list_modules(app)}
    if not project or packages - _NEVER_CHOOSE_A_DEVICE:
        return []
    return [
        "the clients ask for a GPU, but the app never moves its model to one, so it trains on CPUs while the "
        "GPU stays idle; remove the GPU from spec.client, or move the model in the app's code"
    ]
