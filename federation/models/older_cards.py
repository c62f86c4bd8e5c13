"""Migrates the card of a model that an earlier release has stored. The file stays as it is.

`stored_models.read_card` applies it, so all other code knows only today's format. A key stays absent if
nothing that was stored can supply its value.
"""

from __future__ import annotations

import contextlib
import pathlib
from typing import Any

from federation.models import round_history
from federation.models.cards import Card

_DAMAGE = (AttributeError, LookupError, TypeError, ValueError)


def migrate(card: Card, directory: pathlib.Path) -> Card:
    """Return the card with the keys that later releases have added, as far as they can be derived."""
    additions = Card()
    with contextlib.suppress(*_DAMAGE):  # whoever needs the damaged key reports it
        if not card.get("kept_metrics") and (kept_metrics := _find_kept_metrics(card, directory)):
            additions["kept_metrics"] = kept_metrics
        noisy = [name for name, notices in card.get("gate_notices", {}).items() if "NoiseAdded" in notices]
        if noisy and not card.get("protection"):
            additions["protection"] = {"noise_at": noisy}
    return card | additions


def _find_kept_metrics(card: Card, directory: pathlib.Path) -> dict[str, Any]:
    """Only the history has each cluster's evaluation. Without one, the card has the aggregates."""
    history = directory / round_history.FILE
    with contextlib.suppress(OSError), history.open(encoding="utf-8", errors="replace") as lines:
        for recorded in round_history.read(lines):
            if recorded.round == card["round"]:
                return {
                    name: round_history.measurements_document(phase)
                    for name, phase in recorded.phases.items()
                }
    return {
        entry["phase"]: {"metrics": entry["values"]}
        for entry in card.get("metrics", ())
        if entry["round"] == card["round"]
    }
