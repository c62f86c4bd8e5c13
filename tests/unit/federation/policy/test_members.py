"""What a policy decides about secure aggregation."""

from typing import Any

import pytest

from edge_agent.policy import decision
from federation.api import gate_terms
from federation.policy import members
from tests.unit.federation.policy.member_rules import KEYS, LAX, STRICT, decide


def test_masks_follow_the_training_and_known_members_follow_the_strictest_rule() -> None:
    assert decide(LAX, privacy={}).masks is None
    assert decide(LAX).masks.known_keys is None
    assert decide(LAX, STRICT).masks.known_keys == KEYS
    assert decide(LAX, STRICT, strategy="Evaluation").masks.known_keys == KEYS


def test_known_members_give_metrics_the_rounds_and_decimals_of_a_release() -> None:
    for rules in (
        [STRICT],
        [LAX, STRICT],
        [LAX | {"release": {"arrays": ["*"], "metrics": "EachRound"}}, STRICT],
    ):
        terms = decide(*rules).release
        assert (terms.metrics, terms.metric_decimals, terms.arrays) == ("LastRound", 4, ("*",))
    assert decide(LAX).release == members.UNLIMITED
    own = decide(STRICT | {"release": {"metrics": "EachRound", "metricDecimals": 9}}).release
    assert (own.metrics, own.metric_decimals) == ("EachRound", 9)


def test_masks_lift_no_release() -> None:
    allowed = decide(LAX | {"release": {"arrays": ["w"]}}, STRICT)
    assert (allowed.release.arrays, allowed.masks) == (("w",), members.Masks(3, KEYS))


@pytest.mark.parametrize(
    ("changes", "cause"),
    [
        ({"privacy": {}}, "Set spec.privacy.secureAggregation: Required"),
        ({"config_maps": {}}, "hanse-known-members has 0 of 2 keys"),
        ({"config_maps": {gate_terms.KNOWN_MEMBERS: {"a": KEYS[0], "b": KEYS[0]}}}, "has 1 of 2 keys"),
        ({"config_maps": {gate_terms.KNOWN_MEMBERS: {"east": KEYS[0][:-1]}}}, "entry east"),
        ({"declared_examples": None}, "spec.declare.examples"),
    ],
)
def test_refusals_hold_beside_a_laxer_rule(changes: dict[str, Any], cause: str) -> None:
    refused = decide(LAX, STRICT, **changes)
    assert isinstance(refused, decision.Refused)
    assert cause in refused.message
