"""A simulation advises no command that needs a cluster."""

import json
from pathlib import Path

import pytest

from hanse.results import live_status, outcomes, resume_advice, run_logs

ON_HUB = "Any words about `hanse token create` and kubectl."
OF_0_8 = "It broke; fix it, then delete the training (kubectl -n lab delete ft ward) and apply it again."
FAILED_ON_0_8 = {
    "phase": "Failed",
    "conditions": [
        {"type": type_, "reason": "QuorumLost", "message": OF_0_8} for type_ in ("Ready", "Failed")
    ],
}


def condition(reason: str, message: str = ON_HUB) -> dict:
    return {"conditions": [{"type": "Ready", "reason": reason, "message": message}]}


def entry(reason: str) -> dict:
    return {"clusters": [{"name": "kiel", "state": "Excluded", "reason": reason, "message": ON_HUB}]}


@pytest.mark.parametrize(
    ("kind", "status", "step"),
    [
        ("FederatedTraining", condition("NoClusterSelected"), "No selected edge has joined yet"),
        ("FederatedTraining", entry("Expelled"), "acceptance: Accepted"),
        ("FederatedTraining", entry("NotAccepted"), "acceptance: Accepted"),
        ("FederatedTraining", FAILED_ON_0_8, "the simulation again"),
        ("EdgeCluster", condition("NotJoined"), "the simulation starts its agent"),
        ("EdgeCluster", condition("AwaitingAcceptance"), "acceptance: Accepted"),
        ("EdgeCluster", condition("Expelled"), "acceptance: Accepted"),
    ],
)
async def test_a_status_has_the_steps_of_a_simulation(tmp_path: Path, kind, status, step) -> None:
    writer = live_status.Writer(tmp_path)
    writer.apply({"type": "ADDED", "object": {"kind": kind, "metadata": {"name": "kiel"}, "status": status}})
    writer.close()
    shown = json.dumps(live_status.read(tmp_path))
    assert step in shown and "kubectl" not in shown and "`hanse " not in shown


def test_the_log_of_an_older_aggregator_has_the_step_of_a_simulation(tmp_path: Path) -> None:
    (tmp_path / outcomes.LOGS).mkdir()
    (tmp_path / outcomes.LOGS / "aggregator.log").write_text(OF_0_8)
    shown = []
    run_logs.read(tmp_path, "", 0, lambda _, line: shown.append(line))
    assert shown == ["It broke; fix it, then run the simulation again."]


def test_the_resume_after_a_missed_deadline_raises_it(tmp_path: Path) -> None:
    failure = {"type": "Failed", "status": "True", "reason": "DeadlineExceeded", "message": "Too late."}
    status = {"phase": "Failed", "conditions": [failure]}
    training = {"spec": {"round": {"deadlineSeconds": 7}}, "status": status}
    (tmp_path / live_status.FILE).write_text(json.dumps({"training": training, "clusters": []}))
    command = resume_advice.suggest_command(tmp_path, "run")
    assert command.endswith("simulate --resume run --set spec.round.deadlineSeconds=70")
