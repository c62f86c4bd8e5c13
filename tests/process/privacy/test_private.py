"""Private datasets in whole simulations."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import pytest
import yaml
from rich.console import Console

import hanse
from hanse.common.installed import bundled
from hanse.common.session.session import Session
from hanse.projects.reports import model_matrix, report_sentence
from hanse.results import outcomes, records
from hanse.simulation import budget_plans, summary
from hanse.simulation.local import checkpoints
from hanse.ui import trainings
from tests.fakes import handouts, private_data, waiting
from tests.process import federations, hubs, running

pytestmark = [pytest.mark.process, pytest.mark.slow, pytest.mark.full]

HOSPITALS = bundled.SIMULATIONS / "hospitals"


def simulated(place: Path, *arguments: object) -> dict[str, Any]:
    run = running.simulate(place, *arguments, module="hanse.cli.main")
    assert run.process.returncode == 0, run.diagnostics()
    return run.report


@pytest.mark.promise("Each copy of an app sees only its own persons, and the hub sees none of its failures")
def test_copies_take_turns_with_their_state_while_the_aggregator_dies(tmp_path: Path) -> None:
    scenario = federations.SimulationFiles(
        federations.honest(1),
        {"strategy": federations.strategy(3), "clusters": {"minimum": 1}},
        federations.INITIAL_ARRAYS,
        private_data.CLIENT_APP,
        federations.WITHOUT_SERVER_APP,
    ).write(tmp_path / "scenario")
    (tmp_path / "data").mkdir()
    (tmp_path / "data" / "visits.csv").write_text(private_data.TABLE)
    dataset = federations.dataset(tmp_path / "data", {"table": "$(MOUNT_PATH)/visits.csv"})
    privacy = {
        "recordKey": "patient",
        "parts": 3,
        "copiesAtOnce": 2,
        "replyTime": "WhenReady",
        "turnSeconds": 600,
    }
    dataset["spec"]["privacy"] = privacy
    federations.write_yaml(scenario / "edges" / "edge-1" / "dataset.yaml", dataset)

    outcome = simulated(tmp_path, scenario, "--drill", "aggregator@2")

    results = Path(outcome["results"])
    log = (results / "logs" / "edge-1.client.log").read_text()
    assert len(parts := private_data.parts_in(log, call=3)) == 3
    assert private_data.is_division(parts)
    assert private_data.SECRET in log
    for name in ("rounds.jsonl", "report.json", "logs/aggregator.log", "logs/coordinator.log"):
        assert private_data.SECRET not in (results / name).read_text()
    assert outcome["privacy"]["budgets"][0]["spentEpsilon"] == "3"
    assert outcome["privacy"]["budgets"][0]["missingReplies"] >= 3
    assert [entry["round"] for entry in outcome["metrics"] if "accuracy" in entry["values"]] == [3]

    record, console = records.read(results), Console(record=True)
    interval = trainings.detail(trainings.Entry("run", record, model="model"))["noise"]["Evaluate/accuracy"]
    assert interval in report_sentence.summarize(model_matrix.Matrix(record, model_matrix.Rivals()))
    summary.show(console, outcomes.Outcome(**outcome), checkpoints.Request(directory=str(scenario)))
    assert interval in console.export_text()


@pytest.mark.promise("The hospitals train with epsilon 3 for each patient")
def test_the_hospitals_learn_with_120_copies(tmp_path: Path) -> None:
    privacy = simulated(tmp_path, HOSPITALS, "--private")["privacy"]
    assert [(budget["spentEpsilon"], budget["leftEpsilon"]) for budget in privacy["budgets"]] == [
        ("3", "0")
    ] * 4
    assert "64%" in privacy["meaning"]
    assert privacy["withoutPrivacy"]["accuracy"] > 0.8
    assert privacy["exactMetrics"]["accuracy"] > 0.6, "guessing the commoner answer gives 0.55"


def test_a_new_project_trains_privately_as_it_is(tmp_path: Path) -> None:
    rows = "".join(f"{number % 60},{number % 60 * 2 + number / 100}\n" for number in range(200))
    (tmp_path / "t.csv").write_text(f"weight,dose\n{rows}")
    hanse.new(tmp_path / "study", partition=tmp_path / "t.csv", edges=2)
    training = tmp_path / "study/training.yaml"
    training.write_text(re.sub(r" *num-server-rounds.*\n", "", training.read_text()))
    (tmp_path / "study/edges/privacy.yaml").write_text("{unit: Record, parts: 2, replyTime: WhenReady}")

    run = running.simulate(tmp_path, "study", "--private", module="hanse.cli.main")

    assert run.process.returncode == 0, run.diagnostics()
    outcome = run.report
    assert outcome["rounds"] == 20, "as pyproject.toml states"
    privacy = outcome["privacy"]
    assert [(budget["spentEpsilon"], budget["missingReplies"]) for budget in privacy["budgets"]] == [
        ("3", 0)
    ] * 2
    assert privacy["budgets"][0]["division"] == "data.csv: all parts get line 1 as the header"
    assert list(privacy["exactMetrics"]) == ["loss"]
    assert not (tmp_path / "study/app/columns.json").exists()


def test_a_plan_has_the_runs_of_each_epsilon() -> None:
    settings = ["spec.app.runConfig.num-server-rounds=5"]
    (entry,) = budget_plans.try_epsilons(Session(), str(HOSPITALS), [100], 2, settings)["epsilons"]
    assert [run["accuracy"] > 0.65 for run in entry["runs"]] == [True, True]


async def test_a_running_client_gives_way_to_copies_and_never_returns(tmp_path: Path) -> None:
    manifest = tmp_path / "scenario" / "edges" / "edge-1" / "dataset.yaml"
    (tmp_path / "data").mkdir()
    (tmp_path / "data" / "visits.csv").write_text(private_data.TABLE)

    def declare(**privacy: Any) -> None:
        node_config = yaml.safe_load(manifest.read_text())["spec"]["nodeConfig"] | {"data": "$(MOUNT_PATH)"}
        dataset = federations.dataset(tmp_path / "data", node_config)
        dataset["spec"] |= {"privacy": privacy} if privacy else {}
        federations.write_yaml(tmp_path / "new.yaml", dataset)
        (tmp_path / "new.yaml").replace(manifest)

    async with hubs.federation(tmp_path, 4, ("edge-1.train-2", "edge-2.train-4"), minimum=1) as running:
        client = await running.at_work()
        declare(recordKey="patient", parts=2, turnSeconds=1)
        await running.ended(client)
        await waiting.until_async(lambda: any((tmp_path / "edge-1-state").glob("clients/*/copy-1")))
        declare()
        status = await running.until(lambda status: "start another training" in str(status["clusters"][0]))
    # The hub waits, because the owner may restore the dataset.
    assert (status["clusters"][0]["state"], status["clusters"][0]["reason"]) == (
        "Waiting",
        "DatasetUnavailable",
    )
    assert (tmp_path / "logs/edge-1.log").read_text().count('"client started"') == 2


def write_scans(place: Path, old: str, new: str) -> Path:
    """Return a project with two copies at each edge, and with one change to its app."""
    project = handouts.write_scans(place, ("aarau", "bern", "chur"))
    app = project / "app/scans.py"
    app.write_text(app.read_text().replace("[:20]", "[:9]").replace("[20:]", "[9:]").replace(old, new))
    metrics = '[{name: dice}, {name: error, maximum: "20"}]'
    privacy = f"{{unit: Record, parts: 2, replyTime: WhenReady, metrics: {metrics}}}"
    (project / "edges/privacy.yaml").write_text(privacy)
    training = project / "training.yaml"
    training.write_text(re.sub(r"  model:\n(    .*\n)+", "", training.read_text()))
    return project


def test_a_metric_that_one_site_lacks_is_compared_on_the_others(tmp_path: Path) -> None:
    lacking = '**({"error": 7} if context.node_config["partition-id"] else {})'
    project = write_scans(tmp_path, '"error": errors.mean()', lacking)

    assert simulated(tmp_path, project, "--private")["privacy"]["withoutPrivacy"]["error"] == 7


@pytest.mark.promise("A private simulation in which most copies fail has no result")
@pytest.mark.parametrize(
    ("code", "kind", "counts"),
    [('    arrays = ArrayRecord({"size": Array(read', "train", "12"), ("    errors =", "evaluate", "6")],
)
def test_a_simulation_fails_if_most_copies_do(tmp_path: Path, code: str, kind: str, counts: str) -> None:
    project = write_scans(tmp_path, code, f"    assert len(read(context)) == 50\n{code}")

    run = running.simulate(tmp_path, project, "--private", module="hanse.cli.main")

    assert (run.process.returncode, run.report["state"]) == (1, "Failed"), run.diagnostics()
    assert f"failed in {counts} of their {counts} {kind} replies" in run.report["message"]
