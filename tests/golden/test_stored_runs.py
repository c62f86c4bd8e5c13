"""The results of simulations that earlier releases have run."""

from __future__ import annotations

import csv
import hashlib
import json
from pathlib import Path

import numpy as np
import pytest

from federation.apps import pretrained_files
from federation.models import personal_state, round_history, stored_models
from hanse.results import records
from tests.fakes import terminal
from tests.golden import samples

pytestmark = pytest.mark.promise("Stored data of every release opens whole")


def digest_files(directory: Path) -> dict[Path, str]:
    files = (path for path in directory.rglob("*") if path.is_file())
    return {path: hashlib.sha256(path.read_bytes()).hexdigest() for path in files}


@pytest.mark.parametrize("name", samples.list_names("run"))
def test_a_run_opens_with_its_model_and_metrics_and_stays_unchanged(name: str, tmp_path: Path) -> None:
    run = samples.unpack(name, tmp_path) / "run"
    before = digest_files(run)

    record = records.of_directory(run).with_model()
    model = stored_models.open_model(run)

    assert (record.training.full_name, record.state, record.rounds) == ("lab/tiny", "Completed", 3)
    assert record.message == "All 3 rounds are done."
    assert record.metrics == {"loss": pytest.approx(samples.LOSSES[3], rel=1e-4)}
    assert record.kept_phases["Evaluate"].metrics == {"loss": pytest.approx(samples.LOSSES[3], rel=1e-4)}
    assert record.examples == dict.fromkeys(samples.STEPS, 10)
    assert {cluster.name: cluster.state for cluster in record.training.clusters} == dict.fromkeys(
        samples.STEPS, "Completed"
    )
    assert {key: array.tolist() for key, array in model.arrays.items()} == {
        "weights": [samples.WEIGHTS[3]] * 2
    }
    assert (model.app is not None) == (run / "app.fab").exists()
    stored_card = json.loads((run / "card.json").read_text())
    assert samples.list_losses(stored_card, json.loads(json.dumps(model.card))) == []
    assert digest_files(run) == before


@pytest.mark.parametrize("name", [name for name in samples.list_names("run") if name != "0.1.0-first-run"])
def test_a_history_has_every_stored_value(name: str, tmp_path: Path) -> None:
    run = samples.unpack(name, tmp_path) / "run"
    stored = [json.loads(line) for line in (run / "rounds.jsonl").read_text().splitlines()]

    history = records.of_directory(run).history

    losses = {entry.round: entry.phases["Evaluate"].metrics["loss"] for entry in history}
    assert losses == pytest.approx(samples.LOSSES, rel=1e-4)
    assert samples.list_losses(stored, [json.loads(round_history.to_line(entry)) for entry in history]) == []


@pytest.mark.slow
@pytest.mark.parametrize("name", samples.list_names("run"))
def test_a_run_gets_a_report(name: str, tmp_path: Path) -> None:
    run = samples.unpack(name, tmp_path) / "run"
    result = terminal.hanse("report", run, "--to", tmp_path / "report.html")
    assert result.exit_code == 0, result.output
    page = (tmp_path / "report.html").read_text()
    assert json.loads((run / "card.json").read_text())["sha256"] in page
    assert "0.04" in page


@pytest.mark.parametrize("name", samples.list_names("failed"))
def test_a_failed_run_keeps_its_cause_and_its_last_model(name: str, tmp_path: Path) -> None:
    run = samples.unpack(name, tmp_path) / "run"
    record = records.of_directory(run)
    assert record.state == "Failed"
    assert "array weights is nan at element 0" in record.message
    assert "The model of round 2 is kept." in record.message
    assert stored_models.open_model(run).arrays["weights"].tolist() == [samples.WEIGHTS[2]] * 2


@pytest.mark.parametrize("name", samples.list_names("private"))
def test_a_private_run_keeps_its_notes_and_is_known_to_have_noise(name: str, tmp_path: Path) -> None:
    record = records.of_directory(samples.unpack(name, tmp_path) / "run")
    assert (record.notes.name, record.notes.note) == ("first", "With noise")
    assert record.notes.tags == ("private", "small")
    assert record.has_noise


def test_a_study_has_the_coefficients_of_its_rows(tmp_path: Path) -> None:
    sample = samples.unpack("0.4.0-study", tmp_path)
    (run,) = sample.glob("hanse-runs/*")
    rows = list(csv.DictReader((sample / "patients.csv").read_text().splitlines()))
    slope, _ = np.polyfit([float(row["age"]) for row in rows], [float(row["score"]) for row in rows], 1)

    files = stored_models.open_model(run).open_files(tmp_path)
    result = terminal.hanse("report", run, "--to", tmp_path / "report.html")

    terms = csv.DictReader((files / "coefficients.csv").read_text().splitlines())
    assert [float(term["estimate"]) for term in terms if term["term"] == "age"] == [
        pytest.approx(slope, 1e-4)
    ]
    assert result.exit_code == 0, result.output
    assert f"{slope:.2f}" in (tmp_path / "report.html").read_text()


def test_an_adapter_keeps_its_configuration(tmp_path: Path) -> None:
    run = samples.unpack("0.6.0-pretrained", tmp_path) / "run"
    model = stored_models.open_model(run)
    configuration = model.open_files(tmp_path) / "pretrained/adapter_config.json"
    assert json.loads(configuration.read_text()) == {"peft_type": "LORA"}
    assert model.arrays["weights"].tolist() == [samples.WEIGHTS[3]] * 2
    assert pretrained_files.are_in(run)


def test_each_edge_has_its_personal_state(tmp_path: Path) -> None:
    run = samples.unpack("0.12.0-personal", tmp_path) / "run"
    sha256 = hashlib.sha256((run / "model.safetensors").read_bytes()).hexdigest()
    states = {
        edge: personal_state.read(personal_state.locate_in_run(run, edge), sha256, "numbers")
        for edge in personal_state.list_edges(run)
    }
    assert {edge: state["offset"]["step"].item() for edge, state in states.items()} == samples.STEPS
