"""Secure aggregation between real processes, of which some are killed."""

from __future__ import annotations

import json
import os
import signal
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any

import numpy as np
import pytest
import yaml
from safetensors.numpy import load_file

from edge_agent.policy.privacy import accountant, budget
from hanse.results import live_status
from tests.process import deaths, federations, masked, patient, running

EXAMPLES = {f"edge-{number}": 50 * number for number in range(1, 8)}
Starter = Callable[..., running.Run]


def scenario(
    place: Path,
    edges: int,
    rounds: int,
    pauses: Iterable[str] = (),
    *,
    has_dropouts: bool = False,
    **changes: Any,
) -> Path:
    run_config = {"rounds": rounds, "signals": str(place), "pauses": " ".join(pauses), "wait-for": 3}
    run_config["num-server-rounds"] = rounds
    spec = {
        "app": {"source": {"path": "app"}, "runConfig": run_config},
        "clusters": {"minimum": 3},
        "privacy": masked.PRIVACY,
        "server": {"maximumRestarts": 10},
    } | (federations.WITH_DROPOUTS if has_dropouts else {})
    defaults = {
        "server_app": masked.SERVER_APP,
        "client_app": masked.CLIENT_APP,
        "policies": {edge: [masked.RULE] for edge in EXAMPLES},
    }
    directory = federations.SimulationFiles(
        federations.honest(edges),
        spec,
        pyproject=masked.PYPROJECT,
        **defaults | changes,
    ).write(place / "scenario")
    for path in directory.glob("edges/*/dataset.yaml"):
        dataset = yaml.safe_load(path.read_text())
        dataset["spec"]["declare"]["examples"] = EXAMPLES[path.parent.name]
        federations.write_yaml(path, dataset)
    return directory


def kill_at(run: running.Run, pause: Path, *names: str) -> None:
    run.until(pause.exists, pause.name)
    pids = [run.pid(name) for name in names]
    for pid in pids:
        os.kill(pid, signal.SIGKILL)
    pause.with_suffix(".go").touch()


def finish(run: running.Run, place: Path, counted: list[list[str]]) -> list[dict[str, Any]]:
    """Read all of the hub's files before it deletes the updates. Check model and history, and return that."""
    results, end = place / "results", place / f"{len(counted)}-End"
    run.until(end.exists, "the last round")
    stored = [*running.files(results / "state" / "coordinator"), *results.glob("logs/*tor.log")]
    masked.assert_hidden(filter(Path.is_file, stored), counted, EXAMPLES)
    kill_at(run, end)
    assert run.wait() == 0, run.diagnostics()
    model = load_file(results / "model.safetensors")
    assert np.abs(model["weights"] - masked.model(counted, EXAMPLES)).max() < 1e-5
    assert model["batches"] == pytest.approx(500 * len(counted))
    rounds = [json.loads(line)["phases"] for line in (results / "rounds.jsonl").read_text().splitlines()]
    assert [list(phases) for phases in rounds] == [["Train"]] * len(counted)
    metrics = [phases["Train"].get("metrics", {}) for phases in rounds]
    assert metrics == [{}] * (len(counted) - 1) + [{"train-error": pytest.approx(0.25)}]
    clusters = [phases["Train"]["clusters"] for phases in rounds]
    assert [
        [edge for edge in replies if replies[edge]["outcome"] == "Reported"] for replies in clusters
    ] == counted
    return clusters


@pytest.mark.full
def test_the_hub_stores_only_masked_updates(start: Starter, tmp_path: Path) -> None:
    directory = scenario(tmp_path, 3, 2, ["2-Unmask", "2-End"])
    run = start("simulate", directory, "--keep", tmp_path / "results", "-o", "json")
    kill_at(run, tmp_path / "2-Unmask", "aggregator")
    finish(run, tmp_path, [list(EXAMPLES)[:3]] * 2)
    card = json.loads((tmp_path / "results" / "card.json").read_text())
    assert card["protection"] == {"masks": True, "noise_at": []}


RECORDING_MOD = """
def record(message, context, call_next):
    import pathlib
    name = f"{context.node_id}.{context.node_config.get('hanse.masked', False)}"
    pathlib.Path(context.run_config["signals"], f"told-{name}").touch()
    return call_next(message, context)
app = ClientApp(mods=[record])
"""


@pytest.mark.slow
@pytest.mark.promise("Masks that only the hub asks for lift no limit of the check of disclosure")
@pytest.mark.parametrize(("rule", "suffix"), [({"name": "all"}, ".False"), (masked.RULE, ".True")])
def test_an_app_relies_only_on_masks_that_its_owner_demands(
    rule: dict[str, Any], suffix: str, start: Starter, tmp_path: Path
) -> None:
    client_app = masked.CLIENT_APP.replace("app = ClientApp()", RECORDING_MOD)
    directory = scenario(tmp_path, 3, 1, client_app=client_app, policies={edge: [rule] for edge in EXAMPLES})
    run = start("simulate", directory, "-o", "json")
    assert run.wait() == 0, run.diagnostics()
    assert [path.suffix for path in tmp_path.glob("told-*")] == [suffix] * 3


