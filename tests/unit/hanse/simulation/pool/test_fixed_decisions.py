"""A pooled agent keeps a decision only while nothing could change it."""

import dataclasses
import datetime as dt
import json
from pathlib import Path
from typing import Any

import pytest

from edge_agent.agent import decider, lifecycle
from edge_agent.agent.clients import client_workloads
from edge_agent.policy import decision
from federation.api.owner_rules import approvals
from federation.runtime import processes
from federation.wire.messages import assignments
from hanse.simulation.pool import backends, config
from tests.process import federations

ASSIGNMENT = assignments.Assignment(
    "u1", federations.NAMESPACE, "tiny", "numbers", "", "tiny:app", "127.0.0.1:4000", "hub", "{}"
)


async def start_decider(directory: Path, policy: dict[str, Any], clock: list[dt.datetime]) -> decider.Decider:
    (directory / config.RESOURCES_NAME).write_text(json.dumps([federations.dataset(directory, {}), policy]))
    runtime = processes.Processes(directory)
    backend = backends.DirectBackend(
        cluster="north",
        paths=client_workloads.AgentPaths(directory),
        runtime=runtime,
        directory=backends.FixedDirectory(directory),
        log_path=runtime.log_path,
        log_level="INFO",
        gate_address="",
        is_simulated=True,
    )
    started = decider.Decider("north", backend, lifecycle.AssignmentStateMachine(), lambda: clock[0])
    started.declared = await backend.declared()
    return started


def check(assignment: assignments.Assignment) -> assignments.Checked:
    return assignments.from_wire(assignments.to_wire(assignment, same_address=False), "")


async def test_a_changed_assignment_is_decided_again(tmp_path: Path) -> None:
    policy = federations.policy([federations.allow_all()])
    edge = await start_decider(tmp_path, policy, [dt.datetime.now(dt.UTC)])

    assert isinstance(edge.decide(check(ASSIGNMENT)), decision.Allowed)
    assert isinstance(
        edge.decide(check(dataclasses.replace(ASSIGNMENT, namespace="other"))), decision.Refused
    )
    assert isinstance(edge.decide(check(ASSIGNMENT)), decision.Allowed)


async def test_the_owners_hours_still_end(tmp_path: Path) -> None:
    rule = federations.allow_all() | {"schedule": {"windows": ["Mon-Fri 08:00-17:00 UTC"]}}
    clock = [dt.datetime(2026, 1, 5, 16, 59, tzinfo=dt.UTC)]  # a Monday
    edge = await start_decider(tmp_path, federations.policy([rule]), clock)

    assert isinstance(edge.decide(check(ASSIGNMENT)), decision.Allowed)
    clock[0] += dt.timedelta(minutes=2)
    assert isinstance(edge.decide(check(ASSIGNMENT)), decision.Waiting)


@pytest.mark.parametrize(("annotations", "expected"), [({}, False), ({approvals.ANNOTATION: "[]"}, True)])
def test_a_policy_with_approvals_depends_on_time(
    tmp_path: Path, annotations: dict[str, str], expected: bool
) -> None:
    policy = federations.policy([federations.allow_all()])
    policy["metadata"]["annotations"] = annotations
    (tmp_path / config.RESOURCES_NAME).write_text(json.dumps([policy]))
    assert backends.FixedDirectory(tmp_path).depends_on_time() is expected
