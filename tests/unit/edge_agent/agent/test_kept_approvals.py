"""A rule that omits `approval` asks the owner, unless an agent of 0.12.0 has allowed the training."""

from __future__ import annotations

import dataclasses
import errno
import json
from pathlib import Path

import pytest

from edge_agent.agent import decider, lifecycle
from edge_agent.agent.clients import client_workloads
from edge_agent.agent.owner import owner_files
from edge_agent.gate import routes
from edge_agent.policy import decision
from federation.api.owner_rules import approvals
from federation.api.schemas import validation
from federation.wire.messages import assignments
from tests.fakes import owned_edge, resources, system_calls

RULE = {"name": "research"}
REVISION_OF_0_12 = '{"number":0,"digest":"","data":{"place":"","reload":"","content":"","checksum":""}}'


class Edge:
    """The agent's decisions, with its files in one directory."""

    def __init__(self, directory: Path) -> None:
        self._directory = directory
        self.restart()

    def restart(self) -> None:
        if (self._directory / "resources").exists():
            (self._directory / "resources").rmdir()
        owned = owned_edge.OwnedEdge(self._directory, "north")
        self.training, self.gate = owned.assign(), owned.backend.gate
        machine = lifecycle.AssignmentStateMachine()
        self._decider = decider.Decider("north", owned.backend, machine, lambda: owned_edge.NOW)

    def allow_as_0_12(self) -> None:
        name = client_workloads.make_name(self.training.uid, self.training.name)
        directory = routes.locate_state(self.gate.state_directory, name)
        directory.mkdir(parents=True, exist_ok=True)
        (directory / "data-revision.json").write_text(REVISION_OF_0_12)

    def decide(self, *rules: dict, verdicts: tuple = (), **changes: object) -> str:
        policy = resources.resource("EdgePolicy", "owner", "hanse", {"rules": list(rules or [RULE])})
        policy["metadata"]["annotations"] = {approvals.ANNOTATION: approvals.annotation_of(verdicts)}
        spec = {"name": "heart", "volume": {"hostPath": {"path": "/srv/heart"}}}
        documents = policy, resources.resource("EdgeDataset", "heart", "hanse", spec)
        self._decider.declared = owner_files.resources_of(
            [validation.parse(item, "test") for item in documents]
        )
        sent = assignments.to_wire(dataclasses.replace(self.training, **changes))
        self.decided = self._decider.decide(assignments.from_wire(sent))
        return "Allowed" if isinstance(self.decided, decision.Allowed) else str(self.decided.reason)

    def make_verdict(self, result: str) -> approvals.Verdict:
        assert self.decide(RULE | {"approval": "Manual"}) == "ApprovalNeeded"
        return approvals.Verdict(result=result, terms=self.decided.terms, at=owned_edge.NOW, reason="No.")


@pytest.fixture
def edge(tmp_path: Path) -> Edge:
    return Edge(tmp_path)


@pytest.mark.promise("A rule with only a name runs nothing without the owner's approval")
def test_a_rule_with_only_a_name_waits_for_an_approval(edge: Edge) -> None:
    assert edge.decide() == "ApprovalNeeded"
    assert edge.decide(verdicts=(edge.make_verdict("Approved"),)) == "Allowed"
    edge.restart()
    assert edge.decide() == "ApprovalNeeded", "a withdrawn approval must not pass for one of 0.12.0"


def test_a_training_waits_once_its_rule_no_longer_says_automatic(edge: Edge) -> None:
    assert edge.decide(RULE | {"approval": "Automatic"}) == "Allowed"
    edge.restart()
    assert edge.decide() == "ApprovalNeeded"


@pytest.mark.promise("A training that has begun at an edge keeps its approval in an upgrade")
def test_a_begun_training_continues_after_the_upgrade_and_a_restart(edge: Edge) -> None:
    edge.allow_as_0_12()
    assert edge.decide() == "Allowed"
    edge.restart()
    assert edge.decide(rounds=9, run_config=json.dumps({"num-server-rounds": 9})) == "Allowed"
    assert edge.decide(uid="another") == "ApprovalNeeded"


def test_a_training_that_began_during_a_rollback_continues_after_the_next_upgrade(edge: Edge) -> None:
    assert edge.decide() == "ApprovalNeeded"
    edge.allow_as_0_12()
    edge.restart()
    assert edge.decide() == "Allowed"


@pytest.mark.parametrize(
    "changes",
    [{"app_digest": "sha256:" + "ab" * 32}, {"run_config": '{"label": "name"}'}, {"image": "own:1"}],
)
def test_a_begun_training_with_other_terms_waits(edge: Edge, changes: dict) -> None:
    edge.allow_as_0_12()
    assert edge.decide() == "Allowed"
    edge.restart()
    assert edge.decide(**changes) == "ApprovalNeeded"


def test_the_owner_still_decides_about_a_begun_training(edge: Edge) -> None:
    edge.allow_as_0_12()
    assert edge.decide() == "Allowed"
    assert edge.decide({"name": "written-later"}) == "ApprovalNeeded"
    assert edge.decide(verdicts=(edge.make_verdict("Rejected"),)) == "PolicyDenied"
    assert edge.decide(RULE, {"name": "stop", "effect": "Deny"}) == "PolicyDenied"


def test_the_next_run_of_a_begun_training_waits(edge: Edge) -> None:
    edge.allow_as_0_12()
    assert edge.decide() == "Allowed"
    edge.gate.discard(client_workloads.make_name(edge.training.uid, edge.training.name))
    assert edge.decide() == "ApprovalNeeded"


def test_a_begun_training_waits_if_its_code_was_rejected_under_another_name(edge: Edge) -> None:
    edge.allow_as_0_12()
    assert edge.decide() == "Allowed"
    assert edge.decide(uid="another", name="another") == "ApprovalNeeded"
    rejection = approvals.Verdict(
        result="Rejected", terms=edge.decided.terms, at=owned_edge.NOW, reason="No."
    )
    assert edge.decide(verdicts=(rejection,)) == "ApprovalNeeded"


def fail_to_store_the_record(patch: pytest.MonkeyPatch) -> None:
    system_calls.fail(patch, "replace", errno.ENOSPC, lambda _, target: "kept-approval" in str(target))


def test_a_new_training_does_not_pass_for_a_begun_one_after_a_full_disk(edge: Edge, monkeypatch) -> None:
    automatic = RULE | {"approval": "Automatic"}
    with monkeypatch.context() as patch:
        fail_to_store_the_record(patch)
        assert edge.decide(automatic) == "Allowed"
        assert edge.decide() == "ApprovalNeeded"
    assert edge.decide(automatic) == "Allowed"
    edge.restart()
    assert edge.decide() == "ApprovalNeeded"


def test_a_begun_training_keeps_only_its_terms_after_a_full_disk(edge: Edge, monkeypatch) -> None:
    edge.allow_as_0_12()
    with monkeypatch.context() as patch:
        fail_to_store_the_record(patch)
        assert edge.decide() == "Allowed"
        assert edge.decide(image="own:1") == "ApprovalNeeded"
    assert edge.decide() == "Allowed"
    edge.restart()
    assert edge.decide(image="own:1") == "ApprovalNeeded"
    assert edge.decide() == "Allowed"


def test_only_the_agents_user_can_read_or_change_what_a_training_keeps(edge: Edge) -> None:
    assert edge.decide(RULE | {"approval": "Automatic"}) == "Allowed"
    (record,) = edge.gate.state_directory.rglob("kept-approval.json")
    assert [path.stat().st_mode & 0o777 for path in (record.parent, record)] == [0o700, 0o600]
