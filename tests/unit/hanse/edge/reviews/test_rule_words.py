"""The owner's page says all that a rule does, and explains each cause of a stopped reply."""

from __future__ import annotations

import contextlib
import copy
from typing import Any

import pydantic
import pytest

from edge_agent.gate.filters import replies
from federation.api import policy
from hanse.edge.audit import stop_causes
from hanse.edge.reviews import rule_words, stops
from tests.fakes import model_fields

DIGEST = f"sha256:{'1' * 64}"
ARRAYS = {"arrays": ["*"]}
TRAINER = {"apps": {"digests": [DIGEST]}, "release": ARRAYS}
EXAMPLES: list[tuple[dict[str, Any], str]] = [
    ({"effect": "Deny"}, "may not run at any time"),
    ({"effect": "Deny", "creators": ["ada"]}, "or is not stated"),
    ({"serve": "Allow"}, "models may be served"),
    ({"serve": "Deny"}, "models may not be served"),
    ({"serveTls": {"secretName": "ward"}}, "only over TLS, with the Secret ward"),
    ({"limits": {"replicas": 2}}, "at most 2 pods"),
    ({"trainings": [{"namespace": "a"}, {"name": "b", "hub": "c"}]}, "a or the training b on the hub c"),
    ({"trainings": [{"namespace": "heart"}]}, "of the namespace heart"),
    ({"trainings": [{"name": "risk"}]}, "The training risk"),
    ({"purposes": ["Registry*"]}, "“Registry*”"),
    ({"datasets": []}, "none matches"),
    ({"apps": {"digests": [DIGEST]}}, DIGEST),
    ({"apps": {"signedBy": ["board"]}}, "no packages or files"),
    ({"images": ["a/*"]}, "image is a/*"),
    ({"packages": {"names": ["numpy"]}}, "only the packages numpy"),
    ({"packages": {"maximumSize": "5M"}}, "may have at most 5"),
    ({"packages": {"fromHub": [DIGEST]}}, "except 1 wheels"),
    ({"strategies": ["FedAvg"]}, "strategy is FedAvg"),
    ({"privacy": {"differentialPrivacy": {"maximumEpsilon": "3"}}}, "at most 3. Nothing checks"),
    ({"privacy": {"secureAggregation": {"knownMembers": 4}}}, "at least 4 known gates"),
    ({"privacy": {"attestation": {}}}, "attested aggregator"),
    ({"privacy": {"attestation": {"knownMembers": 5}}}, "those of 5 known gates"),
    ({**TRAINER, "privacy": {"trainer": "Reviewed"}}, "You trust these apps to run DP-SGD"),
    ({"limits": {"gpus": 1}}, "at most 1 GPUs"),
    ({"limits": {"memory": "3Gi"}}, "3Gi of memory"),
    ({"limits": {"rounds": 7}}, "at most 7 rounds"),
    ({"limits": {"minimumExamples": 70}}, "at least 70 examples"),
    ({"limits": {"idleSeconds": 90}}, "at most 90 idle seconds"),
    ({"limits": {"gpus": 0, "cpu": "2"}}, "2 cores and 0 GPUs"),
    ({"limits": {"egressBytesPerDay": "1Gi"}}, "GiB a day"),
    ({"queue": {"name": "low"}}, "queue low"),
    ({"queue": {"name": "low", "priorityClass": "night"}}, "priority class night"),
    ({"release": {**ARRAYS, "maximumArrayBytes": "600"}}, "up to 600 bytes"),
    ({"release": {**ARRAYS, "clipNorm": "2"}}, "clipped to a norm of 2"),
    ({"release": {**ARRAYS, "integerClipNorm": "9"}}, "own norm of at most 9"),
    ({"release": {**ARRAYS, "roundTo": "0.5"}}, "steps of 0.5"),
    ({"release": {"maximumReplies": 40}}, "in the 40 replies"),
    ({"release": {"repliesPerRound": 6}}, "6 replies for each round"),
    ({"release": {"metrics": "EachRound"}}, "leave in each round"),
    ({"release": {"metricNames": ["auc"]}}, "Metrics named auc"),
    ({"release": {"integerMetrics": ["loss"]}}, "loss must be integers"),
    ({"release": {"limitsFrom": "Approval"}}, "Only what you have approved"),
    ({"release": {"metricDecimals": 2}}, "2 decimal places"),
    ({"release": {"metricRecord": "scores"}}, "record named scores"),
    ({"release": {"minimumExamples": 30}}, "fewer than 30 examples"),
    ({"release": {"replyIntervalSeconds": 60}}, "grid of 60 s"),
    ({"release": {"replyDeadlineSeconds": 50}}, "more than 50 s"),
    ({"release": {"filters": [{"name": "ward"}]}}, "the filters ward"),
    ({"release": {"filters": [{"name": "ward", "settings": {"floor": "3"}}]}}, "floor=3"),
    ({"release": {"arrays": ["bias"]}}, "Arrays named bias"),
    ({"release": {"epsilon": "1"}}, "at most epsilon 1"),
    ({"schedule": {"windows": ["Mon 1:00-2:00"]}}, "only during Mon 1:00-2:00"),
    ({"approval": "Automatic"}, "run without your approval"),
    ({"approvedWith": "lab/a"}, "approval of lab/a also covers"),
    ({"release": {"eachRoundMetrics": ["loss"]}}, "In each earlier round, only loss can leave"),
    ({"appOutput": "Allow"}, "prints and logs leaves"),
    ({"runConfig": {"fixed": {"label": "sick"}}}, 'The setting label takes only "sick".'),
    ({"runConfig": {"choices": [{"name": "size", "values": ["s", "m"]}]}}, 'only "s" or "m"'),
    ({"runConfig": {"choices": [{"values": ["s"], "name": "size"}]}}, "The setting size"),
    ({"runConfig": {"ranges": [{"name": "lr", "maximum": "2", "minimum": "1"}]}}, "at least 1"),
    ({"runConfig": {"ranges": [{"name": "lr", "minimum": "1", "maximum": "2"}]}}, "at most 2"),
    ({"runConfig": {"ranges": [{"minimum": "1", "name": "lr"}]}}, "The setting lr"),
    ({"runConfig": {"free": ["batch-*"]}}, "match batch-*"),
]
"""The fields of a rule, and the words that the last innermost one of them adds to the page."""


