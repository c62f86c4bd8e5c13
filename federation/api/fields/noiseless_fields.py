"""Finds the fields of `spec.privacy.differentialPrivacy` that suggest noise but add none. Pure.

The commands refuse them in a new training. The operator accepts them, because evaluations and imports copy
stored specs, and explains them in the status.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

_FIELDS = ("noiseMultiplier", "delta")
_SOURCE_OF_NOISE = "Noise comes only from the spec.privacy of an owner's EdgeDataset"


def describe_refusal(privacy: Mapping[str, Any]) -> str:
    """Return why a new training with this spec.privacy is refused; empty if it is not."""
    if not (fields := _list_fields(privacy)):
        return ""
    return (
        f"no noise would be added for {fields}. Remove this from the manifest, but keep the rest of "
        f"differentialPrivacy, even if it is then empty ({{}}). {_SOURCE_OF_NOISE}"
    )


def describe_effect(privacy: Mapping[str, Any]) -> str:
    """Return sentences for the status of a training with such a field; empty without one."""
    fields = _list_fields(privacy)
    return f"No noise is added for {fields}. {_SOURCE_OF_NOISE}." if fields else ""


def _list_fields(privacy: Mapping[str, Any]) -> str:
    promise = privacy.get("differentialPrivacy") or {}
    names = [name for name in _FIELDS if promise.get(name) is not None]
    return f"spec.privacy.differentialPrivacy.{' and .'.join(names)}" if names else ""
