"""What the approval of a training covers under the rules of `hanse handout --compare`."""

import dataclasses
import datetime as dt
import json
from pathlib import Path

import pytest
import yaml

from edge_agent.policy import combining, decision, reviews, rules
from federation.api import policy as api
from federation.api.owner_rules import approvals, comparisons
from hanse.common.session.errors import Refused
from hanse.edge.datasets import proposals

NOW = dt.datetime(2026, 3, 4, 12, tzinfo=dt.UTC)
OTHER_APP = f"sha256:{'0' * 64}"
RULE = {
    "name": "heart",
    "trainings": [
        {"namespace": "lab", "name": name} for name in ("heart", "heart-alone-a", "heart-alone-b", "h*")
    ],
    "datasets": ["heart"],
    "approval": "Manual",
    "approvedWith": "lab/heart",
    "release": {"arrays": ["*"]},
}
OF_DATASETS = proposals.derive_comparison_rule("heart", "lab/heart")
TRAINING = decision.Request(
    hub="hub",
    cluster="a",
    namespace="lab",
    training="heart",
    dataset="heart",
    app_digest=f"sha256:{'a' * 64}",
    image="",
    rounds=20,
    declared_examples=100,
    run_config='{"rate": 0.5}',
    purpose="Risk",
    creator="ada",
)
BASELINE = dataclasses.replace(TRAINING, training="heart-alone-a", purpose="Risk. Comparison")
HISTOGRAMS = dataclasses.replace(
    TRAINING,
    training="compare-heart",
    app_digest=OF_DATASETS["apps"]["digests"][0],
    rounds=1,
    run_config=json.dumps(comparisons.DATASET_SETTINGS),
)


def make_policy(*verdicts: dict, rule: dict = RULE) -> api.EdgePolicy:
    usual = {"result": "Approved", "terms": TRAINING.terms, "at": NOW}
    text = approvals.annotation_of(approvals.Verdict(**usual | fields) for fields in verdicts)
    metadata = {"name": "heart", "annotations": {approvals.ANNOTATION: text}}
    return api.EdgePolicy.model_validate({"metadata": metadata, "spec": {"rules": [rule, OF_DATASETS]}})


def decide(request: decision.Request, *verdicts: dict, **changes: object) -> decision.Decision:
    return combining.decide(dataclasses.replace(request, **changes), [make_policy(*verdicts)], NOW)


@pytest.mark.promise("One approval covers a handed-out training and the comparisons that give its verdicts")
def test_each_baseline_keeps_the_egress_policy_and_has_its_own_allowance() -> None:
    paired = '{"rate": 0.5, "first-model-is-reference": true}'
    grants = [
        decide(TRAINING, {}),
        decide(BASELINE, {}),
        decide(BASELINE, {}, training="heart-alone-b", run_config=paired),
    ]

    assert [(grant.release.arrays, grant.approved_replies) for grant in grants] == [(("*",), 50)] * 3
    assert len({grant.approval for grant in grants}) == 3
    assert decide(HISTOGRAMS, {}).release is None


@pytest.mark.parametrize("request_", [BASELINE, HISTOGRAMS], ids=["baseline", "histograms"])
@pytest.mark.parametrize(
    "verdicts",
    [
        [],
        [{"expires": NOW}],
        [{"result": "Rejected", "reason": "No"}],
        [{"terms": dataclasses.replace(TRAINING, training="hip").terms}],
        [{"terms": dataclasses.replace(TRAINING, creator="eve").terms}],
        [{"terms": dataclasses.replace(TRAINING, dataset="hip").terms}],
        [{"terms": dataclasses.replace(TRAINING, use=decision.Use.SERVICE).terms}],
    ],
)
def test_a_comparison_waits_without_a_valid_approval(request_: decision.Request, verdicts: list) -> None:
    assert decide(request_, *verdicts).reason == "ApprovalNeeded"


@pytest.mark.parametrize(
    "change",
    [
        {"app_digest": OTHER_APP},
        {"run_config": '{"rate": 0.6}'},
        {"run_config": '{"rate": 0.5, "first-model-is-reference": "a text"}'},
        {"rounds": 21},
        {"image": "other.example/client"},
        {"training": "heart-alone-c"},
        {"training": "heart", "purpose": "Marketing"},
    ],
    ids=str,
)
def test_a_baseline_that_differs_from_the_review_waits(change: dict) -> None:
    assert decide(BASELINE, {}, **change).reason == "ApprovalNeeded"


@pytest.mark.parametrize(
    "change",
    [
        {"app_digest": TRAINING.app_digest},
        {"image": "other.example/client"},
        {"run_config": json.dumps(comparisons.DATASET_SETTINGS | {"bins": '{"age": [41]}'})},
    ],
    ids=str,
)
def test_only_the_pinned_app_with_its_usual_bins_runs_without_an_egress_policy(change: dict) -> None:
    assert isinstance(decide(HISTOGRAMS, {}, **change), decision.Refused)


