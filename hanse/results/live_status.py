"""The state of a simulation in a file, so that `hanse ui` can show a run of another process.

    RESULTS/status.json  {"training": a FederatedTraining, "clusters": [EdgeCluster, ...]}

The objects are what a Kubernetes API server of the hub would return, with the next steps of a simulation.
The file is replaced as a whole.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from coordinator.models.training_view import Training
from federation.system import durable
from hanse.results import simulation_advice

FILE = "status.json"

INTERVAL_SECONDS = 0.25
"""The shortest time between two writes."""

SHARE_OF_TIME = 0.02
"""Writing takes at most this share of the time, also for a thousand clusters."""


class Writer:
    """Writes the file after changes. Belongs to one event loop."""

    def __init__(self, directory: Path) -> None:
        self._file = directory / FILE
        # The uid in the file leads to the checkpoint of a resumed run, so no write may lack it.
        self._training: Mapping[str, Any] = read(directory).get("training") or {}
        self._clusters: dict[str, Mapping[str, Any]] = {}
        self._pending_write: asyncio.TimerHandle | None = None
        self._not_before = 0.0

    @property
    def training(self) -> Mapping[str, Any]:
        """The FederatedTraining after its last change; empty before the first."""
        return self._training

    def apply(self, change: Mapping[str, Any]) -> None:
        """Take a change of an object: {"type": ADDED, MODIFIED or DELETED, "object": ...}.

        Other changes, such as log lines, are ignored.
        """
        resource = change.get("object", {})
        kind = resource.get("kind")
        if kind == "FederatedTraining":
            self._training = resource
        elif kind == "EdgeCluster" and change["type"] == "DELETED":
            self._clusters.pop(resource["metadata"]["name"], None)
        elif kind == "EdgeCluster":
            self._clusters[resource["metadata"]["name"]] = resource
        else:
            return
        if self._pending_write is None:
            self._pending_write = self._loop().call_at(self._not_before, self._write)

    def close(self) -> None:
        """Write the last state, if it is not written yet."""
        if self._pending_write is not None:
            self._pending_write.cancel()
            self._write()

    def _loop(self) -> asyncio.AbstractEventLoop:
        return asyncio.get_running_loop()

    def _write(self) -> None:
        """Replace the file. A full disk does not end the run, because only the page needs the file."""
        self._pending_write = None
        began = self._loop().time()
        document = {
            "training": simulation_advice.adapt_training(self._training),
            "clusters": [
                simulation_advice.adapt_cluster(self._clusters[name]) for name in sorted(self._clusters)
            ],
        }
        with contextlib.suppress(OSError):
            durable.replace(self._file, json.dumps(document, ensure_ascii=False).encode(), disposable=True)
        now = self._loop().time()
        self._not_before = now + max(INTERVAL_SECONDS, (now - began) / SHARE_OF_TIME)


def read(directory: Path) -> dict[str, Any]:
    """Return the content of the file; empty if the file is missing, as in runs of older releases."""
    try:
        document = json.loads((directory / FILE).read_text(encoding="utf-8"))
    except (OSError, ValueError):
        return {}
    return document if isinstance(document, dict) else {}


def read_training(directory: Path) -> Training:
    """Return the FederatedTraining in the file; an empty one before the run's start."""
    return Training(read(directory).get("training") or {})
