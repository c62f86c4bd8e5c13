"""What reaches an MLflow server, and what happens if it is down or a process ends halfway."""

from __future__ import annotations

import dataclasses
import json
import math
import pathlib
import sys

import numpy as np
import pytest
import safetensors.numpy
import yaml

from coordinator.models.runs import Record
from coordinator.tracker import export, mlflow_client, mlflow_records, mlflow_requests, wandb_export
from federation.models import round_history
from tests.fakes import mlflow, wandb

STARTED = 1_766_000_000.0
RUNNING = mlflow.record("uid-1", "cardiology/hospitals", "Running", STARTED)
ENDED = mlflow.record("uid-1", "cardiology/hospitals", "Completed", STARTED, STARTED + 60, "All is done.")
TARGET = export.Target.of(RUNNING.run)
CONFIGURATION = {
    "appDigest": "sha256:5f",
    "runConfig": {"learning-rate": 0.3, "verbose": True},
    "strategy": {"name": "FedAdam", "rounds": 3, "parameters": {"eta": 0.1}},
    "versions": {"flwr": "1.42"},
}
CUT_SHORT = round_history.Round(2, STARTED + 1.5, 0.1, {"Train": round_history.Phase(metrics={"loss": 0.9})})


def ended_early(phase: str) -> Record:
    return mlflow.record("uid-1", "cardiology/hospitals", phase, STARTED, STARTED + 2, "It has ended early.")


def a_round(number: int, clusters: int = 1, accuracy: float = 0.5) -> round_history.Round:
    """One with a training phase and an evaluation."""
    replies = {
        f"edge-{n}": round_history.Reply("Reported", examples=10, seconds=0.5, metrics={"loss": 0.1})
        for n in range(clusters)
    }
    train = round_history.Phase(metrics={"loss": 0.2}, clusters=replies)
    evaluation = round_history.Phase(metrics={"accuracy": accuracy})
    return round_history.Round(number, STARTED + number, 1.0, {"Train": train, "ServerEvaluate": evaluation})


def record(directory: pathlib.Path, *rounds: round_history.Round) -> None:
    """Append rounds as the aggregator does."""
    with (directory / round_history.FILE).open("a") as file:
        file.writelines(f"{round_history.to_line(finished)}\n" for finished in rounds)


def store_model(directory: pathlib.Path) -> str:
    """Write a model with its card. Return the card's SHA-256."""
    safetensors.numpy.save_file({"bias": np.zeros(3)}, directory / "model.safetensors")
    card = {
        "training": RUNNING.run,
        "round": 3,
        "sha256": "ab" * 32,
        "uid": RUNNING.training.uid,
        "dataset": "d",
    }
    (directory / "card.json").write_text(json.dumps(card | {"configuration": CONFIGURATION}))
    return "ab" * 32


async def send(
    server: mlflow.Server, training: Record, directory: pathlib.Path, **credentials: str
) -> export.Logged:
    async with mlflow_client.connect(server.url, credentials) as client:
        return await export.export(client, TARGET, training, directory, CONFIGURATION)


async def test_a_training_is_logged_while_it_runs_and_completed_after_its_end(tmp_path: pathlib.Path) -> None:
    """Configuration, metrics by round and cluster, then the model as a registered version. All of it once,
    although each export starts without any memory.
    """
    record(tmp_path, a_round(1), a_round(2))
    with mlflow.serve() as server:
        logged = await send(server, RUNNING, tmp_path)
        assert logged.round == 2
        (name, run), *other_runs = server.runs.items()
        assert not other_runs
        assert (run["name"], run["status"]) == ("hospitals", "RUNNING")
        assert run["parameters"]["learning-rate"] == "0.3"
        assert run["parameters"]["strategy"] == "FedAdam"
        assert run["parameters"]["strategy.eta"] == "0.1"
        assert run["tags"]["hanse.version.flwr"] == "1.42"

        record(tmp_path, a_round(3, accuracy=math.nan))
        sha256 = store_model(tmp_path)
        logged = await send(server, ENDED, tmp_path)
        again = await send(server, ENDED, tmp_path)

        assert logged == again
        assert (logged.round, logged.version) == (3, "1")
        assert logged.url == f"{server.url}/#/experiments/{run['experiment']}/runs/{name}"
        assert server.points(name, "server-evaluate/accuracy") == [(1, 0.5), (2, 0.5), (3, "NaN")]
        assert server.points(name, "clusters/edge-0/train/loss") == [(1, 0.1), (2, 0.1), (3, 0.1)]
        assert server.points(name, "clusters/edge-0/train/examples") == [(1, 10.0), (2, 10.0), (3, 10.0)]
        assert run["status"] == "FINISHED"
        assert run["tags"][mlflow_records.MODEL_TAG] == sha256
        (version,) = server.models["cardiology.hospitals"]
        assert version["source"] == f"mlflow-artifacts:/{run['experiment']}/{name}/artifacts/model"
        model = f"{run['experiment']}/{name}/artifacts/model"
        assert server.files[f"{model}/model.safetensors"] == (tmp_path / "model.safetensors").read_bytes()
        described = yaml.safe_load(server.files[f"{model}/MLmodel"])
        assert described["run_id"] == name


