"""The trainer of `hanse new --template torch --private`: what one person can change, and what it learns."""

from __future__ import annotations

import importlib
import json
import math
import statistics
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import numpy as np
import pytest

import hanse
from hanse.projects.scaffolding import trainer_columns
from tests.fakes import digits
from tests.process import running
from tests.process.templates import predictor_calls

pytestmark = [pytest.mark.torch, pytest.mark.process]

STEPS = 2**16
REHEARSE = """
import json, pathlib, sys
from hanse.simulation.local import scenario
from hanse.simulation.dry_run.__main__ import Federation

def main(study, scratch, runs):
    federation = Federation(scenario.read(study), scratch)
    for run in range(runs):
        model = federation.train(3.0).content["arrays"]
        lists = {name: array.numpy().tolist() for name, array in model.items()}
        (scratch / f"model-{run}.json").write_text(json.dumps(lists))

main(*map(pathlib.Path, sys.argv[1:3]), int(sys.argv[3]))
"""


@pytest.fixture
def gradients(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Any]:
    """The module of a new project. A test may write its own model.py before the first use."""
    monkeypatch.syspath_prepend(hanse.new(tmp_path / "study", template="torch", private=True) / "app")

    def with_network(network: str = "") -> Any:
        if network:
            with (tmp_path / "study/app/trainer/model.py").open("a") as file:
                file.write(f"\n\ndef network(features, outputs):\n    return {network}\n")
        return importlib.import_module("trainer.gradients")

    yield with_network
    importlib.import_module("torch").set_flush_denormal(False)
    for name in [name for name in sys.modules if name.partition(".")[0] == "trainer"]:
        del sys.modules[name]


def person(trainer: Any, *ages: float) -> Any:
    rows = [{"age": age, "load": "heavy", "condition": "worn" if age > 9 else "good"} for age in ages]
    return trainer.inputs.examples(rows)


@pytest.mark.promise("Whatever weights the hub sends, one person adds one clipped vector to a trainer's sum")
@pytest.mark.parametrize("scale", [1, 1e-42, 1e4, 1e19, 1e38, math.inf, math.nan])
def test_a_person_changes_nothing_of_the_others(gradients: Any, scale: float) -> None:
    trainer = gradients(
        "nn.Sequential(nn.Linear(features, 9), nn.Dropout(), nn.Tanh(), nn.Linear(9, outputs))"
    )
    module, rng = trainer.new_module(), np.random.default_rng(1)
    sent = {name: rng.normal(size=own.shape) * scale for name, own in trainer.trained(module).items()}
    weights, others = trainer.weights_of(module, sent), [person(trainer, age) for age in range(20)]
    ranges = {"accuracy": [0, 1], "loss": [0, 2], "unknown": [0, 1]}

    def sums(persons: list[Any]) -> tuple[Any, Any]:
        arrays = trainer.change_sum(module, weights, persons, STEPS).values()
        metrics = trainer.metric_sums(module, weights, persons, STEPS, ranges).values()
        return np.concatenate([array.ravel() for array in arrays]), np.array(list(metrics))

    without = sums(others)
    unknown_class = person(trainer, 3)[0], person(trainer, 3)[1] + 99
    for added in (
        person(trainer, *[50] * 500),
        person(trainer, 1e300),
        person(trainer, 1e-40),
        unknown_class,
    ):
        first, last = sums([added, *others]), sums([*reversed(others), added])
        assert all(map(np.array_equal, first, last))
        change = first[0] - without[0]
        assert change @ change <= STEPS**2
        assert np.abs(first[1] - without[1]).max() <= STEPS
    assert scale != 1 or np.linalg.norm(without[0]) > STEPS


def test_the_rows_of_a_person_are_summed_before_they_are_clipped(gradients: Any) -> None:
    trainer = gradients()
    module = trainer.new_module()
    sums = trainer.change_sum(module, trainer.trained(module), [person(trainer, *[20] * 10)], STEPS)
    assert math.hypot(*map(np.linalg.norm, sums.values())) == pytest.approx(STEPS, rel=1e-3)
    assert sums["bias"].argmax() == trainer.inputs.CLASSES.index("worn")


def test_batch_norm_in_training_mode_is_refused(gradients: Any) -> None:
    with pytest.raises(ValueError, match=r"layer 0 \(BatchNorm1d\) is in training mode.*use GroupNorm"):
        gradients("nn.Sequential(nn.BatchNorm1d(features), nn.Linear(features, outputs))").new_module()


