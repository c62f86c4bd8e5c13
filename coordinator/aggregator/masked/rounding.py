"""Tells the user how masks have rounded the values of a training."""

from __future__ import annotations

from coordinator.aggregator.masked import updates
from federation.api import sentences
from federation.masks import ring

_COARSE = 100
"""An array is named if its largest change is less than this many times the possible error."""


class Rounding:
    """Looks at unmasked sums only, so it learns nothing about a single cluster."""

    def __init__(self) -> None:
        self._largest_error = 0.0
        self._coarse_names: dict[str, None] = {}
        self._largest_steps: dict[updates.Slot, int] = {}

    def see(self, slot: updates.Slot, steps: ring.Values) -> None:
        """Take one block of a sum."""
        largest = max(int(steps.max()), -int(steps.min()))
        self._largest_steps[slot] = max(self._largest_steps.get(slot, 0), largest)

    def end_batch(self, members: int, weight: int) -> None:
        """Each member has rounded by half a step at most. weight: of all members together."""
        rounded = {slot: steps for slot, steps in self._largest_steps.items() if not slot.is_whole}
        self._largest_steps = {}
        for slot, steps in rounded.items():
            error = members / 2 * slot.scale.step / (1 if slot.is_summed else weight)
            self._largest_error = max(self._largest_error, error)
            # An array without any change is frozen, unless that is true of all.
            if steps < _COARSE * members / 2 and (steps or not any(rounded.values())):
                self._coarse_names[slot.name[:40]] = None

    def notes(self) -> list[str]:
        if not self._largest_error:
            return []
        notes = [f"Secure aggregation rounded floats by up to {self._largest_error:.1e} in a round."]
        if self._coarse_names:
            names = sentences.listed(list(self._coarse_names), 3)
            notes.append(
                f"That can be more than 1 % of the change of {names}; if small values matter, scale them up."
            )
        return notes