@pytest.mark.parametrize("phase", ["Failed", "Stopped"])
@pytest.mark.parametrize("exports", [1, 3])
async def test_the_round_that_a_resume_repeats_is_logged(
    tmp_path: pathlib.Path, phase: str, exports: int
) -> None:
    record(tmp_path, a_round(1), CUT_SHORT)
    with mlflow.serve() as server:
        await send(server, RUNNING, tmp_path)
        for _ in range(exports):
            assert (await send(server, ended_early(phase), tmp_path)).round == 2
        (name,) = server.runs
        assert server.runs[name]["tags"][mlflow_records.ROUNDS_TAG] == "1"
        record(tmp_path, a_round(2, accuracy=0.6), a_round(3, accuracy=0.7))
        await send(server, ENDED, tmp_path)
        assert server.points(name, "server-evaluate/accuracy") == [(1, 0.5), (2, 0.6), (3, 0.7)]


def test_wandb_gets_the_round_that_a_resume_repeats(
    tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    service = wandb.Package(entities={"team"})
    monkeypatch.setitem(sys.modules, "wandb", service)
    record(tmp_path, a_round(1), CUT_SHORT)
    for _ in range(2):
        wandb_export.send("wandb://team/heart", ended_early("Failed"), tmp_path, CONFIGURATION)
    (run,) = service.runs.values()
    assert run.summary["train/loss"] == 0.9

    record(tmp_path, a_round(2, accuracy=0.6), a_round(3, accuracy=0.7))
    wandb_export.send("wandb://team/heart", ENDED, tmp_path, CONFIGURATION)
    accuracies = [(step, values.get("server-evaluate/accuracy")) for step, values in run.history]
    assert accuracies == [(1, 0.5), (2, 0.6), (3, 0.7)]


async def test_many_metrics_fit_into_mlflows_requests(tmp_path: pathlib.Path) -> None:
    """A request takes 1,000 metrics. One round of 600 clusters has more."""
    record(tmp_path, a_round(1, clusters=600), *(a_round(number, clusters=20) for number in range(2, 30)))
    with mlflow.serve() as server:
        assert (await send(server, RUNNING, tmp_path)).round == 29
        (name,) = server.runs
        assert server.points(name, "clusters/edge-599/train/loss") == [(1, 0.1)]
        assert len(server.points(name, "clusters/edge-0/train/loss")) == 29


async def test_the_tag_fits_beside_a_thousand_metrics(tmp_path: pathlib.Path) -> None:
    """MLflow counts metrics and tags together. A round has as many metrics as divide 1,000."""
    template = a_round(1)
    missing = 25 - len(mlflow_records.metrics(template, STARTED))
    evaluation = round_history.Phase(metrics={f"score-{index}": 0.5 for index in range(missing + 1)})
    phases = {**template.phases, "ServerEvaluate": evaluation}
    rounds = [dataclasses.replace(template, round=number, phases=phases) for number in range(1, 46)]
    assert len(mlflow_records.metrics(rounds[0], STARTED)) == 25
    record(tmp_path, *rounds)
    with mlflow.serve() as server:
        assert (await send(server, RUNNING, tmp_path)).round == 45
        (name,) = server.runs
        assert len(server.points(name, "train/loss")) == 45


async def test_what_a_tracker_missed_is_sent_later(tmp_path: pathlib.Path) -> None:
    """While it is down, the error reports it, with the next step."""
    record(tmp_path, a_round(1))
    with mlflow.serve() as server:
        await send(server, RUNNING, tmp_path)
        server.answers = False
        record(tmp_path, a_round(2))
        with pytest.raises(mlflow_client.TrackerFailed, match=r"cannot be reached.*Start it") as failed:
            await send(server, RUNNING, tmp_path)
        assert failed.value.reason == "TrackerUnreachable"
        server.answers = True
        assert (await send(server, RUNNING, tmp_path)).round == 2
        (name,) = server.runs
        assert [step for step, _ in server.points(name, "train/loss")] == [1, 2]


async def test_a_server_with_users(tmp_path: pathlib.Path) -> None:
    """Without credentials the error names the variables."""
    record(tmp_path, a_round(1))
    with mlflow.serve(password="s3cret") as server:
        with pytest.raises(mlflow_client.TrackerFailed, match=mlflow_requests.USERNAME) as failed:
            await send(server, RUNNING, tmp_path)
        assert failed.value.reason == "TrackerRefused"
        variables = {mlflow_requests.USERNAME: "hanse", mlflow_requests.PASSWORD: "s3cret\n"}
        assert (await send(server, RUNNING, tmp_path, **variables)).round == 1


def test_names_that_mlflow_accepts() -> None:
    """Slashes make groups in its interface; other characters than its own are replaced."""
    assert mlflow_records.name_of("evaluate/F1 (macro) é") == "evaluate/F1 _macro_ _"
    assert mlflow_records.name_of("/../a//b/") == "a/b"
    assert len(mlflow_records.name_of("x" * 300)) == 250
    assert mlflow_records.name_of("") == "_"


def test_the_signature_that_an_app_declares() -> None:
    """It has the data types of Hanse's model service, and MLflow's format."""
    declared = {"inputs": {"age": "FP64", "scan": ["FP32", [-1, 28, 28]]}, "outputs": {"risk": "FP64"}}
    signature = mlflow_records.signature({"tool": {"hanse": {"signature": declared}}})
    assert signature is not None
    assert json.loads(signature["inputs"])[1] == {
        "name": "scan",
        "type": "tensor",
        "tensor-spec": {"dtype": "float32", "shape": [-1, 28, 28]},
    }
    assert mlflow_records.signature({"tool": {"hanse": {"predictor": "heart.serve:load"}}}) is None
    wrong = {"tool": {"hanse": {"signature": {"inputs": {"age": "double"}}}}}
    with pytest.raises(mlflow_records.SignatureInvalid, match="age is 'double'; write"):
        mlflow_records.signature(wrong)


def test_inputs_with_one_value_for_a_row_are_columns() -> None:
    declared = {"inputs": {"age": "FP64", "ward": "BYTES"}, "outputs": {"risk": "FP64"}}
    signature = mlflow_records.signature({"tool": {"hanse": {"signature": declared}}}) or {}
    types = {key: [column["type"] for column in json.loads(spec)] for key, spec in signature.items()}
    assert types == {"inputs": ["any", "any"], "outputs": ["double"]}


@pytest.mark.parametrize("inputs", [["age"], {"age": 3}, {"age": [["FP64"], []]}, {"age": ["FP64", ["n"]]}])
def test_a_malformed_signature_is_one_sentence(inputs: object) -> None:
    with pytest.raises(mlflow_records.SignatureInvalid, match="write "):
        mlflow_records.signature({"tool": {"hanse": {"signature": {"inputs": inputs}}}})


def test_a_model_never_requires_hanse_or_a_url() -> None:
    declared = ["Hanse[mcp]>=0.2", "hanse-tools", "own @ https://me:secret@git.example/own", "torch>=2"]
    dependencies = mlflow_records.dependencies({"project": {"dependencies": declared}})
    assert dependencies == (["hanse-tools", "torch>=2"], ["Hanse", "own"])


def test_a_file_is_a_binary_column_of_the_signature() -> None:
    declared = {"inputs": {"scan": "FILE", "factor": "FP64"}, "outputs": {"mask": "FILE"}}
    signature = mlflow_records.signature({"tool": {"hanse": {"signature": declared}}})
    types = {key: [column["type"] for column in json.loads(text)] for key, text in signature.items()}
    assert types == {"inputs": ["binary", "double"], "outputs": ["binary"]}
