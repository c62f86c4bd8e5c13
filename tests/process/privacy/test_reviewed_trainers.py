"""Reviewed trainers in whole simulations: with masks and shared noise, beside copies, and through a crash."""

from __future__ import annotations

import math
from pathlib import Path

import numpy as np
import pytest
from safetensors import numpy as safetensors

from edge_agent.policy.privacy import accountant
from hanse.simulation.local import reviewed_apps
from tests.fakes import private_data, trainers
from tests.process import federations, running

pytestmark = [pytest.mark.process, pytest.mark.slow]

ROUNDS, EPSILON, PERSONS = 3, 50, len(private_data.PERSONS)
RULE = {"name": "trainer", "apps": {"digests": [reviewed_apps.PLACEHOLDER]}}

INITIAL_ARRAYS = federations.INITIAL_ARRAYS.partition("def arrays")[0] + (
    "def arrays():\n    return {'weights': np.zeros(20_000)}\n"
)


@pytest.mark.full
@pytest.mark.promise("Reviewed trainers share their noise under masks, and train together with copies")
@pytest.mark.parametrize("has_copies", [False, True])
def test_the_model_has_the_charged_noise_despite_a_crash(tmp_path: Path, has_copies: bool) -> None:
    masks = {"secureAggregation": {"knownMembers": 3}}
    rules = {edge: [RULE | {"privacy": masks | {"trainer": "Reviewed"}}] for edge in federations.honest(3)}
    if has_copies:
        rules["edge-3"] = [{"name": "any-app", "privacy": masks}]
    spec = {
        "strategy": federations.strategy(ROUNDS) | {"name": "FedAvg"},
        "clusters": {"minimum": 3},
        "privacy": {"secureAggregation": "Required"},
    }
    scenario = federations.SimulationFiles(
        federations.honest(3),
        spec,
        INITIAL_ARRAYS,
        trainers.CLIENT_APP,
        federations.WITHOUT_SERVER_APP,
        rules,
    ).write(tmp_path / "scenario")
    (tmp_path / "data").mkdir()
    (tmp_path / "data" / "visits.csv").write_text(private_data.TABLE)
    dataset = federations.dataset(tmp_path / "data", {"table": "$(MOUNT_PATH)/visits.csv"})
    dataset["spec"]["declare"]["examples"] = PERSONS
    dataset["spec"]["privacy"] = {
        "recordKey": "patient",
        "parts": 2,
        **({} if has_copies else {"noise": "Shared"}),
        "epsilon": str(EPSILON),
        "replyTime": "WhenReady",
        "turnSeconds": 600,
    }
    for edge in rules:
        federations.write_yaml(scenario / "edges" / edge / "dataset.yaml", dataset)

    run = running.simulate(tmp_path, scenario, "--pool", "--drill", "aggregator@2", module="hanse.cli.main")

    assert run.process.returncode == 0, run.diagnostics()
    budgets = run.report["privacy"]["budgets"]
    assert [(budget["spentEpsilon"], budget["missingReplies"]) for budget in budgets] == [
        (str(EPSILON), 0)
    ] * 3
    assert budgets[0]["division"] == (
        f"the trainer gets {PERSONS} persons; {2 * PERSONS} different keys count as {PERSONS} persons, "
        "for example 11 and P-0011 as one"
    )
    if not has_copies:
        deviation = 1 / PERSONS / math.sqrt(0.1 * accountant.compute_cost(EPSILON, 1e-5))
        assert run.report["privacy"]["noise"]["edge-1"]["accuracy"]["deviation"] == pytest.approx(deviation)
        words = ("handout", scenario, "--purpose", "Risk", "--run", tmp_path / run.report["results"])
        (tmp_path / "second").mkdir()
        assert running.complete(tmp_path / "second", *words, module="hanse.cli.main").process.returncode == 0
        steps = (scenario / "handout/owners/edge-1.yaml").read_text().replace("\n# ", " ")
        assert "add --share-noise" in steps and f"epsilon {EPSILON} per person becomes" in steps
        assert "limitsFrom: Approval" in steps and "noise: Shared" not in steps
        assert "metricNames:\n    - accuracy\n" in (scenario / "handout/training.yaml").read_text()
    weights = safetensors.load_file(run.report["model"]["path"])["weights"]
    of_one_sum = 2 * 0.1 * math.sqrt(ROUNDS / (0.9 * accountant.compute_cost(EPSILON, 1e-5)))
    variance = 2 / PERSONS**2 + 1 / 2**2 if has_copies else 1 / PERSONS**2
    deviation = of_one_sum * math.sqrt(ROUNDS * variance) / 3
    assert np.std(weights[1:]) == pytest.approx(deviation, rel=0.03)
    assert weights[0] == pytest.approx(0.1 * ROUNDS, abs=6 * deviation)
