"""Takes each template and example through a simulation, its handout, and a simulation under those rules."""

from __future__ import annotations

import contextlib
import dataclasses
import json
import runpy
import shutil
from collections.abc import Callable
from pathlib import Path

import numpy as np
import pytest
import yaml
from safetensors.numpy import load_file

import hanse
from federation.api.owner_rules import release
from hanse.common.installed import bundled
from tests.fakes import handouts, studies
from tests.process.cli.handout_steps import simulate, type_command

pytestmark = [pytest.mark.process, pytest.mark.slow]

FULL = [pytest.mark.full]
WITH_TORCH = [pytest.mark.torch, pytest.mark.full, pytest.mark.timeout(1800)]
ROUNDING = 10.0 ** -release.Release().metric_decimals


@dataclasses.dataclass(frozen=True)
class Case:
    """A project and the options of its handout.

    named: for a difference in the model, or in the hub's figure with this name, the words that announce it.
    """

    create: Callable[[Path], Path]
    options: tuple[str, ...] = ()
    keep: dict[str, str] | None = None
    named: dict[str, str] = dataclasses.field(default_factory=dict)
    is_study: bool = False

    def simulate(self, place: Path, project: Path, name: str) -> dict:
        """Return the model's card. Only the environment of the public tables has a study's packages."""
        if not self.is_study:
            return simulate(place, project, "--keep", name)
        ended = studies.run(place, "hanse.cli.main", "simulate", str(project), "--pool", "--keep", name)
        assert ended.returncode == 0, ended.stdout + ended.stderr
        return json.loads((place / name / "card.json").read_text()) | {"results": place / name}


def template(**options: object) -> Callable[[Path], Path]:
    return lambda place: hanse.new(place / "wear", **options)


def example(name: str) -> Callable[[Path], Path]:
    def copy(place: Path) -> Path:
        shutil.copytree(bundled.SIMULATIONS / "templates/text", place / "templates/text")  # of clinic-lora
        return shutil.copytree(bundled.SIMULATIONS / name, place / name)

    return copy


def unlike_sites(label: str, model: str = "sklearn") -> Callable[[Path], Path]:
    """The sites differ in their doses and their levels, so that averaged gradient steps miss the slope.

    Each patient has two rows, and training.yaml does not say so.
    """

    def create(place: Path) -> Path:
        draw, lines = np.random.default_rng(3), [f"site,patient_id,dose,age,{label}"]
        for site, dose, level, count in (("a", 20, 30, 250), ("b", 45, 90, 600), ("c", 30, 50, 150)):
            doses, ages = draw.normal(dose, 5, count).round(1), draw.integers(20, 80, count)
            stays = (level - doses + 0.3 * ages + draw.normal(0, 9, count)).round(1)
            values = stays if label == "stay" else np.where(stays > 42, "long", "short")
            patients = [f"{site}{number // 2}" for number in range(count)]
            lines += [
                ",".join(map(str, (site, *row))) for row in zip(patients, doses, ages, values, strict=True)
            ]
        (place / "stays.csv").write_text("\n".join(lines))
        return hanse.new(place / "wear", partition=place / "stays.csv", by="site", template=model)

    return create


def methods(place: Path) -> Path:
    """The example has an app and no edges. SCAFFOLD is its method that sends more than the network."""
    source = bundled.SIMULATIONS / "digits-methods"
    with contextlib.chdir(place):
        runpy.run_path(str(source / "make_data.py"), run_name="__main__")
    project = hanse.new(place / "digits", app=source / "app", partition=place / "digits.csv", label="digit")
    training = yaml.safe_load((project / "training.yaml").read_text())
    training["spec"]["app"]["runConfig"] = {"method": "scaffold", "num-server-rounds": 3}
    (project / "training.yaml").write_text(yaml.safe_dump(training))
    return project


def scans(place: Path) -> Path:
    project = example("scans")(place)
    runpy.run_path(str(project / "make_data.py"), run_name="__main__")
    return project


