"""A simulation fails instead of completing with another model, and --resume continues it in that round."""

import json
from pathlib import Path

import pytest
import yaml
from safetensors.numpy import load_file

from tests.process import federations, running

pytestmark = [pytest.mark.process, pytest.mark.slow]

CLIENT_APP = """
import os, pathlib, shutil

import numpy as np
from flwr.app import Array, ArrayRecord, ConfigRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

app = ClientApp()
SEEN = []


@app.train()
def train(message, context):
    number, name = int(message.content["config"]["server-round"]), context.node_config["name"]
    signals = pathlib.Path(context.run_config["signals"])
    with (signals / name).open("a") as log:
        print(number, file=log)
    if (name, number) == ("edge-3", 2) and (signals / "share-is-gone").exists():
        raise OSError("the share is gone")
    if (name, number) == ("edge-3", 2) and (signals / "volume-is-lost").exists():
        (signals / "volume-is-lost").unlink()
        shutil.rmtree(pathlib.Path.cwd().parent / "kept")
        os._exit(4)
    if (name, number) == ("edge-3", 2) and (signals / "state-is-damaged").exists():
        (signals / "state-is-damaged").unlink()
        for file in pathlib.Path.cwd().parent.glob("kept/state-*"):
            file.write_bytes(b"torn")
        os._exit(4)
    if (name, number) == ("edge-3", 2) and (signals / "client-crashes").exists():
        (signals / "client-crashes").unlink()
        os._exit(4)
    SEEN.append(number)
    calls = context.state.get("kept", {"calls": 0})["calls"] + 1
    context.state["kept"] = ConfigRecord({"calls": calls})
    step = np.float32(calls * int(name[-1]))
    arrays = {key: Array(array.numpy() + step) for key, array in message.content["arrays"].items()}
    content = RecordDict({"arrays": ArrayRecord(arrays), "metrics": MetricRecord({"num-examples": 1})})
    return Message(content, reply_to=message)
"""
"""Each edge adds its number times its count of calls, so three rounds give 2 + 4 + 6. It never evaluates."""


def write_project(place: Path, fault: str, rule: dict | None = None) -> Path:
    (place / fault).touch()
    app = {"source": {"path": "app"}, "runConfig": {"signals": str(place), "rounds": 3}}
    spec = {"app": app, "client": {"maximumRestarts": 1}}
    project = federations.SimulationFiles(federations.honest(3), spec, client_app=CLIENT_APP).write(
        place / "p"
    )
    for file in project.glob("edges/*/*.yaml") if rule else ():
        resources = list(yaml.safe_load_all(file.read_text()))
        for resource in resources:
            if resource["kind"] == "EdgeDataset":
                resource["spec"]["declare"] = {"examples": 1}
            elif resource["kind"] == "EdgePolicy":
                resource["spec"]["rules"][0] |= rule
        file.write_text(yaml.safe_dump_all(resources))
    return project


def fail_in_round_2(place: Path, fault: str, rule: dict | None = None) -> dict:
    project = write_project(place, fault, rule)
    failed = running.complete(place, "simulate", project, "--no-pool", "-o", "json")
    assert failed.process.returncode == 1 and "simulate --resume" in failed.stderr, failed.diagnostics()
    accepts_loss = "--set spec.client.onStateLoss=Continue" in failed.stderr.partition("to continue: ")[2]
    assert accepts_loss == (failed.report["reason"] == "ClientStateLost")
    return failed.report


def resume(place: Path, *settings: str) -> float | str:
    """Return the model's value, or the reason of another failure."""
    resumed = running.complete(place, "simulate", "--resume", "-o", "json", *(f"--set={s}" for s in settings))
    assert resumed.stdout, resumed.diagnostics()
    if resumed.report["state"] != "Completed":
        return resumed.report["reason"]
    assert (place / "edge-1").read_text().split() == ["1", "2", "3"], "no finished work is repeated"
    return float(load_file(resumed.report["model"]["path"])["bias"][0])


def test_it_gives_the_undisturbed_model_when_the_cause_is_gone(tmp_path: Path) -> None:
    report = fail_in_round_2(tmp_path, "share-is-gone")
    assert report["reason"] == "ClientAppFailed" and "edge-3" in report["message"]
    assert resume(tmp_path) == "ClientAppFailed"
    (tmp_path / "share-is-gone").unlink()
    assert resume(tmp_path) == pytest.approx(12)


