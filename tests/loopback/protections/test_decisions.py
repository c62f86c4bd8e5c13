"""The fields by which the agent decides whether a training runs."""

import json
from typing import Any

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ed25519

from edge_agent.policy import decision
from federation.api import policy
from federation.api.owner_rules import app_packages, approvals
from federation.apps import signatures
from tests.fakes import owned_edge
from tests.fakes.owned_edge import DIGEST, OwnedEdge

owned, sets = owned_edge.owned, pytest.mark.sets


def case(rule: dict, *values: Any) -> Any:
    return pytest.param(*values, marks=sets(rule=rule), id=json.dumps(rule)[:60])


def bring(name: str, size: int = 1) -> app_packages.Summary:
    return app_packages.Summary((name,), size)


def promise(epsilon: str) -> str:
    return json.dumps({"differentialPrivacy": {"epsilon": epsilon}})


@pytest.mark.parametrize(
    ("field", "allowed", "refused"),
    [
        case({"trainings": [{"namespace": "lab"}]}, "namespace", "lab", "sales"),
        case({"trainings": [{"name": "risk-*"}]}, "name", "risk-2", "study"),
        case({"creators": ["ada"]}, "creator", "ada", "bob"),
        case({"purposes": ["Risk"]}, "purpose", "Risk", "Sales"),
        case({"apps": {"digests": [DIGEST]}}, "app_digest", DIGEST, "sha256:" + "0" * 64),
        case({"images": ["client:*"]}, "image", "client:2", "other:2"),
        case({"strategies": ["FedAvg"]}, "strategy", "FedAvg", "FedProx"),
        case({"packages": {"names": ["torch"]}}, "packages", bring("torch"), bring("requests")),
        case({"packages": {"maximumSize": "1k"}}, "packages", bring("a", 1000), bring("a", 1001)),
        case({"runConfig": {"fixed": {"lr": 1}}}, "run_config", '{"lr": 1}', '{"lr": 2}'),
        case({"runConfig": {"free": ["lr"]}}, "run_config", '{"lr": 1}', '{"epochs": 1}'),
        case(
            {"runConfig": {"choices": [{"name": "y", "values": ["a"]}]}},
            "run_config",
            '{"y": "a"}',
            '{"y": "b"}',
        ),
        case(
            {"runConfig": {"ranges": [{"name": "k", "minimum": "5"}]}}, "run_config", '{"k": 5}', '{"k": 4}'
        ),
        case(
            {"runConfig": {"ranges": [{"name": "k", "maximum": "5"}]}}, "run_config", '{"k": 5}', '{"k": 6}'
        ),
        case(
            {"privacy": {"differentialPrivacy": {"maximumEpsilon": "2"}}},
            "privacy",
            promise("2"),
            promise("2.1"),
        ),
        case({"limits": {"cpu": "2"}}, "requests", {"cpu": "2"}, {"cpu": "3"}),
        case({"limits": {"memory": "2Gi"}}, "limits", {"memory": "2Gi"}, {"memory": "3Gi"}),
        case({"limits": {"gpus": 1}}, "limits", {"nvidia.com/gpu": "1"}, {"nvidia.com/gpu": "2"}),
        case({"limits": {"rounds": 5}}, "rounds", 5, 6),
    ],
)
def test_a_rule_limits_what_the_hub_may_ask(owned: OwnedEdge, field: str, allowed: Any, refused: Any) -> None:
    assert isinstance(owned.decide(**{field: allowed}), decision.Allowed)
    refusal = owned.decide(**{field: refused})
    assert isinstance(refusal, decision.Refused) and refusal.rule == "research"


@pytest.mark.parametrize(
    ("reason", "correction"),
    [
        case({"effect": "Deny"}, "PolicyDenied", {"effect": "Allow"}),
        case({"trainings": [{"hub": "other.*"}]}, "PolicyDenied", {"trainings": [{"hub": "hub.*"}]}),
        case({"datasets": ["lungs"]}, "PolicyDenied", {"datasets": ["heart"]}),
        case({"limits": {"minimumExamples": 41}}, "TooFewExamples", {"limits": {"minimumExamples": 40}}),
        case({"release": {"minimumExamples": 41}}, "TooFewExamples", {"release": {"minimumExamples": 40}}),
        case({"approval": "Manual"}, "ApprovalNeeded", {"approval": "Automatic"}),
        case(
            {"schedule": {"windows": ["Mon 08:00-18:00"]}},
            "OutsideSchedule",
            {"schedule": {"windows": ["Tue 08:00-18:00"]}},
        ),
        case({"privacy": {"secureAggregation": {}}}, "PrivacyInsufficient", {"privacy": None}),
        case({"privacy": {"attestation": {}}}, "PrivacyInsufficient", {"privacy": None}),
        case({"release": {"epsilon": "1"}}, "PrivacyInsufficient", {"release": {"epsilon": None}}),
    ],
)
def test_a_rule_stops_a_training_until_the_owner_changes_it(
    owned: OwnedEdge, reason: str, correction: dict
) -> None:
    stopped = owned.decide()
    assert (stopped.reason, stopped.rule) == (reason, "research") and "north" in stopped.message
    owned.set(rule=correction)
    assert isinstance(owned.decide(), decision.Allowed)


@sets(rule={"approval": "Automatic"})
def test_a_training_needs_no_approval_only_if_its_rule_says_so(owned: OwnedEdge) -> None:
    assert isinstance(owned.decide(), decision.Allowed)
    owned.set(rule={"approval": "Manual"})
    assert owned.decide().reason == "ApprovalNeeded"


@sets(rule={"approvedWith": "lab/study"})
def test_an_approval_covers_the_comparisons_that_the_rule_lists(owned: OwnedEdge) -> None:
    listed = [{"namespace": "lab", "name": name} for name in ("study", "study-alone-north")]
    owned.set(rule={"approval": "Manual", "trainings": listed})
    verdict = approvals.Verdict(result="Approved", terms=owned.decide().terms, at=owned_edge.NOW)
    owned.set(annotations={approvals.ANNOTATION: approvals.annotation_of([verdict])})
    assert isinstance(owned.decide(uid="u2", name="study-alone-north"), decision.Allowed)
    owned.set(rule={"approvedWith": None})
    assert owned.decide(uid="u2", name="study-alone-north").reason == "ApprovalNeeded"


@sets(rule={"apps": {"signedBy": ["board"]}})
def test_only_the_named_key_can_sign_an_app(owned: OwnedEdge) -> None:
    keys = {name: ed25519.Ed25519PrivateKey.generate() for name in ("board", "intern")}
    form = serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
    public_keys = {name: key.public_key().public_bytes(*form).decode() for name, key in keys.items()}
    owned.set(config_maps={policy.SIGNING_KEYS: public_keys})
    decisions = [owned.decide(signatures=(signatures.sign(DIGEST, key, 1),)) for key in keys.values()]
    assert list(map(type, decisions)) == [decision.Allowed, decision.Refused]


@sets(dataset={"privacy": {"spentBefore": "3"}})
def test_an_epsilon_that_was_spent_elsewhere_counts(owned: OwnedEdge) -> None:
    """By dp-accounting, two trainings of epsilon 3 spend between 4.46 and 4.47."""
    owned.set(dataset={"privacy": {"unit": "Record", "epsilon": "4.47"}})
    assert isinstance(owned.decide(privacy=promise("3")), decision.Allowed)
    refusal = owned.decide(privacy=promise("3.1"))
    assert (refusal.reason, refusal.rule) == ("PrivacyBudgetExceeded", "research")
    assert "left per row" in refusal.message
