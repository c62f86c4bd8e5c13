"""A template's model.py that needs only numpy, for tests without scikit-learn."""

from __future__ import annotations

import shutil
from pathlib import Path

import numpy as np


def put_into(app: Path) -> None:
    shutil.copyfile(__file__, app / "tabular" / "model.py")


def new(feature_count, class_count, settings):
    outputs = class_count or 1
    return {"coef": np.zeros((outputs, feature_count)), "intercept": np.zeros(outputs)}


def train(weights, *arguments):
    """The template passes one object with the examples; a project of 0.3.0 passes two arrays."""
    *data, _settings, _seed = arguments
    features, targets = data if len(data) == 2 else (data[0].features, data[0].targets)
    coef, intercept = weights["coef"].copy(), weights["intercept"].copy()
    for _ in range(200):
        current = {"coef": coef, "intercept": intercept}
        if targets.dtype.kind == "f":
            errors = (numbers(current, features) - targets)[:, None]
        else:
            errors = probabilities(current, features) - np.eye(len(intercept))[targets]
        coef -= 0.2 * errors.T @ features / len(targets)
        intercept -= 0.2 * errors.mean(axis=0)
    return {"coef": coef, "intercept": intercept}


def numbers(weights, features):
    return features @ weights["coef"][0] + weights["intercept"][0]


def probabilities(weights, features):
    scores = features @ weights["coef"].T + weights["intercept"]
    odds = np.exp(scores - scores.max(axis=1, keepdims=True))
    return odds / odds.sum(axis=1, keepdims=True)


def combine(weights, updates, shares):
    return {name: np.average([update[name] for update in updates], 0, shares) for name in weights}
