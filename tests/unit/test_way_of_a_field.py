"""A field for the client must arrive: from spec.client through the assignment and the wire to the pod."""

import dataclasses
from typing import Any

import pytest

from coordinator.hub.planning import desired, snapshot
from edge_agent.agent.clients import workloads
from edge_agent.policy import decision
from federation.api import training
from federation.runtime import port
from federation.wire import assignments
from tests.fakes import client_pods, specs

OF_THE_AGENT = {
    "aggregator_address": "the gate's route",
    "aggregator_server_name": "the gate's route",
    "confidential": "the gate's route",
    "strategy": "the policy",
    "rounds": "the policy",
    "signatures": "the policy",
    "purpose": "the policy",
    "creator": "the policy",
    "on_hold": "the lifecycle",
    "generation": "the lifecycle",
    "evaluates": "the backend, which prepares a claim",
    "packages": "the backend, which prepares an environment",
}
"""The fields of an assignment that the pod does not get directly, and who reads them."""

IN_A_MANIFEST = {
    "image": "registry.example/app:2",
    "resources": {"requests": {"cpu": "3"}},
    "maximumRestarts": 17,
}


def pod(assignment: assignments.Assignment) -> port.Workload:
    """Return the pod without the note of its whole assignment, which only the agent reads."""
    arrived = assignments.from_wire(assignments.to_wire(assignment))
    workload = client_pods.make(arrived, decision.Allowed("rule", arrived.limits))
    annotations = {**workload.pod.annotations, workloads.ASSIGNMENT_ANNOTATION: ""}
    return dataclasses.replace(workload, pod=dataclasses.replace(workload.pod, annotations=annotations))


def assignment_of(client: dict[str, Any]) -> assignments.Assignment:
    app = snapshot.App(client_pods.DIGEST)
    return desired.assignment_of(snapshot.Training("demo", "t", "u", 1, specs.spec(client=client), {}, app))


@pytest.mark.parametrize(
    "name", [field.alias or name for name, field in training.Client.model_fields.items()]
)
def test_each_field_of_spec_client_changes_the_pod(name: str) -> None:
    assert name in IN_A_MANIFEST, "add a value for the new field"
    assert pod(assignment_of({name: IN_A_MANIFEST[name]})) != pod(assignment_of({})), (
        f"spec.client.{name} does not reach the pod; see the recipe in CONTRIBUTING.md"
    )


def another(name: str, value: Any) -> Any:
    special = {"run_config": '{"a": 1}', "privacy": '{"differentialPrivacy": {}}', "client_app": "a:b"}
    if name in special:
        return special[name]
    if isinstance(value, str):
        return f"{value[:-1]}0"
    return {"cpu": "9"} if isinstance(value, dict) else type(value)(not value)


@pytest.mark.parametrize(
    "name", sorted({f.name for f in dataclasses.fields(assignments.Assignment)} - {*OF_THE_AGENT})
)
def test_each_other_field_of_an_assignment_changes_the_pod(name: str) -> None:
    usual = client_pods.ASSIGNMENT
    changed = dataclasses.replace(usual, **{name: another(name, getattr(usual, name))})
    assert pod(changed) != pod(usual), f"pass {name} on in clients/workloads.py, or list it in OF_THE_AGENT"
