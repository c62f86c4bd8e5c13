"""Saves an object's state, and restores it as another process would."""

from __future__ import annotations

from typing import Any

from flwr.app import Array

from federation.flower import object_state


def again(serialized: object_state.Written, fresh: object_state.Origins) -> dict[str, Any]:
    """Read what was written into fresh objects."""
    blobs = [bytes(blob.data) for blob in serialized.blobs]  # type: ignore[arg-type]

    def make(number: int, dtype: str, shape: tuple[int, ...], stype: str) -> Array:
        return Array(dtype, shape, stype, blobs[number])

    return object_state.read(serialized.state, fresh, make)
