"""Measures what a hub learns from one edge's metrics, which masks do not hide. See docs/edge/masks.md."""

import importlib
import itertools
import pathlib
import sys
from collections.abc import Iterator
from typing import Any

import numpy as np
import pytest

from federation.policy import members

HOSPITALS = pathlib.Path(__file__).resolve().parents[3] / "simulations" / "hospitals"
DECIMALS = members.with_few_metrics(members.UNLIMITED).metric_decimals
DIGITS = {"age": 10 * 8, "sex=1": 4, "cp=1": 1, "cp=2": 2, "cp=3": 3}
"""Weights that give each age, sex and kind of chest pain another score. The feature has age in decades."""


@pytest.fixture
def heart(monkeypatch: pytest.MonkeyPatch) -> Iterator[Any]:
    monkeypatch.syspath_prepend(HOSPITALS / "app")
    before = set(sys.modules)
    yield importlib.import_module("heart.data"), importlib.import_module("heart.model")
    for name in set(sys.modules) - before:
        if name.partition(".")[0] == "heart":
            del sys.modules[name]


@pytest.mark.parametrize("hospital", ["budapest", "cleveland", "long-beach", "zurich"])
def test_two_losses_tell_a_hub_that_knows_the_others_four_facts_about_a_patient(
    heart: Any, hospital: str
) -> None:
    data, model = heart
    features, labels, keys = data.load(HOSPITALS / "edges" / hospital / "data" / f"{hospital}.csv")
    held_out = data.split(labels, keys)[1]
    features, labels = features[held_out], labels[held_out]
    digits = np.array([DIGITS.get(name, 0) for name in data.feature_names()])
    models = [{"weights": sign * 0.04 * digits, "bias": np.array([sign * 12.0])} for sign in (1, -1)]

    def losses(rows: np.ndarray, diagnoses: np.ndarray) -> np.ndarray:
        return np.array([model.evaluate(chosen, rows, diagnoses)["loss"] for chosen in models])

    guesses = [
        (data.patient({"age": age, "sex": sex, "cp": pain}, "guess"), diagnosis)
        for age, sex, pain, diagnosis in itertools.product(range(25, 81), (0, 1), (1, 2, 3, 4), (0.0, 1.0))
    ]
    guessed_losses = np.array([losses(row[None], np.array([diagnosis])) for row, diagnosis in guesses])
    released, count = losses(features, labels).round(DECIMALS), len(labels)
    for patient in range(count):
        of_others = losses(np.delete(features, patient, 0), np.delete(labels, patient)) * (count - 1)
        row, diagnosis = guesses[np.abs(guessed_losses + of_others - released * count).sum(1).argmin()]
        assert (row @ digits, diagnosis) == (pytest.approx(features[patient] @ digits), labels[patient])

    all_ill = {"weights": 0 * digits, "bias": np.ones(1)}  # this needs no knowledge of any patient
    assert (
        round(round(model.evaluate(all_ill, features, labels)["accuracy"], DECIMALS) * count) == labels.sum()
    )