@pytest.mark.full
def test_aggregator_and_gate_resume_in_each_step(start: Starter, tmp_path: Path) -> None:
    pauses = [f"2-{step}" for step in masked.STEPS]
    directory = scenario(tmp_path, 3, 2, [*pauses, "2-End"])
    run = start("simulate", directory, "--keep", tmp_path / "results", "-o", "json")
    for pause in pauses:
        kill_at(run, tmp_path / pause, "aggregator", "edge-2.gate")
    finish(run, tmp_path, [list(EXAMPLES)[:3]] * 2)


@pytest.mark.full
def test_a_cluster_dies_in_each_step_and_the_model_is_that_of_those_that_count(
    start: Starter, tmp_path: Path
) -> None:
    pauses, edges = [f"{number}-{step}" for number, step in enumerate(masked.STEPS, 1)], list(EXAMPLES)
    directory = scenario(tmp_path, 7, 5, [*pauses, "5-Unmask", "5-End"], has_dropouts=True)
    grace = {patient.GRACE_VARIABLE: "2"}
    run = start("simulate", directory, "--keep", tmp_path / "results", "-o", "json", environment=grace)
    for pause, edge in zip(pauses, edges, strict=False):
        kill_at(run, tmp_path / pause, f"{edge}.gate", edge)
    kill_at(run, tmp_path / "5-Unmask", "aggregator")
    history = finish(run, tmp_path, [edges[1:], edges[2:], edges[2:], edges[3:], edges[4:]])
    assert history[0]["edge-1"]["outcome"] == history[1]["edge-2"]["outcome"] == "LinkLost"


@pytest.mark.full
def test_deaths_in_the_middle_of_steps_and_snapshots_change_no_bit(start: Starter, tmp_path: Path) -> None:
    directory = scenario(tmp_path, 3, 4)
    visits = {
        "reply-received": 2,
        "batch-sent": 4,
        "reply-written": 19,
        "batch-closed": 12,
        "snapshot-counts": 1,
    }
    plan = deaths.Plan(
        tmp_path, {f"aggregator.{name}": visit for name, visit in visits.items()}, deaths.EACH_ROUND
    )
    digests = set()
    for environment in ({}, plan.environment):
        run = start("simulate", directory, "-o", "json", environment=environment)
        assert run.wait() == 0, run.diagnostics()
        digests.add(run.report["model"]["sha256"])
    plan.assert_reached()
    assert len(digests) == 1


@pytest.mark.full
def test_a_round_with_too_few_gates_left_ends_the_training_with_their_names(
    start: Starter, tmp_path: Path
) -> None:
    directory = scenario(tmp_path, 3, 2, ["2-Arrivals"], has_dropouts=True)
    run = start("simulate", directory, "-o", "json", environment={patient.GRACE_VARIABLE: "2"})
    kill_at(run, tmp_path / "2-Arrivals", "edge-3.gate", "edge-3")
    assert run.wait() == 1
    assert "at round 2: 2 gates have signed, 3 must. Missing: edge-3" in run.report["message"]
    assert "The model of round 1 is kept" in run.report["message"]


@pytest.mark.full
@pytest.mark.parametrize(
    ("server_app", "cause"),
    [
        (masked.SERVER_APP.replace("FedAvg", "FedMedian"), "FedMedian needs each cluster's own update"),
        (masked.OWN_START, "The ServerApp reads single updates"),
        (masked.OLDER_SERVER_APP, "Flower's older API"),
    ],
    ids=["Flower's", "in an own start", "older API"],
)
def test_a_median_is_refused(start: Starter, tmp_path: Path, server_app: str, cause: str) -> None:
    run = start("simulate", scenario(tmp_path, 3, 1, server_app=server_app), "-o", "json")
    assert run.wait() == 1
    assert cause in run.report["message"]
    assert not run.report.get("model")


@pytest.mark.promise("With masks, sums of counts are exact, and an app's own median is refused.")
def test_an_own_loop_gets_sums_and_averages_but_no_median(start: Starter, tmp_path: Path) -> None:
    directory = scenario(tmp_path, 3, 2, server_app=masked.OWN_LOOP, client_app=masked.COUNTING_CLIENT_APP)
    run = start("simulate", directory, "-o", "json")
    assert run.wait() == 1
    assert run.report["reason"] == "SingleUpdatesNeeded", run.diagnostics()
    assert "The ServerApp reads single updates (server_app.py:" in run.report["message"]
    assert "secure aggregation drops the app's lists" in run.report["message"]
    assert_own_results(tmp_path)


