"""Compares Hanse's result with Flower's, within the tolerance of a cell's modes."""

from __future__ import annotations

import math
from collections.abc import Iterator
from typing import Any

import numpy as np

from edge_agent.policy.privacy import accountant, budget
from tests.conformance.table import cells, flower, simulation
from tests.conformance.table.cells import Mode

RELEASE_TOLERANCE = 1e-6
"""A reply gets the type that the hub sent. So an average may be taken with 64 bits in place of 32."""

MASKS_TOLERANCE = 1e-5
"""Masks round each change to a step of about 1e-7, which a strategy such as FedAdam multiplies."""

NOISE_DEVIATIONS = 6.5
"""A value's noise exceeds this many standard deviations once in 10^10 draws."""

_WEIGHT = "num-examples"


def tolerance(cell: cells.Cell, expectation: flower.Expectation) -> float:
    """Return by how much a value may differ. For values above 1, all but the noise is relative."""
    if Mode.PRIVATE in cell.modes:
        rounds = max(cell.rounds, 1)
        cost = (
            accountant.compute_cost(simulation.EPSILON, simulation.DELTA)
            * (1 - budget.METRICS_SHARE)
            / rounds
        )
        of_one_reply = 2 * simulation.clip_norm(expectation) / simulation.PARTS / math.sqrt(cost)
        return NOISE_DEVIATIONS * of_one_reply * math.sqrt(rounds)
    if Mode.MASKS in cell.modes:
        return MASKS_TOLERANCE
    return RELEASE_TOLERANCE if Mode.RELEASE in cell.modes else 0.0


def differing_arrays(cell: cells.Cell, expectation: flower.Expectation, result: dict[str, Any]) -> list[str]:
    """Return a line for each array of result.npz that is not Flower's."""
    expected, actual = expectation.result.get("arrays", {}), result.get("arrays", {})
    allowed, lines = tolerance(cell, expectation), []
    for name in sorted(expected.keys() | actual.keys()):
        if expected.get(name) == actual.get(name):
            continue
        if name not in expected or name not in actual:
            lines.append(
                f"array {name} is {'missing' if name in expected else 'not in the result of Flower'}"
            )
            continue
        flowers, ours = (
            np.frombuffer(data, dtype).reshape(shape) for dtype, shape, data in (expected[name], actual[name])
        )
        relative = 0.0 if Mode.PRIVATE in cell.modes else allowed
        is_alike = allowed and (ours.dtype, ours.shape) == (flowers.dtype, flowers.shape)
        if not is_alike or not np.allclose(ours, flowers, relative, allowed, equal_nan=True):
            lines.append(f"array {name} is {_shown(ours)}, on Flower {_shown(flowers)} (+-{allowed:.2g})")
    return lines


def differing_values(cell: cells.Cell, expectation: flower.Expectation, result: dict[str, Any]) -> list[str]:
    """Return a line for each value of result.json that is not Flower's."""
    expected, actual = (dict(_leaves(side.get("json"))) for side in (expectation.result, result))
    allowed = tolerance(cell, expectation)
    if allowed:  # a gate adds the weight to each reply
        actual = {
            path: value for path, value in actual.items() if path in expected or not path.endswith(_WEIGHT)
        }
    return [
        f"value {path} is {actual.get(path, 'missing')}, on Flower {expected.get(path, 'missing')}"
        for path in sorted(expected.keys() | actual.keys())
        if path not in expected or path not in actual or not _is_close(actual[path], expected[path], allowed)
    ]


def _leaves(node: object, path: str = "") -> Iterator[tuple[str, object]]:
    if isinstance(node, dict | list) and node:
        for key, child in node.items() if isinstance(node, dict) else enumerate(node):
            yield from _leaves(child, f"{path}/{key}")
    else:
        yield path, node


def _is_close(actual: Any, expected: Any, allowed: float) -> bool:
    """Floats are texts here. A gate sends each metric as a float, also an integer."""
    if actual == expected:
        return True
    try:
        return bool(allowed) and math.isclose(
            float(actual), float(expected), rel_tol=allowed, abs_tol=allowed
        )
    except (TypeError, ValueError):
        return False


def _shown(array: np.ndarray[Any, Any]) -> str:
    return f"{array.dtype}{list(array.shape)} {array.ravel()[:4]}"
