"""Logistic, multinomial or ridge regression, with the loss and the penalty of scikit-learn's
`LogisticRegression(C=1 / penalty)` and `Ridge(alpha=penalty)`.

Features are rows x numbers. Targets are numbers of classes (integers), or the scaled label (floats).
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

import numpy as np
import numpy.typing as npt

from federation.apps.errors import NoResult
from federation.tables import newton, usage
from federation.tables.cells import Floats
from federation.tables.disclosure.training import Examples
from federation.tables.records import Weights
from federation.tables.schema import Schema

from .features import Term

BLOCK_VALUES = 2_000_000  # so many are computed at once
NEVER = -50.0  # the intercept of a class without rows, whose optimum is at minus infinity


def new(feature_count: int, class_count: int, settings: Mapping[str, Any]) -> Weights:
    """Return the model before any training.

    class_count: 0 for a regression. Two classes have one row, for the odds of the second.
    """
    rows = class_count if class_count > 2 else 1
    return {"coef": np.zeros((rows, feature_count)), "intercept": np.zeros(rows)}


def probabilities(weights: Weights, features: Floats) -> Floats:
    """Return rows x classes."""
    return np.exp(_log_probabilities(weights, features))


def numbers(weights: Weights, features: Floats) -> Floats:
    """Return the scaled label of each row."""
    return features @ weights["coef"][0] + weights["intercept"][0]


def sums(weights: Weights, features: Floats, targets: npt.NDArray[Any]) -> Weights:
    """Return the loss of these rows, its gradient, and its second derivatives, and the rows of each class.

    A wide model has only the diagonal of the second derivatives.
    """
    outputs, size = len(weights["intercept"]), _flat(weights).size
    is_wide, block_rows = size > newton.MAXIMUM_COEFFICIENTS, BLOCK_VALUES // size + 1
    loss, gradient, curvature = np.zeros(1), np.zeros(size), np.zeros(size if is_wide else (size, size))
    for start in range(0, len(targets), block_rows):
        block = features[start : start + block_rows]
        losses, errors, chances = _errors(weights, block, targets[start : start + block_rows])
        inputs = np.column_stack([block, np.ones(len(block))])
        variances = np.ones_like(errors) if chances is None else chances * (1 - chances)
        loss += losses.sum()
        gradient += (errors.T @ inputs).ravel()
        if is_wide:
            curvature += (variances.T @ np.square(inputs)).ravel()
        elif outputs == 1 or chances is None:
            curvature += inputs.T @ (inputs * variances)
        else:
            weighted = (chances[:, :, None] * inputs[:, None, :]).reshape(len(block), size)
            curvature -= weighted.T @ weighted
            for places in np.arange(size).reshape(outputs, -1):
                curvature[np.ix_(places, places)] += inputs.T @ weighted[:, places]
    counts = np.ones(1) if targets.dtype.kind == "f" else np.bincount(targets, minlength=max(outputs, 2))
    return {"loss": loss, "gradient": gradient, "curvature": curvature, "counts": counts}


class Fit:
    """Finds the optimum at the hub. gets_sums: None until the first replies show it."""

    sums = staticmethod(sums)  # without rows, they give the hub the shapes

    def __init__(self, settings: Mapping[str, Any]) -> None:
        self.penalty, self.steps, self.nodes = settings["penalty"], 0, list[int]()
        self.gets_sums: bool | None = None
        self.search, self.is_absent = newton.Search(np.zeros(0)), np.zeros(0, np.bool_)
        if self.penalty <= 0:
            raise NoResult(f"penalty is {self.penalty}; want more than 0, such as 0.001")

    @property
    def is_converged(self) -> bool:
        return bool(self.gets_sums and self.search.is_converged)

    def step(self, weights: Weights, total: Weights, nodes: list[int]) -> Weights | None:
        """Return the next weights; None without sums. total: the sums of these nodes."""
        self.gets_sums = bool(total)
        if not total:
            return None
        self.steps += not self.search.is_converged
        self.is_absent, outputs = total["counts"] == 0, len(weights["intercept"])
        # Two classes have one intercept, for the second against the first.
        limits = NEVER * (self.is_absent if outputs > 1 else self.is_absent[-1:] * 1.0 - self.is_absent[0])
        is_fixed = limits != 0
        if (is_fixed != (np.abs(weights["intercept"]) > -NEVER - 1e-3)).any() and nodes != self.nodes:
            weights = {"coef": 0 * weights["coef"], "intercept": limits}
            self.search, self.nodes = newton.Search(_flat(weights)), nodes
            return weights
        if nodes != self.nodes:  # losses of different edges cannot be compared
            self.search, self.nodes = newton.Search(_flat(weights)), nodes
        point, width = self.search.point, weights["coef"].shape[1] + 1
        is_intercept = np.arange(1, point.size + 1) % width == 0
        penalties, stiffness = self.penalty * ~is_intercept, is_intercept * np.repeat(is_fixed, width) * 1e9
        # Adding one number to all intercepts changes no probability. As in scikit-learn, their sum is 0.
        centring = 1.0 * is_intercept * (outputs > 1) * (stiffness == 0)
        drift, diagonal = centring @ point, penalties + stiffness
        is_wide = total["curvature"].ndim == 1
        self.search.step(
            total["loss"][0] + (penalties @ point**2 + drift**2) / 2,
            total["gradient"] + penalties * point + centring * drift,
            total["curvature"]
            + (diagonal + centring if is_wide else np.diag(diagonal) + np.outer(centring, centring)),
        )
        matrix = self.search.point.reshape(outputs, width)
        return {"coef": matrix[:, :-1].copy(), "intercept": matrix[:, -1].copy()}

    def describe(
        self,
        use: dict[str, Any],
        weights: Weights,
        terms: Iterable[Term],
        schema: Schema,
        positive: int | None,
    ) -> None:
        """Add the method and the coefficients to what the card says about the model."""
        method = "L-BFGS" if _flat(weights).size > newton.MAXIMUM_COEFFICIENTS else "Newton's method"
        if self.is_converged:
            edges = "1 edge" if len(self.nodes) == 1 else f"{len(self.nodes)} edges"
            use["notes"].append(
                f"{method} has converged in {self.steps} rounds. The model is the optimum for the training "
                f"rows of {edges} together."
            )
        elif self.gets_sums:
            use["warnings"].append(
                f"{method} has not converged in {self.steps} rounds. Raise num-server-rounds or penalty."
            )
        else:
            use["notes"].append(
                "An edge's rule lets no sums leave unchanged, so each edge took gradient steps, and the hub "
                "averaged the models. The result is near the pooled model only if the edges are alike."
            )
        if self.gets_sums and self.is_absent.any():
            absent = ", ".join(np.array(schema.classes)[self.is_absent])
            use["warnings"].append(
                f"No training row has the class {absent}. Add rows, or merge classes with values."
            )
        usage.write_table("coefficients.csv", _coefficients(weights, list(terms), schema, positive))
        outcome = "log odds of the class" if schema.classes else "label"
        note = (
            f"By how much the {outcome} rises with one unit of a column, in the model of the last round. A "
            "missing value counts as the column's mean, plus its own term. The penalty shrinks the "
            "coefficients."
        )
        use["exhibits"].append({"file": "coefficients.csv", "title": "Coefficients", "note": note})


def train(weights: Weights, examples: Examples, settings: Mapping[str, Any], seed: int) -> Weights:
    """Take gradient steps on one edge's rows. This is only for edges that let no sums leave."""
    features, targets = examples.features, examples.targets
    if not len(targets):
        return weights
    direction = np.ones(features.shape[1])
    for _ in range(10):  # the largest curvature bounds a step that cannot overshoot
        direction = features.T @ (features @ direction / (np.linalg.norm(direction) or 1))
    bound = (np.linalg.norm(direction) + len(targets)) * (1 if targets.dtype.kind == "f" else 0.5)
    for _ in range(settings["local-steps"]):
        _, errors, _ = _errors(weights, features, targets)
        slope = errors.T @ features + settings["penalty"] * weights["coef"]
        weights = {
            "coef": weights["coef"] - slope / (bound + settings["penalty"]),
            "intercept": weights["intercept"] - errors.sum(axis=0) / bound,
        }
    return weights


