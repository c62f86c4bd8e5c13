"""A rule that omits `approval` asks the owner, unless an agent of 0.13.0 has kept an approval."""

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
RECORD_OF_0_13 = '{"terms":"9bd30324145eb33e97cdde5a005dde34","rules":[["owner","research"]]}'
"""What that release has stored for the training of `OwnedEdge`, when it found the revision above."""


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

    def store(self, file: str, text: str) -> Path:
        name = client_workloads.make_name(self.training.uid, self.training.name)
        directory = routes.locate_state(self.gate.state_directory, name)
        directory.mkdir(parents=True, exist_ok=True)
        (directory / file).write_text(text)
        return directory / file

    def keep_approval(self) -> Path:
        return self.store("kept-approval.json", RECORD_OF_0_13)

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
    record = edge.keep_approval()
    assert edge.decide() == "Allowed"
    edge.restart()
    assert edge.decide(rounds=9, run_config=json.dumps({"num-server-rounds": 9})) == "Allowed"
    assert edge.decide(uid="another") == "ApprovalNeeded"
    assert record.read_text() == RECORD_OF_0_13


def test_a_training_without_a_readable_record_waits(edge: Edge) -> None:
    edge.store("data-revision.json", REVISION_OF_0_12)
    assert edge.decide() == "ApprovalNeeded"
    edge.store("kept-approval.json", RECORD_OF_0_13[:-1])
    assert edge.decide() == "ApprovalNeeded"
    assert edge.decide(RULE | {"approval": "Automatic"}) == "Allowed"
    assert not edge.decided.is_unchecked


@pytest.mark.parametrize(
    "changes",
    [{"app_digest": "sha256:" + "ab" * 32}, {"run_config": '{"label": "name"}'}, {"image": "own:1"}],
)
def test_a_begun_training_with_other_terms_waits(edge: Edge, changes: dict) -> None:
    edge.keep_approval()
    assert edge.decide() == "Allowed"
    edge.restart()
    assert edge.decide(**changes) == "ApprovalNeeded"


def test_the_owner_still_decides_about_a_begun_training(edge: Edge) -> None:
    edge.keep_approval()
    assert edge.decide() == "Allowed"
    assert edge.decide({"name": "written-later"}) == "ApprovalNeeded"
    assert edge.decide(verdicts=(edge.make_verdict("Rejected"),)) == "PolicyDenied"
    assert edge.decide(RULE, {"name": "stop", "effect": "Deny"}) == "PolicyDenied"


def test_the_next_run_of_a_begun_training_waits(edge: Edge) -> None:
    edge.keep_approval()
    assert edge.decide() == "Allowed"
    edge.gate.discard(client_workloads.make_name(edge.training.uid, edge.training.name))
    assert edge.decide() == "ApprovalNeeded"


def test_a_begun_training_waits_if_its_code_was_rejected_under_another_name(edge: Edge) -> None:
    edge.keep_approval()
    assert edge.decide() == "Allowed"
    assert edge.decide(uid="another", name="another") == "ApprovalNeeded"
    rejection = approvals.Verdict(
        result="Rejected", terms=edge.decided.terms, at=owned_edge.NOW, reason="No."
    )
    assert edge.decide(verdicts=(rejection,)) == "ApprovalNeeded"


def test_a_new_training_gets_the_empty_record_that_a_rollback_needs(edge: Edge, monkeypatch) -> None:
    automatic = RULE | {"approval": "Automatic"}
    with monkeypatch.context() as patch:
        system_calls.fail(patch, "replace", errno.ENOSPC, lambda _, target: "kept-approval" in str(target))
        assert edge.decide(automatic) == "Allowed"
    assert edge.decide(automatic) == "Allowed"
    (record,) = edge.gate.state_directory.rglob("kept-approval.json")
    assert json.loads(record.read_text()) == {"terms": "", "rules": []}


def test_only_the_agents_user_can_read_or_change_what_a_training_keeps(edge: Edge) -> None:
    assert edge.decide(RULE | {"approval": "Automatic"}) == "Allowed"
    (record,) = edge.gate.state_directory.rglob("kept-approval.json")
    assert [path.stat().st_mode & 0o777 for path in (record.parent, record)] == [0o700, 0o600]
