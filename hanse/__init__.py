"""Hanse for notebooks and scripts. The functions do what the commands of the same name do.

    run = hanse.simulate("study", rounds=20)
    run.rounds().to_pandas()
    best = hanse.sweep("study", {"learning-rate": [0.1, 0.3]}).best()
    hanse.runs(where="auc>0.8", sort="auc")
    hanse.Hub("hub.yaml").apply("study")
    hanse.Edge("zurich.yaml").audit(event="Stopped")

Each function blocks until it is done, also in Jupyter. It raises `Error` with the sentence that the command
prints. KeyboardInterrupt ends all its processes. Only the names in `__all__` are a stable interface.
"""

from __future__ import annotations

import importlib
from typing import TYPE_CHECKING

from hanse.common.installed import name_clashes

__all__ = [
    "Edge",
    "Error",
    "Failed",
    "Hub",
    "Refused",
    "Run",
    "Runs",
    "Table",
    "TrainingFailed",
    "new",
    "run",
    "runs",
    "simulate",
    "sweep",
]

_MODULES = {
    **dict.fromkeys(("Error", "Failed", "Refused"), "common.session.errors"),
    "Edge": "api.edges",
    "Hub": "api.hubs",
    "Table": "api.tables",
    **dict.fromkeys(("Run", "Runs", "TrainingFailed"), "api.results"),
    **dict.fromkeys(("new", "run", "runs", "simulate", "sweep"), "api.local"),
}
"""The module of each name. It is imported at the first use, because that takes a second."""

if TYPE_CHECKING:
    from hanse.api.edges import Edge
    from hanse.api.hubs import Hub
    from hanse.api.local import new, run, runs, simulate, sweep
    from hanse.api.results import Run, Runs, TrainingFailed
    from hanse.api.tables import Table
    from hanse.common.session.errors import Error, Failed, Refused
else:

    def __getattr__(name: str) -> object:
        if name not in {*_MODULES, "__version__"}:
            raise AttributeError(f"module 'hanse' has no attribute {name!r}")
        if clash := name_clashes.describe():
            raise ImportError(clash)
        if name == "__version__":
            return importlib.import_module("federation.system.version").version()
        return getattr(importlib.import_module(f"hanse.{_MODULES[name]}"), name)


def __dir__() -> list[str]:
    return __all__
