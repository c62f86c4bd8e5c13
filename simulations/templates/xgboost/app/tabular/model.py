"""Boosted trees with XGBoost.

Features are rows x numbers. Targets are numbers of classes (integers), or the scaled label (floats).
The array `trees` has XGBoost's JSON. The thresholds in a tree are values of the edge that grew it.
"""

import json
from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np
import xgboost

from federation.tables.cells import Floats
from federation.tables.disclosure.training import Examples
from federation.tables.records import Weights


def new(feature_count: int, class_count: int, settings: Mapping[str, Any]) -> Weights:
    """Return the model before any training.

    class_count: 0 for a regression.
    """
    options = {"objective": "multi:softprob", "num_class": class_count, "base_score": 0.5}
    if not class_count:
        options = {"objective": "reg:squarederror", "base_score": 0.0}
    return _weights(xgboost.Booster({**options, "num_feature": feature_count}).save_raw("json"))


def train(weights: Weights, examples: Examples, settings: Mapping[str, Any], seed: int) -> Weights:
    """Return only the new trees. Their leaves get larger until the edge's check accepts them."""
    if not len(examples.targets):
        return new(examples.features.shape[1], 0, settings)
    options = {"eta": settings["learning-rate"], "max_depth": settings["max-depth"], "seed": seed}
    before, rows = _booster(weights), xgboost.DMatrix(examples.features, examples.targets)
    least_weight = 1.0
    while True:  # it ends at the latest with trees of one leaf
        after = xgboost.train(
            {**options, "min_child_weight": least_weight}, rows, settings["local-steps"], xgb_model=before
        )
        trees = after[before.num_boosted_rounds() :]
        leaves = trees.predict(rows, pred_leaf=True).reshape(len(examples.targets), -1)
        if examples.may_send_trees(leaves):
            return _weights(trees.save_raw("json"))
        least_weight *= 1.5


def probabilities(weights: Weights, features: Floats) -> Floats:
    """Return rows x classes."""
    return np.asarray(_booster(weights).predict(xgboost.DMatrix(features)))


def numbers(weights: Weights, features: Floats) -> Floats:
    """Return the scaled label of each row."""
    return np.asarray(_booster(weights).predict(xgboost.DMatrix(features)))


def combine(weights: Weights, updates: Sequence[Weights], shares: Sequence[float]) -> Weights:
    """Add the trees of all edges. Leaves count by the edge's share of the rows, or the sum overshoots.

    Flower's FedXgbBagging assigns every tree to the first class.
    """
    documents = [json.loads(part["trees"].tobytes()) for part in (weights, *updates)]
    forest, *additions = (document["learner"]["gradient_booster"]["model"] for document in documents)
    for addition, share in zip(additions, shares, strict=True):
        forest["iteration_indptr"] += [len(forest["trees"]) + end for end in addition["iteration_indptr"][1:]]
        forest["tree_info"] += addition["tree_info"]
        for tree in addition["trees"]:
            factors = np.where(np.array(tree["left_children"]) < 0, share, 1.0)
            values = (factors * tree["split_conditions"]).tolist()  # at a leaf, this is its value
            forest["trees"].append({**tree, "id": len(forest["trees"]), "split_conditions": values})
    forest["gbtree_model_param"]["num_trees"] = str(len(forest["trees"]))
    return _weights(json.dumps(documents[0]).encode())


def _booster(weights: Weights) -> xgboost.Booster:
    return xgboost.Booster(model_file=bytearray(weights["trees"]))


def _weights(text: bytes | bytearray) -> Weights:
    return {"trees": np.frombuffer(text, np.uint8)}
