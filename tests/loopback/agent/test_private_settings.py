"""An agent refuses the settings that an app declares unfit for a private dataset."""

from pathlib import Path

import pytest

import hanse
from federation.apps import bundle
from tests.fakes import agent_link, wired_edge

hub, edge = agent_link.hub, wired_edge.edge


@pytest.mark.promise("A private dataset refuses time before it spends any budget, and says why")
async def test_only_a_private_dataset_refuses_the_time(edge: wired_edge.WiredEdge, tmp_path: Path) -> None:
    edge.hub.app = bundle.pack(hanse.new(tmp_path / "project", template="sklearn") / "app")
    await edge.declare("secret", privacy={"recordKey": "id", "parts": 2, "replyTime": "WhenReady"})
    refused = edge.training(dataset="secret", run_config='{"time": "taken"}')
    plain = edge.training("mills", run_config='{"time": "taken"}')
    async with edge.running():
        edge.assign(refused, plain)
        report = await edge.hear(refused, "FAILED", "AppNotLoadable")
        assert "time cannot be used with a private dataset, because each copy" in report.message
        job = await edge.start(plain)
        assert edge.server.names("jobs") == [job.name]
        assert edge.read_route(refused) is None
