"""A rule that takes its limits from an approval lets only what was approved leave, of each training."""

import json

import pytest

from edge_agent.policy import decision
from federation.api.owner_rules import approvals
from tests.fakes import owned_edge
from tests.fakes.filtered_edge import message
from tests.fakes.owned_edge import OwnedEdge
from tests.loopback.protections import limits

owned, sets = owned_edge.owned, pytest.mark.sets

SWITCH = {"release": {"limitsFrom": "Approval"}}
STATEMENT = {"appDigest": owned_edge.DIGEST, "arrays": ["weights"], "arrayBytes": 16, "repliesPerRound": 1}


@sets(rule=SWITCH)
def test_only_the_approved_arrays_leave_and_only_of_the_approved_project(owned: OwnedEdge) -> None:
    owned.set(assignment={"statement": json.dumps(STATEMENT)})
    ledger = owned.backend.gate.allowances.read_ledger()
    verdict = approvals.Verdict(
        result="Approved", terms=owned.decide().terms, at=owned_edge.NOW, runs=2, ledger=ledger
    )
    owned.set(annotations={approvals.ANNOTATION: approvals.annotation_of([verdict])})

    (answer,) = owned_edge.exchange(owned, [message("m", limits.MODEL)], limits.UPDATE)

    assert (list(answer.arrays["weights"]), list(answer.arrays["count"])) == ([3, 4], [0])
    assert "accuracy" not in answer.metrics
    assert owned.decide(name="other", uid="other").reason == "ApprovalNeeded"


def test_a_running_training_loses_its_permission_when_the_owner_sets_the_field(owned: OwnedEdge) -> None:
    owned.set(rule=limits.LAX_RULE, assignment={"statement": json.dumps(STATEMENT)})
    assert isinstance(owned.decide(), decision.Allowed)
    owned.set(rule=SWITCH)
    assert owned.decide().reason == "ApprovalNeeded"
