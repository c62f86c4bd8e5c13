"""The template sklearn finds the optimum of the pooled rows."""

from __future__ import annotations

from typing import Any

import numpy as np
import pytest

from federation.analytics.disclosure import training
from federation.analytics.disclosure.persons import Persons
from federation.tables import newton  # the path by which the template reads its constant
from tests.fakes import template_app

app = template_app.app


def edges(class_count: int, columns: int = 4, strength: float = 1.0) -> list:
    """Return three edges that are unlike each other."""
    draw = np.random.default_rng(0)
    truth, examples = draw.normal(0, strength, (columns, class_count or 1)), []
    for shift, rows in ((-1, 40), (0, 300), (1, 90)):
        features = draw.normal(shift, 1, (rows, columns))
        scores = features @ truth + draw.gumbel(size=(rows, class_count or 1))
        examples.append((features, scores.argmax(axis=1) if class_count else scores[:, 0]))
    return examples


def slope(weights: dict, examples: list, class_count: int) -> float:
    """Return the largest derivative of the penalised loss of all rows. At the optimum it is 0."""
    features, targets = map(np.concatenate, zip(*examples, strict=True))
    scores = features @ weights["coef"].T + weights["intercept"]
    if class_count > 2:
        errors = np.exp(scores) / np.exp(scores).sum(axis=1, keepdims=True) - np.eye(class_count)[targets]
    else:
        errors = (1 / (1 + np.exp(-scores)) if class_count else scores) - targets[:, None]
    return max(np.abs(errors.T @ features + weights["coef"]).max(), np.abs(errors.sum(axis=0)).max())


@pytest.mark.promise("The linear template reaches the optimum of the pooled rows")
@pytest.mark.parametrize(("class_count", "most_rounds"), [(0, 2), (2, 8), (5, 9)])
def test_newtons_method_reaches_the_optimum(app: Any, class_count: int, most_rounds: int) -> None:
    weights, rounds = template_app.fitted(app, edges(class_count), class_count)
    assert slope(weights, edges(class_count), class_count) < 1e-7
    assert rounds <= most_rounds
    masked, _ = template_app.fitted(app, edges(class_count), class_count, decimals=7)
    assert np.abs(masked["coef"] - weights["coef"]).max() < 1e-6


@pytest.mark.parametrize("class_count", [0, 2, 3])
def test_gradients_alone_reach_the_same_optimum(app: Any, class_count: int, monkeypatch) -> None:
    examples = edges(class_count, columns=30, strength=0.3)
    exact, _ = template_app.fitted(app, examples, class_count)
    monkeypatch.setattr(newton, "MAXIMUM_COEFFICIENTS", 10)

    weights, rounds = template_app.fitted(app, examples, class_count)

    assert max(np.abs(weights[name] - exact[name]).max() for name in exact) < 1e-6
    assert rounds > 10


@pytest.mark.slow
@pytest.mark.parametrize(("decimals", "tolerance"), [(15, 1e-7), (7, 1e-6)], ids=["exact", "masks"])
def test_gradients_alone_find_the_coefficients_of_rare_levels(
    app: Any, decimals: int, tolerance: float, monkeypatch
) -> None:
    """Few rows have each level, so a small derivative hides a larger error. Masks round the sums."""
    draw = np.random.default_rng(0)
    features = np.hstack([np.eye(levels)[draw.zipf(1.3, 600) % levels] for levels in (150, 80, 80, 40)])
    classes = (features @ draw.normal(0, 2, (350, 3)) + draw.gumbel(size=(600, 3))).argmax(axis=1)
    examples = [(features[edge::3], classes[edge::3]) for edge in range(3)]
    exact, _ = template_app.fitted(app, examples, 3)
    monkeypatch.setattr(newton, "MAXIMUM_COEFFICIENTS", 10)

    weights, _ = template_app.fitted(app, examples, 3, decimals=decimals)

    assert max(np.abs(weights[name] - exact[name]).max() for name in exact) < tolerance


def test_a_step_that_overshoots_is_halved(app: Any) -> None:
    """From far away, the curvature of a logistic loss is nearly 0."""
    examples, fit = edges(2), app.model.Fit({"penalty": 1.0})
    weights = {"coef": np.full((1, 4), 9.0), "intercept": np.array([9.0])}
    for _ in range(40):
        sums = [app.model.sums(weights, *own) for own in examples]
        weights = fit.step(weights, {name: sum(own[name] for own in sums) for name in sums[0]}, [1])
    assert slope(weights, examples, 2) < 1e-7


@pytest.mark.parametrize("class_count", [0, 2, 3])
def test_steps_at_one_edge_approach_its_optimum(app: Any, class_count: int) -> None:
    own, settings = edges(class_count)[1], {"penalty": 1.0, "local-steps": 2000}
    examples = training.Examples(*own, Persons.one_per_row(300, 5))
    weights = app.model.train(app.model.new(4, class_count, {}), examples, settings, 0)
    assert slope(weights, [own], class_count) < 0.01


@pytest.mark.parametrize(("class_count", "absent"), [(2, 0), (2, 1), (4, 2)])
def test_a_class_without_rows_is_never_predicted(app: Any, class_count: int, absent: int) -> None:
    examples = [
        (features[targets != absent], targets[targets != absent]) for features, targets in edges(class_count)
    ]
    weights, rounds = template_app.fitted(app, examples, class_count)
    assert slope(weights, examples, class_count) < 1e-7
    assert app.model.probabilities(weights, examples[1][0])[:, absent].max() < 1e-15
    assert rounds < 12
