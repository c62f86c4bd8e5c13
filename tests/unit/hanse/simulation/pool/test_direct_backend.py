"""An edge without a gate fails closed, whoever has decided that it needs none."""

import json
from pathlib import Path
from typing import Any

import pytest

from edge_agent.agent.clients import client_workloads
from edge_agent.policy import decision
from federation.api.owner_rules.release import Release
from federation.runtime import interface, processes
from federation.wire.messages import assignments
from hanse.simulation.pool import backends, config
from tests.process import federations

ASSIGNMENT = assignments.Assignment(
    "u1", "lab", "tiny", "numbers", "", "tiny:app", "127.0.0.1:4000", "hub", "{}"
)


@pytest.mark.parametrize("restriction", [{"egress_bytes_per_day": 0}, {"release": Release(arrays=("*",))}])
async def test_a_restricted_client_does_not_start(tmp_path: Path, restriction: dict[str, Any]) -> None:
    (tmp_path / config.RESOURCES_NAME).write_text(json.dumps([federations.dataset(tmp_path, {})]))
    runtime = processes.Processes(tmp_path)
    backend = backends.DirectBackend(
        cluster="north",
        paths=client_workloads.AgentPaths(tmp_path),
        runtime=runtime,
        directory=backends.FixedDirectory(tmp_path),
        log_path=runtime.log_path,
        log_level="INFO",
        gate_address="",
    )
    (offer,) = (await backend.declared()).offers
    await backend.workload("hub", ASSIGNMENT, decision.Allowed("lax", {"cpu": "1"}, "policy"), offer)

    with pytest.raises(interface.WorkloadImpossible, match="rule strict needs a gate"):
        await backend.workload("hub", ASSIGNMENT, decision.Allowed("strict", **restriction), offer)