def assert_own_results(place: Path) -> None:
    results = json.loads((place / "own.json").read_text())
    assert results["sites"] == 3
    assert results["query"] == results["train"] == [6, 0, 3 * 2**55 + 6]
    assert results["beside"] == [1.5, -0.75]
    assert results["weights"] == pytest.approx([(50 + 200 + 450) / 300] * 5, rel=1e-5)


@pytest.mark.full
def test_an_own_loop_resumes_and_is_told_what_masks_have_changed(start: Starter, tmp_path: Path) -> None:
    directory = scenario(tmp_path, 3, 1, server_app=masked.OWN_LOOP, client_app=masked.COUNTING_CLIENT_APP)
    plan = deaths.Plan(tmp_path, {"aggregator.batch-closed": 13}, deaths.EACH_ROUND)
    run = start("simulate", directory, "-o", "json", environment=plan.environment)
    assert run.wait() == 0, run.diagnostics()
    assert_own_results(tmp_path)
    for note in (
        "Its models follow from that average",
        "only their sum is real",
        "Secure aggregation rounded floats",
    ):
        assert note in run.report["message"]


@pytest.mark.full
def test_a_cluster_whose_release_has_other_arrays_is_left_out(start: Starter, tmp_path: Path) -> None:
    rule = masked.RULE | {"release": {"arrays": ["weights"], "replyIntervalSeconds": 0}}
    edges = list(EXAMPLES)[:3]
    directory = scenario(tmp_path, 4, 2, has_dropouts=True, policies={edge: [rule] for edge in edges})
    run = start("simulate", directory, "-o", "json")
    assert run.wait() == 0, run.diagnostics()
    assert "its arrays differ from those of most others" in run.cluster("edge-4")["message"]
    model = load_file(run.report["model"]["path"])
    assert np.abs(model["weights"] - masked.model([edges] * 2, EXAMPLES)).max() < 1e-5
    assert model["batches"] == 0


@pytest.mark.full
def test_gates_of_failed_apps_help_to_unmask_and_a_latecomer_is_no_member(
    start: Starter, tmp_path: Path
) -> None:
    policies = {edge: [masked.RULE] for edge in EXAMPLES} | {"edge-6": None}
    directory = scenario(tmp_path, 6, 2, ["1-End", "2-End"], has_dropouts=True, policies=policies)
    results = tmp_path / "results"
    failing = masked.CLIENT_APP.replace(
        "    seed =", '    assert context.node_config["name"] < "edge-4"\n    seed ='
    )
    (directory / "app" / "tiny" / "client_app.py").write_text(failing)
    run = start("simulate", directory, "--keep", results, "-o", "json")
    run.until((tmp_path / "1-End").exists, "the first round")
    resources = results / "state" / "edges" / "edge-6" / "resources"
    federations.write_yaml(resources / "late.yaml", federations.policy([masked.RULE]))

    def is_ready() -> bool:
        clusters = live_status.read(results)["training"]["status"]["clusters"]
        return any((cluster["name"], cluster["state"]) == ("edge-6", "Ready") for cluster in clusters)

    run.until(is_ready, "the latecomer")
    kill_at(run, tmp_path / "1-End")
    history = finish(run, tmp_path, [list(EXAMPLES)[:3]] * 2)
    assert "edge-6" not in history[1]
    assert run.cluster("edge-6")["reason"] == "NotAMember"


@pytest.mark.full
@pytest.mark.parametrize("are_known", [True, False])
def test_shares_of_noise_suffice_after_a_drop_out_and_need_known_members(
    start: Starter, tmp_path: Path, are_known: bool
) -> None:
    directory = scenario(
        tmp_path, 4, 1, ["1-View"], has_dropouts=True, **({} if are_known else {"policies": {}})
    )
    for edge in (directory / "edges").iterdir():
        (edge / "data" / "rows.csv").write_text("a,b\n" + "1,2\n" * 40)
        dataset = yaml.safe_load((edge / "dataset.yaml").read_text())
        dataset["spec"] |= {
            "declare": {"examples": 40},
            "nodeConfig": {"name": edge.name, "table": "$(MOUNT_PATH)/rows.csv"},
            "privacy": {
                "unit": "Record",
                "parts": 2,
                "epsilon": "1",
                "noise": "Shared",
                "replyTime": "WhenReady",
                "turnSeconds": 600,
            },
        }
        federations.write_yaml(edge / "dataset.yaml", dataset)
    run = start("simulate", directory, "-o", "json", environment={patient.GRACE_VARIABLE: "2"})
    kill_at(run, tmp_path / "1-View", "edge-4.gate", "edge-4")
    assert run.wait() == 0, run.diagnostics()
    sensitivity = 2 * 0.1 / 2
    sigma = sensitivity / (accountant.compute_cost(1, 1e-5) * (1 - budget.METRICS_SHARE)) ** 0.5
    total = 3 * load_file(run.report["model"]["path"])["weights"]
    assert total.std() == pytest.approx(sigma if are_known else sigma * 3**0.5, rel=0.04)
