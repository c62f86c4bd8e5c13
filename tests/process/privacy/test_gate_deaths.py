"""Gates as processes: killed in the middle of a transfer, or holding a training at its daily limit."""

from __future__ import annotations

import asyncio
import os
import signal
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from federation.audit import events, files
from federation.system import forkserver
from tests.chaos import faults, federation, injection, judging, scenario
from tests.fakes import waiting
from tests.process import counting, hubs

pytestmark = [pytest.mark.process, pytest.mark.slow]

SHAPE = faults.Shape(edges=2, rounds=2, model_bytes=12_000_000)


async def train(root: Path, *planned: faults.Fault, killed: tuple[str, ...] = ()) -> judging.Reference:
    """killed: the roles whose processes are killed during the first uploads."""
    places, plan = scenario.Places(root), faults.Plan(1, SHAPE, planned)
    run = federation.RunProcesses(
        places, plan, federation.Hosts.of(0), os.environ.get(forkserver.VARIABLE, "")
    )
    injection.Injector(places, plan, run).prepare()
    try:
        link = run.links["exchange"]
        await run.start()
        if killed:
            link.cut_after(upward=SHAPE.model_bytes // 2)
            await waiting.until_async(lambda: link.cuts)
            for pid in [pid for role in killed for pid in run.pids(role)]:
                os.kill(pid, signal.SIGKILL)
        await run.ended()
    finally:
        await run.stop()
    assert bool(run.restarts["agent"]) == bool(killed)
    return judging.reference(places, run.status)


def audited_parts(root: Path) -> list[events.Event]:
    """Check that each edge's lines cover all bytes of all its updates, and return these lines."""
    parts = []
    logs = list(root.rglob(f"gate/{files.DIRECTORY}"))
    assert len(logs) == SHAPE.edges
    for log in logs:
        lines = b"".join(segment.read_bytes() for segment in files.segments(log)).splitlines()
        covered_bytes: dict[int | None, int] = {}
        for line in (entry.event for entry in map(events.from_line, lines) if entry):
            if (line.kind, line.message_type) == ("Sent", "train"):
                offset = int(line.details["offset"])
                assert offset <= covered_bytes.get(line.round, 0)
                decoded_bytes = int(line.details.get("decoded_bytes", line.size_bytes or 0))
                covered_bytes[line.round] = offset + decoded_bytes
                parts.append(line)
        assert list(covered_bytes) == [1, 2]
        assert min(covered_bytes.values()) > SHAPE.model_bytes
    return parts


@pytest.fixture(scope="module")
def reference(tmp_path_factory: pytest.TempPathFactory) -> judging.Reference:
    return asyncio.run(train(tmp_path_factory.mktemp("undisturbed")))


@pytest.mark.full
@pytest.mark.promise("A killed gate changes no model, and leaves no gap in the audit log")
async def test_gates_are_killed_in_a_download_and_an_upload(
    tmp_path: Path, reference: judging.Reference
) -> None:
    deaths = [faults.Fault("point", name, value=10) for name in ("gate.chunk-arrived", "gate.chunk-audited")]
    assert await train(tmp_path, *deaths) == reference
    gate_logs = map(scenario.Places(tmp_path).gate_log, ("edge-1", "edge-2"))
    assert sum(log.read_text().count('"gate listens"') for log in gate_logs) == 4
    assert any(part.reason == "Interrupted" for part in audited_parts(tmp_path))


@pytest.mark.full
@pytest.mark.parametrize("killed", [("agent",), ("client", "gate", "agent")], ids=["agent", "node"])
async def test_edges_are_killed_in_an_upload(
    killed: tuple[str, ...], tmp_path: Path, reference: judging.Reference
) -> None:
    result = await train(tmp_path, killed=killed)
    assert (result.sha256, result.metrics) == (reference.sha256, reference.metrics)
    assert audited_parts(tmp_path)


@pytest.mark.full
async def test_a_training_pauses_at_the_daily_limit_until_the_owner_raises_it(tmp_path: Path) -> None:
    places = tmp_path / "reference", tmp_path / "limited"
    for place in places:
        place.mkdir()
    async with hubs.federation(places[0], 4, minimum=2) as running:
        reference = await running.completed()
    async with hubs.federation(places[1], 4, ("edge-1.train-3",), minimum=2) as running:
        await running.at_work()
        running.rule("edge-2", limits={"egressBytesPerDay": "1"})
        status = await running.until(lambda status: status["phase"] == "Waiting")
        limited = next(entry for entry in status["clusters"] if entry["name"] == "edge-2")
        assert (limited["state"], limited["reason"]) == ("Waiting", "LimitExceeded")
        assert "raise limits.egressBytesPerDay" in limited["message"]
        (running.signals / "edge-1.train-3").unlink()
        running.rule("edge-2", limits={"egressBytesPerDay": "1Gi"})
        status = await running.completed()
    assert status["model"]["sha256"] == reference["model"]["sha256"]
    assert counting.calls(running.signals, "edge-2") == counting.calls(places[0] / "signals", "edge-2")


@pytest.mark.full
def test_a_drill_kills_only_the_gate(
    start: Any, tmp_path: Path, signals: Path, undisturbed: dict[str, Any]
) -> None:
    run = start("simulate", counting.scenario(tmp_path, signals), "--drill", "edge-1.gate@2", "-o", "json")
    counting.ended_as(run, undisturbed)
    counting.assert_no_call_repeated(signals)


def test_a_gate_without_filters_loads_no_large_library() -> None:
    program = "import sys, edge_agent.gate.__main__; print(*sys.modules)"
    modules = subprocess.check_output([sys.executable, "-c", program], text=True).split()
    assert {"numpy", "flwr", "kubernetes"}.isdisjoint(modules)
