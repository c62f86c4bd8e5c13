"""A GPU that the app cannot use is named before the training."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml

import hanse
from hanse.apps.checks import idle_gpus
from hanse.common.installed import bundled
from hanse.simulation.local import preflight, scenario

ONE_GPU = {"client": {"resources": {"limits": {"nvidia.com/gpu": "1"}}}}


@pytest.mark.parametrize(
    ("template", "is_idle"), [("torch", True), ("private-torch", True), ("text", False), ("images", False)]
)
def test_a_template_uses_its_gpu_or_is_said_not_to(tmp_path: Path, template: str, is_idle: bool) -> None:
    app = bundled.SIMULATIONS / "templates" / template / "app"
    if template == "torch":  # it has only the files in which it differs from `sklearn`
        app = hanse.new(tmp_path / "study", template=template) / "app"
    assert bool(idle_gpus.describe(app, ONE_GPU)) is is_idle
    assert bool(idle_gpus.describe(app, {"client": {"overrides": [ONE_GPU["client"]]}})) is is_idle
    assert not idle_gpus.describe(app, {})


@pytest.mark.parametrize("line", ["module.cuda()", "module.to(DEVICE)", "import lightning"])
def test_an_app_that_may_move_its_model_gets_no_note(tmp_path: Path, line: str) -> None:
    app = hanse.new(tmp_path / "study", template="torch") / "app"
    (app / "tabular/moving.py").write_text(line)
    assert not idle_gpus.describe(app, ONE_GPU)


def test_a_simulation_names_the_idle_gpu_until_it_is_removed(tmp_path: Path) -> None:
    project = hanse.new(tmp_path / "study", template="torch")
    file = project / "training.yaml"
    without_gpu = file.read_text()
    training = yaml.safe_load(without_gpu)
    file.write_text(yaml.safe_dump(training | {"spec": training["spec"] | ONE_GPU}))
    assert "GPU stays idle" in " ".join(preflight.notes(scenario.read(project)))
    file.write_text(without_gpu)
    assert "GPU" not in " ".join(preflight.notes(scenario.read(project)))
