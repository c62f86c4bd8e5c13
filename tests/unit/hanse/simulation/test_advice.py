"""A simulation advises no command that needs a cluster."""

from pathlib import Path

import pytest

from coordinator.operator.planning import snapshot
from federation.api import failures
from hanse.results import live_status, outcomes, run_logs

MESSAGES = [
    f"Correct the app, then {failures.restart_on_hub('lab/ward')}.",
    snapshot.way_back("kiel"),
    "The federation has no cluster, 2 needed. Invite one with `hanse token create`.",
    "The cluster has not joined; create a token with `hanse token create --cluster kiel`.",
]


@pytest.mark.parametrize("message", MESSAGES)
async def test_status_and_logs_have_the_steps_of_a_simulation(tmp_path: Path, message: str) -> None:
    writer = live_status.Writer(tmp_path)
    status = {"conditions": [{"message": message}]}
    writer.apply({"type": "ADDED", "object": {"kind": "FederatedTraining", "status": status}})
    writer.close()
    shown = [live_status.read(tmp_path)["training"]["status"]["conditions"][0]["message"]]
    (tmp_path / outcomes.LOGS).mkdir()
    (tmp_path / outcomes.LOGS / "aggregator.log").write_text(message)
    run_logs.read(tmp_path, "", 0, lambda _, line: shown.append(line))
    assert shown[0] == shown[1] and "kubectl" not in shown[0] and "`hanse " not in shown[0]
