"""Builds an owner's dataset at a fixed time."""

from __future__ import annotations

import datetime as dt
from typing import Any

NOW = dt.datetime(2026, 5, 1, tzinfo=dt.UTC)


def dataset(name: str = "heart", volume: dict[str, Any] | None = None, **fields: Any) -> dict[str, Any]:
    metadata = {
        "name": name,
        "namespace": "hanse",
        "generation": 3,
        "creationTimestamp": "2026-01-01T00:00:00Z",
    }
    spec = {"name": "heart-disease", "volume": volume or {"persistentVolumeClaim": {"claimName": "heart"}}}
    return {
        "apiVersion": "hanse.dev/v1alpha1",
        "kind": "EdgeDataset",
        "metadata": {**metadata, **fields.pop("metadata", {})},
        "spec": {**spec, **fields},
    }
