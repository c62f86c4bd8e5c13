"""Finds the minimum of a convex loss that is a sum over edges, one step in each round. Pure.

Each edge evaluates its loss, gradient and curvature at `Search.point`. Their sums are those of the pooled
rows, so each step is the one that the pooled rows give. With the whole matrix of second derivatives this is
Newton's method, which needs about six rounds. With its diagonal alone it is L-BFGS, which needs a hundred or
more (Nocedal and Wright 2006, Numerical Optimization, algorithms 7.4 and 7.5).

The linear template uses Newton's method up to 2,000 coefficients, and L-BFGS above that.
"""

from __future__ import annotations

import dataclasses
from typing import Final

import numpy as np

from federation.analytics.reader.cells import Floats

MAXIMUM_COEFFICIENTS: Final = 2000
"""For Newton's method. The matrix then has 32 MB."""

_LAST_NEWTON_STEP: Final = 1e-5
"""Each step doubles the correct digits, so the error after this one is about 1e-10."""
_LAST_GRADIENT_NORM: Final = 1e-7
"""For L-BFGS. With the penalty 1, the distance from the optimum is about as large, or smaller."""
_ROUNDED_DERIVATIVE: Final = 1e-6
"""Masks round each edge's derivatives, by less than this. The gradient's norm may then stop falling."""
_PATIENCE: Final = 5
"""So many steps without a smaller gradient show that its rounding is reached."""
_LAST_STEP: Final = 1e-9
_ROUNDING: Final = 1e-5
"""Masks round each edge's loss, by much less than this."""
_REMEMBERED_STEPS: Final = 30
_RELATIVE_ROUNDING: Final = 1e-12
"""A loss that has grown by a smaller share has not grown: its sum over many rows is no more exact."""
_LEAST_CURVATURE: Final = 1e-9
"""A constant column has none, and a step divides by it."""


@dataclasses.dataclass
class Search:
    """Holds the state of Newton's method between rounds.

    point: where the edges evaluate next, and the result once `is_converged`.
    """

    point: Floats
    is_converged: bool = False
    _start: Floats | None = None
    """The last point that has lowered the loss, with that loss and its gradient."""
    _loss: float = np.inf
    _gradient: Floats | None = None
    _steps: list[tuple[Floats, Floats]] = dataclasses.field(default_factory=list)
    _least_gradient_norm: float = np.inf
    _steps_without_gain: int = 0

    def step(self, loss: float, gradient: Floats, curvature: Floats) -> None:
        """Take the sums at `point`, and move it. curvature: a matrix, or its diagonal."""
        if self._start is not None and not loss <= self._loss + _ROUNDING + _RELATIVE_ROUNDING * abs(
            self._loss
        ):
            self.point, self.is_converged = (self._start + self.point) / 2, False
            return
        if curvature.ndim == 2:
            move = -_solved(curvature, gradient)
            self.is_converged = bool(np.abs(move).max() < _LAST_NEWTON_STEP)
        else:
            move = -self._estimated(gradient, np.maximum(curvature, _LEAST_CURVATURE))
            self._note_gain(float(np.linalg.norm(gradient)))
            self.is_converged = self._is_flat(gradient) or bool(np.abs(move).max() < _LAST_STEP)
        self._start, self._loss, self._gradient = self.point, loss, gradient
        self.point = self.point + move

    def _note_gain(self, gradient_norm: float) -> None:
        if gradient_norm < self._least_gradient_norm:
            self._least_gradient_norm, self._steps_without_gain = gradient_norm, 0
        else:
            self._steps_without_gain += 1

    def _is_flat(self, gradient: Floats) -> bool:
        """The norm decides, because many small derivatives add up to a larger error of one coefficient."""
        is_rounding = self._steps_without_gain >= _PATIENCE and np.abs(gradient).max() < _ROUNDED_DERIVATIVE
        return bool(np.linalg.norm(gradient) < _LAST_GRADIENT_NORM or is_rounding)

    def _estimated(self, gradient: Floats, diagonal: Floats) -> Floats:
        """Return the gradient times the inverse matrix that the last steps suggest."""
        if self._start is not None and self._gradient is not None:
            moved, changed = self.point - self._start, gradient - self._gradient
            if moved @ changed > 0:
                self._steps = [*self._steps[1 - _REMEMBERED_STEPS :], (moved, changed)]
        factors = []
        for moved, changed in reversed(self._steps):
            factors.append(moved @ gradient / (moved @ changed))
            gradient = gradient - factors[-1] * changed
        direction = gradient / diagonal
        for moved, changed in self._steps[-1:]:
            direction *= moved @ changed / (changed @ (changed / diagonal))
        for (moved, changed), factor in zip(self._steps, reversed(factors), strict=True):
            direction += moved * (factor - changed @ direction / (moved @ changed))
        return direction


def _solved(matrix: Floats, vector: Floats) -> Floats:
    try:
        return np.asarray(np.linalg.solve(matrix, vector), np.float64)
    except np.linalg.LinAlgError:
        return np.asarray(np.linalg.lstsq(matrix, vector, rcond=None)[0], np.float64)
