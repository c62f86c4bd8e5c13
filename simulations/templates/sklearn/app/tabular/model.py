"""Logistic regression with scikit-learn. Features are rows x numbers, and targets are numbers of classes."""

import numpy as np
from sklearn.linear_model import SGDClassifier


def new(feature_count, class_count, settings):
    rows = 1 if class_count == 2 else class_count
    return {"coef": np.zeros((rows, feature_count), np.float32), "intercept": np.zeros(rows, np.float32)}


def train(weights, features, targets, settings, seed):
    classifier = _classifier(
        weights, learning_rate="constant", eta0=settings["learning-rate"], random_state=seed
    )
    for _ in range(settings["local-steps"]):
        classifier.partial_fit(features, targets)  # unlike fit, it works at an edge that lacks a class
    return {"coef": classifier.coef_, "intercept": classifier.intercept_}


def probabilities(weights, features):
    """Return rows x classes."""
    return _classifier(weights).predict_proba(features)


def combine(weights, updates, shares):
    """Return the average of the models of the edges. shares: their parts of all rows."""
    return {
        name: np.average([update[name] for update in updates], 0, shares).astype(values.dtype)
        for name, values in weights.items()
    }


def _classifier(weights, **options):
    classifier = SGDClassifier(loss="log_loss", **options)
    classifier.coef_, classifier.intercept_ = weights["coef"].copy(), weights["intercept"].copy()
    classifier.classes_ = np.arange(max(len(weights["coef"]), 2))
    return classifier
