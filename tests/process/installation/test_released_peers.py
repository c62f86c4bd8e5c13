"""Edges of an earlier release join today's hub and train with it, and the reverse."""

from __future__ import annotations

import asyncio
import shutil
from pathlib import Path

import pytest

from tests.chaos import faults, federation, injection, judging, scenario
from tests.fakes import earlier_releases, waiting

pytestmark = [pytest.mark.process, pytest.mark.slow]

PLAN = faults.Plan(1, faults.Shape(edges=2, rounds=3, model_bytes=3_000_000), ())


async def train(
    root: Path, checkouts: dict[str, Path], plan: faults.Plan = PLAN, fork_server: str = ""
) -> tuple[str, int]:
    """Return the model's digest and the number of gates."""
    await asyncio.to_thread(root.mkdir)
    places = scenario.Places(root)
    run = federation.RunProcesses(places, plan, federation.Hosts.of(0), fork_server)
    run.checkouts = checkouts
    injection.Injector(places, plan, run).prepare()
    try:
        await run.start()
        await run.ended()
    finally:
        await run.stop()
    gates = sum(places.gate_log(edge).exists() for edge in ("edge-1", "edge-2"))
    return judging.reference(places, run.status).sha256, gates


@pytest.mark.promise("Hubs and edges of earlier releases train with those of this version")
async def test_a_hub_and_an_edge_of_the_last_release_give_the_same_model(
    tmp_path: Path, fork_server: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    old = earlier_releases.checkout(earlier_releases.ALL[-1], tmp_path)
    monkeypatch.chdir(tmp_path)
    plan = faults.Plan(1, faults.Shape(edges=2, rounds=2, model_bytes=100_000), ())
    with_old_edge = await train(tmp_path / "old-edge", {"edge-1": old}, plan, fork_server)
    assert await train(tmp_path / "old-hub", {"coordinator": old}, plan, fork_server) == with_old_edge


@pytest.mark.promise("Hubs and edges of earlier releases train with those of this version")
@pytest.mark.full
@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    "commit, old_gates",
    [
        (earlier_releases.WITH_CHARTS, 0),
        (earlier_releases.WITH_GATES, 1),
        (earlier_releases.WITH_PACKAGES, 1),
    ],
)
async def test_a_mixed_federation_gives_the_released_model(
    commit: str, old_gates: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    old = earlier_releases.checkout(commit, tmp_path)
    monkeypatch.chdir(tmp_path)  # `python -m` prefers the packages in its working directory
    model, gates = await train(tmp_path / "old", dict.fromkeys(("coordinator", "edge-1", "edge-2"), old))
    assert gates == 2 * old_gates
    assert await train(tmp_path / "old-hub", {"coordinator": old}) == (model, 2)
    assert await train(tmp_path / "old-edge", {"edge-1": old}) == (model, 1 + old_gates)


@pytest.mark.full
@pytest.mark.timeout(900)
async def test_a_release_that_does_not_pace_uploads_trains_among_many_edges(
    tmp_path: Path, fork_server: str
) -> None:
    """From eight edges on, today's aggregator asks them to pace."""
    old = earlier_releases.checkout(earlier_releases.WITH_GATES, tmp_path)
    plan = faults.Plan(1, faults.Shape(edges=8, rounds=2, model_bytes=2_000_000), ())
    with_old_edge = await train(tmp_path / "old-edge", {"edge-1": old}, plan, fork_server)
    assert await train(tmp_path / "old-hub", {"coordinator": old}, plan, fork_server) == with_old_edge


@pytest.mark.full
@pytest.mark.timeout(900)
async def test_an_edge_that_lacks_the_reader_of_tables_is_told_to_upgrade(
    tmp_path: Path, fork_server: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    old = earlier_releases.checkout(earlier_releases.WITH_PACKAGES, tmp_path)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(scenario, "APP", shutil.copytree(scenario.APP, tmp_path / "app"))
    monkeypatch.setattr(scenario, "MAXIMUM_RESTARTS", 0)
    client = scenario.APP / "counting" / "client_app.py"
    client.write_text(f"{client.read_text()}\nfrom federation.tables import reading\n")
    (places := scenario.Places(tmp_path / "run")).root.mkdir()
    run = federation.RunProcesses(places, PLAN, federation.Hosts.of(0), fork_server)
    run.checkouts = {"edge-1": old}
    injection.Injector(places, PLAN, run).prepare()

    def of_old_edge() -> dict[str, str]:
        return next((entry for entry in run.status.get("clusters", ()) if entry["name"] == "edge-1"), {})

    try:
        await run.start()
        await waiting.until_async(
            lambda: of_old_edge().get("state") == "Failed" or "completedAt" in run.status
        )
    finally:
        await run.stop()
    assert "upgrade" in of_old_edge().get("message", ""), run.status