@pytest.mark.parametrize(
    "pin", [{"apps": {"digests": [TRAINING.app_digest]}}, {"runConfig": {"free": ["*"]}}], ids=str
)
def test_a_rule_that_pins_only_the_app_or_the_settings_still_compares_the_terms(pin: dict) -> None:
    policies = [make_policy({}, rule=RULE | pin)]
    assert isinstance(combining.decide(BASELINE, policies, NOW), decision.Allowed)
    changed = dataclasses.replace(BASELINE, run_config='{"rate": 0.6}')
    assert combining.decide(changed, policies, NOW).reason == "ApprovalNeeded"


@pytest.mark.parametrize("is_reference", [False, True])
def test_a_paired_baseline_is_covered_whatever_the_training_says_about_a_reference(
    is_reference: bool,
) -> None:
    def with_reference(request: decision.Request, value: bool) -> decision.Request:
        return dataclasses.replace(request, run_config=json.dumps({"first-model-is-reference": value}))

    approval = {"terms": with_reference(TRAINING, is_reference).terms}
    assert isinstance(decide(with_reference(BASELINE, True), approval), decision.Allowed)


def test_a_name_with_a_star_is_no_comparison() -> None:
    assert decide(BASELINE, {}, training="h*").reason == "ApprovalNeeded"


def test_a_new_approval_gives_a_baseline_a_new_allowance() -> None:
    earlier = {"at": NOW - dt.timedelta(days=1)}
    assert decide(BASELINE, earlier).approval != decide(BASELINE, {}).approval


def test_the_approved_training_keeps_the_allowance_that_0_12_has_counted() -> None:
    """That release has computed the digest, under which a gate stores its count."""
    assert decide(TRAINING, {}).approval == "61e9b2066211574a49f39b0979b8f8b62d3c881cf45d7ab24558e9902dc8cb1c"


def test_the_approval_of_a_models_use_covers_no_use_of_a_baseline() -> None:
    use = {"use": decision.Use.EVALUATION, "strategy": "Evaluation", "rounds": 1}
    approved, of_baseline = (dataclasses.replace(request, **use) for request in (TRAINING, BASELINE))
    policies = [make_policy({"terms": approved.terms}, rule=RULE | {"serve": "Allow"})]
    assert isinstance(combining.decide(approved, policies, NOW), decision.Allowed)
    assert combining.decide(of_baseline, policies, NOW).reason == "ApprovalNeeded"


def test_code_that_was_rejected_under_another_name_needs_its_own_approval() -> None:
    rejection = {
        "result": "Rejected",
        "reason": "No",
        "terms": dataclasses.replace(TRAINING, training="hip").terms,
    }
    assert decide(BASELINE, {}, rejection).reason == "ApprovalNeeded"


def test_the_review_says_what_else_it_covers() -> None:
    def warnings(request: decision.Request) -> str:
        review = reviews.build_approval_request(request, "heart", [make_policy()], NOW, protection=None)
        return " ".join(review.warnings or ())

    assert "Other sites receive this site's model" in warnings(TRAINING)
    assert "lab/heart-alone-a, lab/heart-alone-b" in warnings(TRAINING) and "histograms" in warnings(TRAINING)
    assert not warnings(BASELINE)


@pytest.mark.parametrize("change", [{"effect": "Deny"}, {"approvedWith": None}], ids=str)
def test_only_a_rule_that_allows_and_names_a_training_has_comparisons(change: dict) -> None:
    rule = {name: value for name, value in (RULE | {"release": None} | change).items() if value is not None}
    assert not rules.read(make_policy(rule=rule))[0].comparisons


@pytest.mark.parametrize(
    ("first", "second", "fault"),
    [
        ({}, {"apps": {"digests": [OTHER_APP]}}, "does not pin this version's comparison"),
        ({}, {"runConfig": {"free": ["*"]}}, "does not pin this version's comparison"),
        ({"approvedWith": None}, {}, "with one rule"),
        ({"apps": {"digests": [OTHER_APP]}, "runConfig": {"free": ["*"]}}, {}, "approvedWith and runConfig"),
        ({"privacy": {"secureAggregation": {"knownMembers": 3}}}, {}, "what its privacy settings hide"),
    ],
)
def test_a_file_cannot_let_an_approval_cover_other_code(
    tmp_path: Path, first: dict, second: dict, fault: str
) -> None:
    data, policy = proposals.Proposal("heart", {}, RULE, compares_datasets=True).to_manifests()
    (file := tmp_path / "a.yaml").write_text(yaml.safe_dump_all([data, policy]))
    assert "other sites receive a model of your data alone" in proposals.read(file, "heart").warnings[0]

    changed = {name: value for name, value in (RULE | first).items() if value is not None}
    policy["spec"]["rules"] = [changed, OF_DATASETS | second]
    file.write_text(yaml.safe_dump_all([data, policy]))

    with pytest.raises(Refused, match=fault):
        proposals.read(file, "heart")
