"""The modules of a new project of the template sklearn, in the test's process."""

from __future__ import annotations

import importlib
import sys
import types
from collections.abc import Iterator
from typing import Any

import pytest

import hanse


@pytest.fixture(scope="module")
def app(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    directory = hanse.new(tmp_path_factory.mktemp("template") / "study", template="sklearn") / "app"
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(directory)
        modules = {
            name: importlib.import_module(f"tabular.{name}") for name in ("features", "model", "serve")
        }
        yield types.SimpleNamespace(**modules)
    for name in [name for name in sys.modules if name.partition(".")[0] == "tabular"]:
        del sys.modules[name]


def fitted(app: Any, examples: list, class_count: int, penalty: float = 1.0, decimals: int = 15) -> tuple:
    """Return the converged weights for the edges' features and targets, and the number of rounds."""
    fit, weights = (
        app.model.Fit({"penalty": penalty}),
        app.model.new(examples[0][0].shape[1], class_count, {}),
    )
    while not fit.is_converged:
        assert fit.steps < 500
        sums = [app.model.sums(weights, *own) for own in examples]
        weights = fit.step(
            weights, {name: sum(own[name].round(decimals) for own in sums) for name in sums[0]}, [1]
        )
    return weights, fit.steps