def test_the_advised_fraction_lets_it_go_on_without_the_edge(tmp_path: Path) -> None:
    message = fail_in_round_2(tmp_path, "share-is-gone")["message"]
    steps = "`hanse simulate --resume`", "`hanse simulate --resume --set spec.round.minimumFraction=0.5`"
    assert message.index(steps[0]) < message.index(steps[1]) < message.index("run the simulation again")
    assert resume(tmp_path, "spec.round.minimumFraction=0.5") == pytest.approx(2 + 3 + (3 + 6 + 6) / 3)


def test_a_lost_state_ends_it_until_the_user_accepts_the_loss(tmp_path: Path) -> None:
    report = fail_in_round_2(tmp_path, "volume-is-lost")
    assert report["reason"] == "ClientStateLost" and "edge-3 had lost" in report["message"]
    assert "set spec.client.onStateLoss to Continue" in report["message"]
    assert resume(tmp_path) == "ClientStateLost"
    assert resume(tmp_path, "spec.client.onStateLoss=Continue") == pytest.approx(2 + (2 + 4 + 3) / 3 + 5)


def test_damaged_state_is_discarded_only_when_the_user_accepts_the_loss(tmp_path: Path) -> None:
    report = fail_in_round_2(tmp_path, "state-is-damaged")
    assert report["reason"] == "ClientStateLost" and "edge-3 cannot read" in report["message"]
    assert "set spec.client.onStateLoss to Continue" in report["message"]
    assert resume(tmp_path, "spec.client.onStateLoss=Continue") == pytest.approx(2 + (2 + 4 + 3) / 3 + 5)


def test_a_gate_that_filters_stops_the_replies_after_a_loss_until_it_is_accepted(tmp_path: Path) -> None:
    rule = {"release": {"arrays": ["*"], "replyIntervalSeconds": 0}}
    report = fail_in_round_2(tmp_path, "volume-is-lost", rule)
    assert "edge-3" in report["message"] and "StateLost" not in json.dumps(report)
    audit = running.complete(
        tmp_path, "audit", "show", report["results"], "--cluster", "edge-3", "-o", "json"
    )
    assert "StateLost" in audit.stdout, audit.diagnostics()
    assert (tmp_path / "edge-3").read_text().split() == ["1", "2", "2"], "no further attempt reaches the app"
    # The stopped answer has counted one call.
    assert resume(tmp_path, "spec.client.onStateLoss=Continue") == pytest.approx(2 + 4 + (3 + 6 + 9) / 3)


def test_a_reset_module_variable_is_no_loss_and_the_card_names_it(tmp_path: Path) -> None:
    project = write_project(tmp_path, "client-crashes")
    done = running.complete(tmp_path, "simulate", project, "--no-pool", "--keep", "run", "-o", "json")
    assert done.report["state"] == "Completed", done.diagnostics()
    card = json.loads((tmp_path / "run/card.json").read_text())
    assert card["reset_variables"] == {"edge-3": ["tiny.client_app.SEEN"]} and not card["state_losses"]
    assert "at edge-3 has reset tiny.client_app.SEEN" in done.report["message"]
    assert float(load_file(tmp_path / "run/model.safetensors")["bias"][0]) == pytest.approx(12)


MINIMUM = {"minimumExamples": 1}
EVALUATION = """

@app.evaluate()
def evaluate(message, context):
    if context.node_config["name"] == "edge-3":
        raise MemoryError("the test set does not fit")
    return Message(RecordDict({"metrics": MetricRecord({"loss": 1.0, "num-examples": 1})}), reply_to=message)
"""


@pytest.mark.parametrize("has_minimum", [False, True])
def test_an_evaluation_that_a_gate_stops_is_missing_unless_the_rule_has_a_minimum(
    tmp_path: Path, has_minimum: bool
) -> None:
    release = {"arrays": ["*"], "metrics": "EachRound", "replyIntervalSeconds": 0}
    project = write_project(tmp_path, "nothing", {"release": release | MINIMUM if has_minimum else release})
    (project / "app/tiny/client_app.py").write_text(CLIENT_APP + EVALUATION)

    done = running.complete(tmp_path, "simulate", project, "--pool", "--keep", "run")

    if has_minimum:
        assert done.process.returncode == 0, done.diagnostics()
        assert "loss 1.000 (2 of 3 clusters)" in done.stdout
        assert "1.000 (2 of 3 clusters)" in running.complete(tmp_path, "models", "describe", "run").stdout
    else:
        report = json.loads((tmp_path / "run/report.json").read_text())
        assert report["reason"] == "ReplyStopped" and "edge-3" in report["message"], done.diagnostics()
