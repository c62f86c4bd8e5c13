"""Chooses between classification and regression by the values of a label. Pure."""

from __future__ import annotations

import dataclasses
from collections.abc import Mapping
from typing import Final

import numpy as np
import numpy.typing as npt

from federation.analytics.reader import dates_and_units, notation

CLASSIFICATION: Final = "classification"
REGRESSION: Final = "regression"
MAXIMUM_CLASSES: Final = 50
FEW_CLASSES: Final = 10
"""A label with so few different numbers has classes, such as digits or grades."""
_LEAST_CLASS_ROWS: Final = 3


@dataclasses.dataclass
class Labels:
    """What the values of a label show. It holds only a few more of them than MAXIMUM_CLASSES."""

    _values: set[str] = dataclasses.field(default_factory=set)
    _units: set[str] = dataclasses.field(default_factory=set)
    _rows: int = 0
    _texts: int = 0
    _has_fraction: bool = False
    _has_rare_number: bool = False

    def add(self, rows_by_value: Mapping[str, int]) -> None:
        """Count values that are no gaps. Equal values must be spelled alike."""
        for value, rows in rows_by_value.items():
            self._rows += rows
            if len(self._values) <= MAXIMUM_CLASSES:
                self._values.add(value)
            number = notation.number(value)
            if number is None and (quantity := dates_and_units.quantity(value)):
                number = quantity[0]
                if len(self._units) < 2:
                    self._units.add(dates_and_units.unit_key(quantity[1]))
            if number is None:
                self._texts += rows
            elif not number.is_integer():
                self._has_fraction = True

    def add_numbers(self, numbers: npt.NDArray[np.float64]) -> None:
        self._rows += len(numbers)
        self._has_fraction |= bool((numbers != np.rint(numbers)).any())
        values, rows = np.unique(numbers, return_counts=True)
        self._has_rare_number |= bool((rows < _LEAST_CLASS_ROWS).any())
        self._values.update(f"{number:.15g}" for number in values[: MAXIMUM_CLASSES + 1])

    @property
    def count(self) -> int:
        """The number of different values, if that is at most MAXIMUM_CLASSES."""
        return len(self._values)

    @property
    def task(self) -> str:
        """REGRESSION for numbers that are too many for classes, have fractions, or seldom repeat."""
        count = len(self._values)
        if count > MAXIMUM_CLASSES:
            return REGRESSION if 2 * self._texts < self._rows else CLASSIFICATION
        is_continuous = count > FEW_CLASSES and (
            self._has_fraction or self._has_rare_number or 2 * count > self._rows
        )
        return REGRESSION if is_continuous and not self.why_no_numbers("") else CLASSIFICATION

    def why_no_classes(self, label: str) -> str:
        if len(self._values) <= MAXIMUM_CLASSES:
            return ""
        return f"{label} has more than {MAXIMUM_CLASSES} different values, which is too many for classes"

    def why_no_numbers(self, label: str) -> str:
        if self._texts:
            return f"{label} has text, and a regression needs numbers"
        return f"{label} has numbers in several units" if len(self._units) > 1 else ""
