"""Simulations that earlier releases have interrupted in round 3 continue; see `tests/golden`."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest
from safetensors.numpy import load_file

from tests.golden import samples
from tests.process import running

pytestmark = [
    pytest.mark.process,
    pytest.mark.slow,
    pytest.mark.promise("Stored data of every release opens whole"),
]

SUBJECTS = ("interrupted", "clock", "spare", "script", "script-files")
WITH_SNAPSHOTS = ("0.2.0-journal-2", "0.2.0-journal-3", "0.8.0-journal-4", "0.9.0-journal-5")
LAST_WEIGHTS = [samples.WEIGHTS[3]] * 2


def read_first_rounds(results: Path) -> list[tuple[int, str]]:
    """Return when rounds 1 and 2 began. A training that started over would have other times."""
    history = [json.loads(line) for line in (results / "rounds.jsonl").read_text().splitlines()]
    return [(entry["round"], entry["startedAt"]) for entry in history[:2]]


def resume(start, sample: Path, *options: str) -> running.Run:
    (results,) = sample.glob("hanse-runs/*")
    environment = {"XDG_STATE_HOME": str(sample / "user")}
    return start("simulate", "--resume", results, *options, "-o", "json", environment=environment)


def read_weights(run: running.Run) -> list[float]:
    assert run.wait() == 0, run.diagnostics()
    (weights,) = load_file(run.report["model"]["path"]).values()
    return weights.tolist()


@pytest.mark.parametrize(
    "name", [*(name for subject in SUBJECTS for name in samples.list_names(subject)), *WITH_SNAPSHOTS]
)
def test_it_continues_with_the_clients_state(name: str, tmp_path: Path, start) -> None:
    sample = samples.unpack(name, tmp_path)
    (results,) = sample.glob("hanse-runs/*")
    first_rounds = read_first_rounds(results)

    assert read_weights(resume(start, sample)) == LAST_WEIGHTS

    assert read_first_rounds(results) == first_rounds
    assert ("rounds restored" in (results / "logs/aggregator.log").read_text()) == (name in WITH_SNAPSHOTS)
    if name == "0.8.0-journal-4":
        assert (results / "files/log.txt").read_text().split() == ["0", "1", "2", "3"]
    if name == "0.9.0-journal-5":
        last_round = json.loads((results / "rounds.jsonl").read_text().splitlines()[-1])
        assert last_round["phases"]["Evaluate"]["metrics"]["remembered"] == 1 + 2 + 3


def test_a_seed_from_the_clock_is_drawn_again(tmp_path: Path, start) -> None:
    sample = samples.unpack("0.10.0-seed", tmp_path)
    (log,) = sample.glob("hanse-runs/*/logs/aggregator.log")
    (first_weights,) = re.findall(r"first weights: (\d+) (\d+)", log.read_text())

    weights = read_weights(resume(start, sample))

    assert weights == [int(weight) + samples.WEIGHTS[3] for weight in first_weights]


def test_an_app_that_sent_a_recorded_time_diverges_and_may_restart_its_round(tmp_path: Path, start) -> None:
    """0.9.0 gave a restarted app its earlier times. Now it has the real clock, so its config differs."""
    refused = resume(start, samples.unpack("0.9.0-clock-sent", tmp_path / "default"))
    assert refused.wait() == 1, refused.diagnostics()
    assert refused.report["reason"] == "ResumeDiverged"
    assert "RestartRound" in refused.report["message"]

    sample = samples.unpack("0.9.0-clock-sent", tmp_path / "advised")
    restarted = resume(start, sample, "--set", "spec.server.onDivergence=RestartRound")
    assert read_weights(restarted) == LAST_WEIGHTS
