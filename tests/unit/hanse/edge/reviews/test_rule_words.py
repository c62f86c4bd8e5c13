"""The owner's page says all that a rule does, and explains each cause of a stopped reply."""

from __future__ import annotations

from typing import Any

import pytest

from edge_agent.gate.filters import replies
from federation.api import policy
from hanse.edge.audit import stop_causes
from hanse.edge.reviews import rule_words, stops

DIGEST = f"sha256:{'1' * 64}"
EXAMPLES: list[tuple[dict[str, Any], str]] = [
    ({"effect": "Deny"}, "may not run at any time"),
    ({"effect": "Deny", "creators": ["ada"]}, "or is not stated"),
    ({"serve": "Allow"}, "models may be served"),
    ({"serve": "Deny"}, "models may not be served"),
    ({"serve_tls": {"secretName": "ward"}}, "only over TLS, with the Secret ward"),
    ({"limits": {"replicas": 2}}, "at most 2 pods"),
    ({"trainings": [{"namespace": "a"}, {"name": "b", "hub": "c"}]}, "a or the training b on the hub c"),
    ({"purposes": ["Registry*"]}, "“Registry*”"),
    ({"datasets": []}, "none matches"),
    ({"apps": {"digests": [DIGEST]}}, DIGEST),
    ({"apps": {"signedBy": ["board"]}}, "no packages or files"),
    ({"images": ["a/*"]}, "image is a/*"),
    ({"packages": {"names": ["numpy"], "maximumSize": "5M"}}, "only the packages numpy"),
    ({"strategies": ["FedAvg"]}, "strategy is FedAvg"),
    ({"privacy": {"differentialPrivacy": {"maximumEpsilon": "3"}}}, "at most 3. Nothing checks"),
    ({"privacy": {"secureAggregation": {"knownMembers": 4}}}, "at least 4 known gates"),
    ({"privacy": {"attestation": {}}}, "attested aggregator"),
    ({"limits": {"gpus": 0, "cpu": "2"}}, "2 cores and 0 GPUs"),
    ({"limits": {"egressBytesPerDay": "1Gi"}}, "GiB a day"),
    ({"queue": {"name": "low"}}, "queue low"),
    ({"release": {"arrays": ["bias"]}}, "Arrays named bias"),
    ({"release": {"epsilon": "1"}}, "at most epsilon 1"),
    ({"schedule": {"windows": ["Mon 1:00-2:00"]}}, "only during Mon 1:00-2:00"),
    ({"approval": "Automatic"}, "run without your approval"),
    ({"approved_with": "lab/a"}, "approval of lab/a also covers"),
    ({"release": {"eachRoundMetrics": ["loss"]}}, "In each earlier round, only loss can leave"),
    ({"app_output": "Allow"}, "prints and logs leaves"),
    ({"run_config": {"fixed": {"label": "sick"}}}, 'The setting label takes only "sick".'),
]


def text_of(fields: dict[str, Any]) -> str:
    words = rule_words.describe(policy.PolicyRule.model_validate({"name": "a", **fields}))
    return " ".join((*words.scope, *words.conditions, *words.leaves))


@pytest.mark.parametrize(("fields", "words"), EXAMPLES)
def test_a_field_has_its_words(fields: dict[str, Any], words: str) -> None:
    assert words in text_of(fields)
    assert words not in text_of({})


def test_no_field_of_a_rule_is_left_out() -> None:
    described = {"name", *(name for fields, _ in EXAMPLES for name in fields)}
    assert described == policy.PolicyRule.model_fields.keys(), (
        "add the new field to hanse/edge/reviews/rule_words.py"
    )


def test_each_cause_of_the_gate_is_explained() -> None:
    assert stop_causes.EXPLANATIONS.keys() == set(replies.Cause)


def test_an_edited_stop_is_an_ordinary_policy() -> None:
    """The page would otherwise say that a training is stopped, and hide the rule that says less."""

    def stopped(**edits: Any) -> str:
        rule = {"name": "a", "effect": "Deny", "trainings": [{"namespace": "a", "name": "b"}]} | edits
        return stops.stopped_by({"metadata": {"name": stops.policy_name("a/b")}, "spec": {"rules": [rule]}})

    assert stopped() == "a/b"
    assert stopped(effect="Allow") == stopped(datasets=["one"]) == stopped(trainings=[]) == ""
