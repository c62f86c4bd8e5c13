"""A simulation whose rounds are traced: its log lines have the ids of the traces."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from tests.fakes import otlp
from tests.process import federations, running

pytestmark = [pytest.mark.process, pytest.mark.slow]


def _lines(log: Path) -> list[dict[str, Any]]:
    return [json.loads(line) for line in log.read_text().splitlines() if line.startswith("{")]


def test_logs_and_traces_can_be_joined(tmp_path: Path) -> None:
    """Lines of the aggregator and of clients have training, round and cluster; those of the aggregator also
    have the round's trace.
    """
    client = federations.CLIENT_APP.replace(
        '    print(f"training round',
        '    import logging; logging.warning("at work")\n    print(f"training round',
    )
    federations.SimulationFiles(federations.honest(2), client_app=client).write(tmp_path / "scenario")
    with otlp.receiving() as collector:
        run = running.simulate(
            tmp_path, tmp_path / "scenario", environment={"OTEL_EXPORTER_OTLP_ENDPOINT": collector.url}
        )
        assert run.process.returncode == 0, run.diagnostics()
        second = collector.wait_for("round 2")
    assert set(collector.parts(second)) == {"Train", "Evaluate"}
    logs = Path(run.report["results"]) / "logs"
    traced = [
        line for line in _lines(logs / "aggregator.log") if line.get("trace_id") == second.trace_id.hex()
    ]
    assert {(line["training"], line["round"]) for line in traced} == {("lab/tiny", 2)}
    (first, _) = [line for line in _lines(logs / "edge-1.client.log") if line["event"] == "at work"]
    assert (first["training"], first["cluster"], first["round"]) == ("lab/tiny", "edge-1", 1)