def combine(weights: Weights, updates: Sequence[Weights], shares: Sequence[float]) -> Weights:
    """Return the average of the models of the edges. shares: their parts of all rows."""
    return {name: np.average([update[name] for update in updates], 0, shares) for name in weights}


def _flat(weights: Weights) -> Floats:
    return np.column_stack([weights["coef"], weights["intercept"]]).ravel()


def _log_probabilities(weights: Weights, features: Floats) -> Floats:
    scores = features @ weights["coef"].T + weights["intercept"]
    if scores.shape[1] == 1:
        scores = np.column_stack([np.zeros(len(scores)), scores])
    return scores - np.logaddexp.reduce(scores, axis=1, keepdims=True)


def _errors(
    weights: Weights, features: Floats, targets: npt.NDArray[Any]
) -> tuple[Floats, Floats, Floats | None]:
    """Return each row's loss, its derivatives by the outputs, and their probabilities (None for a number)."""
    if targets.dtype.kind == "f":
        errors = numbers(weights, features) - targets
        return np.square(errors) / 2, errors[:, None], None
    logs, outputs = _log_probabilities(weights, features), len(weights["intercept"])
    is_target, chances = targets[:, None] == np.arange(logs.shape[1]), np.exp(logs)
    return -logs[is_target], (chances - is_target)[:, -outputs:], chances[:, -outputs:]


def _coefficients(
    weights: Weights, terms: Sequence[Term], schema: Schema, positive: int | None
) -> Iterator[list[object]]:
    """Yield the rows of a table with the coefficients for unscaled columns."""
    names, _, means, spreads = zip(*terms, strict=True)
    middle, factor = schema.target or (0, -1 if positive == 0 else 1)
    slopes = weights["coef"] * factor / spreads
    intercepts = weights["intercept"] * factor + middle - slopes @ means
    outputs = [schema.classes[positive]] if positive is not None else schema.classes or [schema.label]
    yield ["term", *outputs]
    yield ["intercept", *intercepts.tolist()]
    yield from ([name, *row] for name, row in zip(names, slopes.T.tolist(), strict=True) if any(row))
