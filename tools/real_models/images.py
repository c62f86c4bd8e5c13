"""Compares the last layer of the template `images` with scikit-learn's logistic regression.

Both get the same features of the same images: scikit-learn's digits, from the UCI repository.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from pathlib import Path

import numpy as np
from PIL import Image
from sklearn import datasets, linear_model, pipeline, preprocessing

from federation.analytics.disclosure.limits import Limits
from hanse.projects.scaffolding.templates import Template
from tools.real_models import projects

TOLERANCE = 0.02
TRAINING_IMAGES, VALIDATION_IMAGES = 300, 300
DIVISIONS = {"even": (), "uneven": ("--dirichlet", "0.3")}
_BRIGHTEST = 16  # of the digits' pixels


def judge(place: Path) -> Iterator[tuple[str, bool]]:
    _write_digits(place / "digits")
    examples, options = (projects.import_from(Template.IMAGES, name) for name in ("examples", "options"))
    for name, division in DIVISIONS.items():
        projects.hanse(place, "new", name, "--partition", "digits", *division)
        projects.hanse(place, "simulate", name, "--keep", f"{name}-run", "--timeout", "86400")
        card = json.loads((place / f"{name}-run/card.json").read_text())
        federated = card["kept_metrics"]["Evaluate"]["metrics"]["accuracy"]
        settings = options.Options.parse(card["configuration"]["runConfig"])
        edges = [
            examples.read(str(data), settings, Limits())
            for data in sorted(place.glob(f"{name}/edges/*/data"))
        ]
        validation = [edge.validation for edge in edges]
        pooled = _score([edge.training for edge in edges], validation)
        alone = ", ".join(f"{_score([edge.training], validation):.3f}" for edge in edges)
        sizes = " + ".join(str(len(edge.training.classes)) for edge in edges)
        line = (
            f"digits, {name} ({sizes} images): accuracy {federated:.3f}, pooled {pooled:.3f}, alone {alone}"
        )
        yield line, federated >= pooled - TOLERANCE


def _write_digits(folder: Path) -> None:
    pixels, digits = datasets.load_digits(return_X_y=True)
    order = np.random.default_rng(0).permutation(len(digits))[: TRAINING_IMAGES + VALIDATION_IMAGES]
    for number, row in enumerate(order):
        directory = folder / ("train" if number < TRAINING_IMAGES else "val") / str(digits[row])
        directory.mkdir(parents=True, exist_ok=True)
        Image.fromarray(np.uint8(pixels[row].reshape(8, 8) * 255 / _BRIGHTEST)).save(directory / f"{row}.png")


def _score(training: list, validation: list) -> float:
    def join(sides: list) -> tuple[np.ndarray, np.ndarray]:
        return np.concatenate([side.features for side in sides]), np.concatenate(
            [side.classes for side in sides]
        )

    model = pipeline.make_pipeline(
        preprocessing.StandardScaler(), linear_model.LogisticRegression(max_iter=1000)
    )
    return float(model.fit(*join(training)).score(*join(validation)))
