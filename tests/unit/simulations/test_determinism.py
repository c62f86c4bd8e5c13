"""The templates `text` and `images` require deterministic algorithms wherever torch has them."""

from __future__ import annotations

import logging
import runpy
from typing import Any

import pytest

from hanse.projects.scaffolding.templates import Template

pytestmark = pytest.mark.torch
torch = pytest.importorskip("torch")


@pytest.fixture(params=[Template.TEXT, Template.IMAGES])
def determinism(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> dict[str, Any]:
    monkeypatch.setenv("CUBLAS_WORKSPACE_CONFIG", ":4096:8")
    (file,) = request.param.directories[0].glob("app/*/determinism.py")
    return runpy.run_path(str(file))


def test_the_requirement_is_strict_and_ends_with_the_training(determinism: dict[str, Any]) -> None:
    with determinism["required"]():
        assert determinism["attempt"](torch.get_deterministic_debug_mode) == 2  # 1 would only warn
        with pytest.raises(RuntimeError, match="must match"):
            determinism["attempt"](torch.add, torch.ones(2), torch.ones(3))
        assert torch.are_deterministic_algorithms_enabled()
    assert not torch.are_deterministic_algorithms_enabled()


def test_an_operation_without_such_an_algorithm_runs_and_is_named_once(
    determinism: dict[str, Any], caplog: pytest.LogCaptureFixture
) -> None:
    values = torch.zeros(2)
    with caplog.at_level(logging.WARNING, "flwr"), determinism["required"]():
        for place in range(2):
            determinism["attempt"](values.put_, torch.tensor([place]), torch.ones(1))
    assert values.tolist() == [1, 1]
    assert caplog.text.count("no deterministic algorithm for put_") == 1