def test_only_the_head_of_a_frozen_network_is_trained_and_taken_from_the_hub(gradients: Any) -> None:
    frozen = "nn.Sequential(nn.Linear(features, 8), nn.BatchNorm1d(8)).requires_grad_(False).eval()"
    trainer = gradients(f"nn.Sequential({frozen}, nn.Linear(8, outputs))")
    first, second = trainer.new_module(), trainer.new_module()
    sums = [
        trainer.change_sum(each, trainer.trained(each), [person(trainer, 4)], STEPS)
        for each in (first, second)
    ]
    assert list(sums[0]) == ["1.weight", "1.bias"]
    assert sums[0]["1.weight"].any()
    assert np.array_equal(sums[0]["1.weight"], sums[1]["1.weight"])
    with pytest.raises(ValueError, match="other arrays"):
        trainer.weights_of(first, {name: tensor.numpy() for name, tensor in first.state_dict().items()})


@pytest.mark.full
def test_a_regression_trains_under_masks_through_a_crash_and_answers(tmp_path: Path) -> None:
    rng = np.random.default_rng(1)
    rows = zip(rng.integers(50, 110, 450), rng.choice(["day", "night"], 450), strict=True)
    lines = "".join(f"{kg};{shift};{20 * kg + 500 * (shift == 'night')},5\n" for kg, shift in rows)
    (tmp_path / "costs.csv").write_text(f"Weight;Shift;Cost\n{lines}")
    study = hanse.new(
        tmp_path / "study", template="torch", private=True, partition=tmp_path / "costs.csv", edges=3
    )
    settings = [
        "spec.privacy.secureAggregation=Required",
        "spec.clusters.minimum=3",
        "spec.app.runConfig.num-server-rounds=10",
        f"spec.server.data.path={next(study.glob('edges/*/data'))}",
    ]
    options = [word for setting in settings for word in ("--set", setting)]

    run = running.simulate(tmp_path, study, *options, "--drill", "aggregator@3", module="hanse.cli.main")

    assert run.process.returncode == 0, run.diagnostics()
    budgets = run.report["privacy"]["budgets"]
    assert [(budget["spentEpsilon"], budget["missingReplies"]) for budget in budgets] == [("3", 0)] * 3
    card = json.loads(Path(run.report["results"], "card.json").read_text())
    assert card["kept_metrics"]["ServerEvaluate"]["metrics"]["loss"] < 0.2
    question = json.dumps([{"weight": 80, "shift": "night"}])
    asking = [sys.executable, "-c", predictor_calls.ASK, run.report["results"], question]
    assert json.loads(subprocess.check_output(asking, cwd=tmp_path))[0]["cost"] == pytest.approx(
        2100, rel=0.15
    )


@pytest.mark.full
@pytest.mark.timeout(1800)
@pytest.mark.promise("The private template reaches an accuracy of 0.87 on digits at epsilon 3")
@pytest.mark.parametrize("runs", [4, 10])
def test_four_edges_learn_digits_at_epsilon_3(tmp_path: Path, runs: int) -> None:
    """Policy, division, app, and the gate's step with its ledger are the real ones. Scales are public.

    A run reaches 0.898 with a standard deviation of 0.012 (tests/bench/private_ways.py, 60 seeds).
    So the mean of four runs is 4.5 standard errors above the promise.
    """
    private, public, test = digits.split()
    names = [f"pixel{number:02}" for number in range(64)]
    for name, rows in (("private", private), ("public", public)):
        np.savetxt(tmp_path / f"{name}.csv", rows, "%d", ",", header=",".join([*names, "digit"]), comments="")
    table = tmp_path / "private.csv"
    study = hanse.new(tmp_path / "study", template="torch", private=True, partition=table, edges=digits.EDGES)
    columns, _ = trainer_columns.describe([tmp_path / "public.csv"], "digit", "classification")
    (study / "app/columns.json").write_text(json.dumps(columns))
    assert {len(file.read_text().splitlines()) - 1 for file in study.glob("edges/*/data/*")} == {
        digits.PERSONS
    }
    (tmp_path / "scratch").mkdir()

    # On a busy machine, torch's threads would wait for each other in each of many small steps.
    command = ["env", "OMP_NUM_THREADS=1", sys.executable, "-c", REHEARSE, study, tmp_path / "scratch"]
    subprocess.run([*command, str(runs)], check=True, cwd=running.ROOT)

    middles, spreads = np.array([columns["numbers"][name] for name in names]).T
    accuracies = []
    for run in range(runs):
        model = json.loads((tmp_path / f"scratch/model-{run}.json").read_text())
        scores = (test[:, :64] - middles) / spreads @ np.array(model["weight"])[:, ::2].T + model["bias"]
        accuracies.append(float(np.mean(scores.argmax(axis=1) == test[:, 64])))
    print(f"accuracies: {accuracies}")
    assert len(set(accuracies)) > 1, "each run has its own noise"
    assert statistics.fmean(accuracies) >= 0.87, accuracies
