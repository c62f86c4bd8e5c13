"""No set of rules lets more leave than one of them that selects the training would."""

import dataclasses
import datetime as dt
from typing import Any

import hypothesis
import pytest
from hypothesis import strategies as st

from edge_agent.policy import combining, decision
from federation.api import gate_terms, policy
from federation.policy import members

NOW = dt.datetime(2026, 3, 3, 12, tzinfo=dt.UTC)  # a Tuesday
DIGEST = "sha256:" + "9f" * 32
KEYS = {f"gate-{index}": "sha256:" + str(index) * 64 for index in range(6)}
REQUEST = decision.Request(
    *("hub", "north", "lab", "study", "heart", DIGEST, "client:1", "client:1", "FedAvg"),
    rounds=20,
    limits={"cpu": "2"},
    declared_examples=50,
    config_maps={gate_terms.KNOWN_MEMBERS: KEYS},
)
Rule = dict[str, Any]

SELECTING = {"datasets": ["heart"], "trainings": [{"namespace": "lab"}], "apps": {"digests": [DIGEST]}}
SELECTING_OTHERS = [{"datasets": ["stroke"]}, {"trainings": [{"name": "other"}]}, {"images": []}]
UNMET_CONDITIONS = [
    {"schedule": {"windows": ["Sat 10:00-11:00"]}},
    {"schedule": {"windows": ["Tue 10:00-14:00 Moon/Sea"]}},
    {"approval": "Manual"},
    {"limits": {"rounds": 5}},
    {"limits": {"cpu": "1"}},
    {"limits": {"minimumExamples": 100}},
    {"privacy": {"differentialPrivacy": {"maximumEpsilon": "1"}}},
]
PROTECTIONS = [
    {"release": {"arrays": ["w"]}},
    {"release": {"arrays": ["w"], "minimumExamples": 100}},
    {"release": {"arrays": ["*"], "metrics": "EachRound", "metricDecimals": 15}},
    {"limits": {"egressBytesPerDay": "1Ki"}},
    {"limits": {"egressBytesPerDay": "1Gi"}},
    {"privacy": {"secureAggregation": {"knownMembers": 3}}},
    {"privacy": {"secureAggregation": {"knownMembers": 5}}},
    {"privacy": {"attestation": {"knownMembers": 4}}},
]


def merged(parts: list[Rule]) -> Rule:
    rule: Rule = {}
    for name, value in (item for part in parts for item in part.items()):
        rule[name] = rule.get(name, {}) | value if isinstance(value, dict) else value
    return rule


def some(parts: list[Rule], most: int) -> st.SearchStrategy[Rule]:
    return st.lists(st.sampled_from(parts), max_size=most).map(merged)


selectors = some([{name: value} for name, value in SELECTING.items()], 2)
any_rule = some([*SELECTING_OTHERS, *UNMET_CONDITIONS, *PROTECTIONS, {"serve": "Allow"}], 2)
requests = st.builds(
    dataclasses.replace,
    st.just(REQUEST),
    privacy=st.sampled_from([{}, {"secureAggregation": "Required"}]),
    confidential=st.booleans(),
    use=st.sampled_from([decision.Use.TRAINING, decision.Use.TRAINING, decision.Use.EVALUATION]),
    image=st.sampled_from(["client:1", "other:1"]),
).map(
    lambda request: (
        dataclasses.replace(request, strategy="Evaluation", rounds=1)
        if request.use is decision.Use.EVALUATION
        else request
    )
)


def decide(request: decision.Request, *rules: Rule) -> decision.Decision:
    """Each rule has its own policy, so that a broken one closes no other."""
    policies = [
        policy.EdgePolicy.model_validate(
            {
                "metadata": {"name": f"p{index}"},
                "spec": {"rules": [{"name": f"r{index}", "approval": "Automatic", **rule}]},
            }
        )
        for index, rule in enumerate(rules)
    ]
    return combining.decide(request, policies, NOW)


def assert_no_more_leaves(together: decision.Decision, alone: decision.Decision) -> None:
    if not isinstance(together, decision.Allowed):
        return
    assert isinstance(alone, decision.Allowed), alone
    if alone.egress_bytes_per_day is not None:
        assert together.egress_bytes_per_day <= alone.egress_bytes_per_day
    if alone.attestation is not None:
        assert together.attestation.known_members >= alone.attestation.known_members
    if alone.masks is not None:
        assert together.masks.known_members >= alone.masks.known_members
        assert together.masks.known_keys or not alone.masks.known_keys
    if alone.masks is None or not alone.masks.has_all_metrics:
        if alone.release is not None:  # another rule's knownMembers can narrow the metrics
            assert together.release in (alone.release, members.with_few_metrics(alone.release))
    else:  # the release stands for the defaults of masks
        assert together.release.metric_decimals <= alone.release.metric_decimals
        assert together.release.metrics != "EachRound" or alone.release.metrics == "EachRound"


@pytest.mark.promise("No other rule lifts the release, masks, attestation or daily limit of a rule")
@hypothesis.settings(max_examples=400)
@hypothesis.given(
    requests,
    selectors,
    some(PROTECTIONS, 3),
    some(UNMET_CONDITIONS, 2),
    st.lists(any_rule, max_size=3),
    st.data(),
)
def test_law_the_protections_of_a_rule_hold_beside_any_rules_and_while_it_waits(
    request: decision.Request, selector: Rule, protections: Rule, unmet: Rule, others: list[Rule], data: Any
) -> None:
    alone = decide(request, protections | {"serve": "Allow"})
    rules = [*others, {"serve": "Allow"}, merged([selector, protections, unmet])]
    assert_no_more_leaves(decide(request, *data.draw(st.permutations(rules))), alone)


@hypothesis.given(requests, st.lists(any_rule, min_size=1, max_size=3), any_rule)
def test_law_one_more_rule_never_lets_more_of_an_allowed_training_leave(
    request: decision.Request, rules: list[Rule], added: Rule
) -> None:
    if isinstance(before := decide(request, *rules), decision.Allowed):
        assert_no_more_leaves(decide(request, *rules, added), before)


@pytest.mark.parametrize("unmet", UNMET_CONDITIONS)
def test_a_rule_that_does_not_allow_a_training_now_still_filters_it(unmet: Rule) -> None:
    allowed = decide(REQUEST, {}, PROTECTIONS[0] | unmet)
    assert (allowed.rule, allowed.other_rules, allowed.release.arrays) == ("r0", ("r1",), ("w",))


@pytest.mark.parametrize("selector", SELECTING_OTHERS)
def test_a_rule_about_other_trainings_restricts_nothing(selector: Rule) -> None:
    assert decide(REQUEST, {}, PROTECTIONS[0] | selector) == decide(REQUEST, {})