def text_of(fields: dict[str, Any]) -> str:
    words = rule_words.describe(policy.PolicyRule.model_validate({"name": "a", **fields}))
    return " ".join((*words.scope, *words.conditions, *words.leaves))


def remove_last_field(fields: dict[str, Any]) -> tuple[str, dict[str, Any]]:
    """Return the path of an example's last innermost field, and the example without that field."""
    innermost = set(model_fields.list_fields(policy.PolicyRule, "rule"))
    path, holder = "rule", (rest := copy.deepcopy(fields))
    while True:
        name, value = list(holder.items())[-1]
        path = f"{path}.{name}"
        if path in innermost or not value:
            del holder[name]
            return path, rest
        holder = value[-1] if isinstance(value, list) else value


@pytest.mark.parametrize(("fields", "words"), EXAMPLES)
def test_a_field_has_its_words(fields: dict[str, Any], words: str) -> None:
    assert words in text_of(fields)
    assert words not in text_of({})
    with contextlib.suppress(pydantic.ValidationError):  # the field is required
        assert words not in text_of(remove_last_field(fields)[1])


def test_no_field_of_a_rule_is_left_out() -> None:
    described = {"rule.name", *(remove_last_field(fields)[0] for fields, _ in EXAMPLES)}
    missing = set(model_fields.list_fields(policy.PolicyRule, "rule")) - described
    assert not missing, "add these fields to hanse/edge/reviews/rule_words.py, and to EXAMPLES"


def test_each_cause_of_the_gate_is_explained() -> None:
    assert stop_causes.EXPLANATIONS.keys() == set(replies.Cause)


def test_an_edited_stop_is_an_ordinary_policy() -> None:
    """The page would otherwise say that a training is stopped, and hide the rule that says less."""

    def stopped(**edits: Any) -> str:
        rule = {"name": "a", "effect": "Deny", "trainings": [{"namespace": "a", "name": "b"}]} | edits
        return stops.stopped_by({"metadata": {"name": stops.policy_name("a/b")}, "spec": {"rules": [rule]}})

    assert stopped() == "a/b"
    assert stopped(effect="Allow") == stopped(datasets=["one"]) == stopped(trainings=[]) == ""
