"""A field of a training must arrive: at the rules of a round, or through the wire at each kind of client."""

import dataclasses
import pathlib
from typing import Any

import pytest

from coordinator.aggregator.rounds import round_rules
from coordinator.operator.planning import desired, snapshot
from edge_agent.agent import events, lifecycle
from edge_agent.agent.clients import client_workloads
from edge_agent.policy import decision
from federation.api import meta, training
from federation.api.training import read_status
from federation.runtime import pods
from federation.wire.messages import assignments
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
    "statement": "the policy",
    "kept_metric": "the report of what a rule takes away",
    "round_seconds": "the report of what a rule takes away",
    "on_hold": "the lifecycle",
    "failed": "the lifecycle",
    "generation": "the lifecycle",
    "evaluates": "the backend, which prepares a claim",
    "packages": "the backend, which prepares an environment",
}
"""The fields of an assignment that the pod does not get directly, and who reads them."""

OF_THE_RUNTIME = {"image", "limits", "requests", "maximum_restarts"}
"""The fields that say how a client is started. The client itself does not read them."""

IN_A_MANIFEST = {
    "image": "registry.example/app:2",
    "resources": {"requests": {"cpu": "3"}},
    "maximumRestarts": 17,
    "processes": 2,
    "onStateLoss": "Continue",
    "stopAfterIdleSeconds": 30,
    "overrides": [{"selector": {}, "resources": {"requests": {"cpu": "5"}}}],
}


def build_job(assignment: assignments.Assignment) -> list[pods.Object]:
    """Return the Job and its Secrets, without the note of the assignment, which only the agent reads."""
    arrived = assignments.from_wire(assignments.to_wire(assignment))
    workload = client_pods.make(arrived, decision.Allowed("rule", arrived.limits))
    annotations = {**workload.pod.annotations, client_workloads.ASSIGNMENT_ANNOTATION: ""}
    workload = dataclasses.replace(workload, pod=dataclasses.replace(workload.pod, annotations=annotations))
    return [pods.job(workload, pods.Platform(restarts_in_place=True)), *pods.dependents(workload, "job-uid")]


def assignment_of(client: dict[str, Any]) -> assignments.Assignment:
    app = snapshot.App(client_pods.DIGEST)
    planned = snapshot.Training("demo", "t", "u", 1, specs.spec(client=client), read_status({}), app)
    return desired.build_assignment(planned, planned.client_resolver.match({}))


@pytest.mark.parametrize(
    "name",
    [field.alias or name for name, field in training.Client.model_fields.items()],
)
def test_each_field_of_spec_client_changes_the_job(name: str) -> None:
    assert name in IN_A_MANIFEST, "add a value for the new field to IN_A_MANIFEST"
    assert build_job(assignment_of({name: IN_A_MANIFEST[name]})) != build_job(assignment_of({})), (
        f"spec.client.{name} does not reach the Job; see docs/contribute/recipes.md"
    )


@pytest.mark.parametrize(
    "name",
    [
        field.alias or name
        for name, field in training.Client.model_fields.items()
        if any(isinstance(doc, meta.Doc) and doc.change is meta.Change.NEXT_START for doc in field.metadata)
    ],
)
def test_a_field_for_the_next_start_leaves_a_running_client_alone(name: str) -> None:
    before, after = (
        dataclasses.replace(assignment_of(client), aggregator_address="hub.example:443")
        for client in ({}, {name: IN_A_MANIFEST[name]})
    )
    table = lifecycle.AssignmentStateMachine()
    table.handle(
        0,
        events.AssignmentsReceived((before,)),
        events.Decided(before.uid, decision.Allowed("rule")),
        events.BundleFetched(before.uid, before.app_digest),
        events.CertificateIssued(before.uid, before.identity),
    )
    table.handle(1, events.ClientStarted(before.uid))
    assert table.states() == {before.uid: lifecycle.State.RUNNING}

    assert table.handle(2, events.AssignmentsReceived((after,))) == [], (
        "declare it with OnChange.DECIDE_AGAIN"
    )


def another(name: str, value: Any) -> Any:
    special = {"run_config": '{"a": 1}', "privacy": '{"differentialPrivacy": {}}', "client_app": "a:b"}
    if name == "processes":
        return 2
    if name in special:
        return special[name]
    if isinstance(value, str):
        return f"{value[:-1]}0"
    return {"cpu": "9"} if isinstance(value, dict) else type(value)(not value)


@pytest.mark.parametrize(
    "name", sorted({f.name for f in dataclasses.fields(assignments.Assignment)} - {*OF_THE_AGENT})
)
def test_each_other_field_of_an_assignment_changes_the_job(name: str) -> None:
    usual = client_pods.ASSIGNMENT
    changed = dataclasses.replace(usual, **{name: another(name, getattr(usual, name))})
    assert build_job(changed) != build_job(usual), (
        f"pass {name} on in client_workloads.py, or list it in OF_THE_AGENT"
    )


def configuration(assignment: assignments.Assignment) -> bytes:
    """Return the configuration of a client on a machine or in a simulation."""
    process = client_workloads.build_process(
        assignment,
        decision.Allowed("rule"),
        cluster="zurich",
        paths=client_workloads.AgentPaths(pathlib.Path("/state")),
        node_config={},
        state_key=b"",
        upstream=client_workloads.Upstream("127.0.0.1:8444", "gate"),
        python="python3",
        log_level="INFO",
    )
    return process.files[client_workloads.CONFIG_NAME]


@pytest.mark.parametrize(
    "name",
    sorted({f.name for f in dataclasses.fields(assignments.Assignment)} - {*OF_THE_AGENT, *OF_THE_RUNTIME}),
)
def test_each_field_for_the_client_itself_is_in_its_configuration(name: str) -> None:
    """The clients of a pool share one process, so they get no own arguments or environment variables."""
    usual = client_pods.ASSIGNMENT
    changed = dataclasses.replace(usual, **{name: another(name, getattr(usual, name))})
    assert configuration(changed) != configuration(usual), (
        f"pass {name} on in _configuration of client_workloads.py, or list it in OF_THE_RUNTIME"
    )


def test_zero_and_false_do_not_become_the_default_on_the_wire() -> None:
    zeros = {
        field.name: type(field.default)()
        for field in dataclasses.fields(assignments.Assignment)
        if isinstance(field.default, int | float) and field.name != "processes"  # its minimum is 1
    }
    sent = dataclasses.replace(client_pods.ASSIGNMENT, **zeros)
    assert assignments.from_wire(assignments.to_wire(sent)) == sent, "make the field optional in hanse.proto"


def test_each_field_of_spec_round_is_a_rule_of_the_same_name() -> None:
    """`round_rules.of_spec` copies by name, and drops other fields without an error."""
    rules = {field.name for field in dataclasses.fields(round_rules.RoundRules)}
    assert training.Round.model_fields.keys() - rules == set()