NO_SCORES = {"auc": "the report has no auc"}
CASES = [
    pytest.param(Case(unlike_sites("outcome"), ("--compare",)), id="logistic"),
    pytest.param(
        Case(unlike_sites("stay"), ("--compare",), keep={"metric": "r2", "mode": "Max"}), id="ridge-keep"
    ),
    pytest.param(Case(unlike_sites("outcome"), ("--masks",)), id="logistic-masks"),
    pytest.param(Case(template(template="sklearn")), id="sklearn", marks=FULL),
    pytest.param(
        Case(template(template="study"), is_study=True), id="study", marks=[*FULL, pytest.mark.conformance]
    ),
    pytest.param(Case(example("starter")), id="starter", marks=FULL),
    pytest.param(
        Case(example("hospitals"), keep={"metric": "loss", "mode": "Min"}), id="hospitals", marks=FULL
    ),
    pytest.param(Case(example("sensors")), id="sensors", marks=WITH_TORCH),
    pytest.param(Case(template(template="xgboost")), id="xgboost", marks=WITH_TORCH),
    pytest.param(Case(unlike_sites("outcome", "torch"), named=NO_SCORES), id="torch", marks=WITH_TORCH),
    pytest.param(
        Case(template(template="torch"), ("--masks",), named={"model": "rounds the updates"}),
        id="torch-masks",
        marks=WITH_TORCH,
    ),
    pytest.param(
        Case(template(template="torch", private=True), named={"model": "get new noise in each training"}),
        id="private",
        marks=WITH_TORCH,
    ),
    pytest.param(Case(template(template="images")), id="images", marks=WITH_TORCH),
    pytest.param(Case(example("digits-torch")), id="digits-torch", marks=WITH_TORCH),
    pytest.param(Case(scans, ("--compare",)), id="scans", marks=WITH_TORCH),
    pytest.param(Case(methods), id="digits-methods", marks=WITH_TORCH),
    pytest.param(Case(example("clinic-lora")), id="clinic-lora-and-text", marks=WITH_TORCH),
]


@pytest.mark.promise("Real sites run the training that was simulated, or the handout names the difference")
@pytest.mark.parametrize("case", CASES)
def test_a_handout_gives_the_simulations_model_and_figures(tmp_path: Path, case: Case) -> None:
    project = case.create(tmp_path)
    training = yaml.safe_load((project / "training.yaml").read_text())
    if case.keep:
        training["spec"]["model"] = {"keep": case.keep}
        (project / "training.yaml").write_text(yaml.safe_dump(training))
    app = project / training["spec"]["app"]["source"]["path"]
    if "base-model" in (app / "pyproject.toml").read_text():
        type_command(tmp_path, "app", "lock", app)
    first = case.simulate(tmp_path, project, "first")

    options = ("--purpose", "Wear", "--run", first["results"], *case.options)
    notes = " ".join(type_command(tmp_path, "handout", project, *options).split())
    second = case.simulate(tmp_path, handouts.accept(project, first["examples"]), "second")

    assert all(words in notes for words in case.named.values()), notes
    models = [load_file(card["results"] / "model.safetensors") for card in (first, second)]
    assert models[0].keys() == models[1].keys()
    before, after = (card["kept_metrics"].get("Evaluate", {}) for card in (first, second))
    if "model" in case.named:
        assert after["metrics"]["accuracy"] == pytest.approx(before["metrics"]["accuracy"], abs=0.15)
        return
    if "columns" in models[0]:  # of a template for tables
        simulated, real = (json.loads(model.pop("columns").tobytes()) for model in models)
        if "which columns had missing values" in notes:
            simulated.pop("seen", None)
        assert real == simulated
    for name, values in models[0].items():
        np.testing.assert_allclose(models[1][name], values, atol=1e-6, err_msg=name)
    expected = before.get("metrics", {}).keys() - case.named.keys()
    assert expected <= after.get("metrics", {}).keys()
    # Without hanse.rows, the hub averages the edges' figures by their declared rows.
    if "updates and metrics by its owner's declared number" not in notes:
        for name in expected:
            assert after["metrics"][name] == pytest.approx(before["metrics"][name], abs=2 * ROUNDING), name
    for cluster, reply in before.get("clusters", {}).items():
        released = after["clusters"][cluster]["metrics"]
        assert released.keys() == reply["metrics"].keys()
        assert released == pytest.approx(
            {name: reply["metrics"][name] for name in released}, abs=ROUNDING, rel=1e-6
        )


@pytest.mark.full
def test_a_template_that_keeps_a_round_by_its_loss_gets_paired_verdicts(tmp_path: Path) -> None:
    project = unlike_sites("stay")(tmp_path)
    training = yaml.safe_load((project / "training.yaml").read_text())
    training["spec"]["model"] = {"keep": {"metric": "loss", "mode": "Min"}}
    (project / "training.yaml").write_text(yaml.safe_dump(training))
    first = simulate(tmp_path, project, "--keep", "first")
    type_command(tmp_path, "handout", project, "--purpose", "Wear", "--run", first["results"], "--compare")
    second = simulate(tmp_path, handouts.accept(project, first["examples"]), "--keep", "second")

    summary = " ".join(type_command(tmp_path, "report", second["results"]).split())

    # Only b holds out the 50 people that the interval of mae needs.
    assert "by mae on each cluster's own rows, 0 of 3 clusters gain, 1 loses (b)" in summary
    assert "at c, but without an interval, that may be chance." in summary
    assert "from the two models' results for each row" in (second["results"] / "report.html").read_text()
