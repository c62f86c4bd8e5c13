"""What an approval covers, and how rules select by creator and purpose."""

import dataclasses
import datetime as dt

import pytest

from edge_agent.policy import combining, decision, reviews, summaries
from federation.api import policy as api
from federation.api.owner_rules import approvals

NOW = dt.datetime(2026, 3, 4, 12, tzinfo=dt.UTC)
REQUEST = decision.Request(
    "hub",
    "budapest",
    "cardiology",
    "hospitals",
    "heart",
    f"sha256:{'a' * 64}",
    "client:1",
    "client:1",
    "FedAvg",
    20,
    declared_examples=294,
)
MANUAL = {"approval": "Manual", "serve": "Allow"}
ASKED = dataclasses.replace(REQUEST, run_config='{"lr": 0.5, "b": 1}', purpose="Risk study", creator="ada")
SERVICE = dataclasses.replace(REQUEST, use=decision.Use.SERVICE, strategy="", rounds=0)


def make_policy(*rules: dict, name: str = "owner", annotations: dict | None = None) -> api.EdgePolicy:
    spec = {"rules": [{"name": "cardiology-only", "approval": "Automatic", **rule} for rule in rules]}
    return api.EdgePolicy.model_validate(
        {"metadata": {"name": name, "annotations": annotations or {}}, "spec": spec}
    )


def with_verdict(*rules: dict, about: decision.Request = ASKED, **fields: object) -> api.EdgePolicy:
    verdict = approvals.Verdict(**{"result": "Approved", "terms": about.terms, "at": NOW, **fields})
    return make_policy(*rules, annotations={approvals.ANNOTATION: approvals.annotation_of([verdict])})


def outcome(policy: api.EdgePolicy, request: decision.Request = ASKED, **changes: object) -> str:
    return type(combining.decide(dataclasses.replace(request, **changes), [policy], NOW)).__name__


@pytest.mark.parametrize(
    "change",
    [
        {"app_digest": f"sha256:{'0' * 64}"},
        {"app_digest": "", "client_app": "os:system"},
        {"run_config": '{"lr": 0.5, "b": true}'},
        {"image": "other.example/client"},
        {"dataset": "other"},
        {"training": "other"},
        {"rounds": 21},
        {"strategy": "FedAdam"},
        {"privacy": {"differentialPrivacy": {"epsilon": "9"}}},
        {"purpose": "Marketing"},
        {"creator": "eve"},
    ],
    ids=lambda change: next(reversed(change)),
)
def test_a_changed_training_waits_again_unless_it_is_approved_by_name(change: dict) -> None:
    assert outcome(with_verdict(MANUAL)) == "Allowed"
    assert outcome(with_verdict(MANUAL), **change) == "Waiting"
    by_name = make_policy(MANUAL, annotations={api.APPROVAL_ANNOTATION: "cardiology/hospitals"})
    assert outcome(by_name, **change) == ("Waiting" if "training" in change else "Allowed")


def test_an_approval_outlasts_an_upgrade_of_the_edge_and_another_order_of_keys() -> None:
    changes = {"image": "client:2", "own_image": "client:2", "run_config": '{"b":1,"lr":0.5}'}
    assert outcome(with_verdict(MANUAL), **changes) == "Allowed"


def test_an_approval_covers_the_end_of_a_run_config_that_is_too_long_to_show() -> None:
    long = dataclasses.replace(ASKED, run_config=f'{{"a": "{"x" * 9000}", "z": 1}}')
    assert approvals.is_cut(long.terms.run_config)
    assert outcome(with_verdict(MANUAL, about=long), long) == "Allowed"
    assert (
        outcome(with_verdict(MANUAL, about=long), long, run_config=long.run_config[:-2] + "2}") == "Waiting"
    )


def test_an_approval_expires() -> None:
    assert outcome(with_verdict(MANUAL, expires=NOW + dt.timedelta(seconds=1))) == "Allowed"
    assert "has expired" in combining.decide(ASKED, [with_verdict(MANUAL, expires=NOW)], NOW).message


def test_the_approval_of_a_training_covers_its_model_and_not_the_reverse() -> None:
    evaluation = dataclasses.replace(ASKED, use=decision.Use.EVALUATION, strategy="Evaluation", rounds=1)
    assert outcome(with_verdict(MANUAL), evaluation) == outcome(with_verdict(MANUAL), SERVICE) == "Allowed"
    assert outcome(with_verdict(MANUAL), SERVICE, image="other.example/server") == "Waiting"
    assert outcome(with_verdict(MANUAL, about=SERVICE), SERVICE) == "Allowed"
    for approved in (SERVICE, evaluation):
        assert outcome(with_verdict(MANUAL, about=approved), approved, use=decision.Use.TRAINING) == "Waiting"


def test_a_rejection_holds_against_other_rules_and_only_for_that_version() -> None:
    nightly = {"name": "nightly", "schedule": {"windows": ["Mon 03:00-03:01"]}}
    policies = [make_policy(MANUAL, nightly)]
    assert (
        reviews.build_approval_request(
            ASKED, "cardiology-only", policies, NOW, protection=None
        ).automatic_rule
        == "nightly"
    )
    rejected = with_verdict(MANUAL, result="Rejected", reason="It sends rows.", by="grace")
    refused = combining.decide(ASKED, [rejected, make_policy({}, name="lax")], NOW)
    assert refused.message == 'The owner of budapest has rejected "cardiology/hospitals": It sends rows.'
    assert outcome(rejected, run_config="{}") == "Waiting"


@pytest.mark.parametrize("annotation", ["[", '[{"result": "Approved", "onlyOn": "Monday"}]'])
def test_a_policy_whose_verdicts_cannot_be_read_allows_nothing(annotation: str) -> None:
    assert outcome(make_policy({}, annotations={approvals.ANNOTATION: annotation})) == "Refused"


@pytest.mark.parametrize(("field", "pattern"), [("creator", "a*"), ("purpose", "Risk *")])
def test_leaving_out_creator_or_purpose_gains_nothing(field: str, pattern: str) -> None:
    selector, anything = {f"{field}s": [pattern]}, {"name": "anything"}
    stated = [{}, {field: "other"}, {field: ""}]
    assert [outcome(make_policy(selector), **change) for change in stated] == [
        "Allowed",
        "Refused",
        "Refused",
    ]
    denying = make_policy({**selector, "effect": "Deny"}, anything)
    assert [outcome(denying, **change) for change in stated] == ["Refused", "Allowed", "Refused"]
    filtering = make_policy({**selector, "release": {"arrays": ["w"]}}, anything)
    assert combining.decide(dataclasses.replace(ASKED, **{field: ""}), [filtering], NOW).release is not None


ANY_TRAINING = {"name": "any-training"}
REJECTED = {"result": "Rejected", "reason": "It sends rows."}
EVALUATION = dataclasses.replace(ASKED, use=decision.Use.EVALUATION, strategy="Evaluation", rounds=1)
INSTALLED = dataclasses.replace(ASKED, app_digest="", client_app="study:app", image="study:1")


@pytest.mark.promise("Rejected code runs only after a new approval, whichever rule allows its team")
@pytest.mark.parametrize(
    "change",
    [
        {"purpose": "Other"},
        {"rounds": 19},
        {"training": "renamed"},
        {"namespace": "lab"},
        {"image": "other:1"},
    ],
    ids=lambda change: next(iter(change)),
)
def test_rejected_code_needs_an_approval_under_every_rule(change: dict) -> None:
    changed, rejecting = dataclasses.replace(ASKED, **change), with_verdict(MANUAL, **REJECTED)
    by_name = {api.APPROVAL_ANNOTATION: changed.terms.training}
    policies = [rejecting, make_policy(ANY_TRAINING, name="lax", annotations=by_name)]
    waiting = combining.decide(changed, policies, NOW)
    assert waiting.terms == changed.terms
    assert "has rejected this code" in waiting.message
    assert "It sends rows" not in waiting.message, "the reason may be meant for another team"
    review = reviews.build_approval_request(changed, waiting.rule, policies, NOW, protection=None)
    assert "You have rejected this code in cardiology/hospitals: It sends rows." in review.warnings
    assert (review.automatic_rule, review.leaves[0].startswith("The model")) == ("", True)
    assert combining.decide(changed, [rejecting, with_verdict(ANY_TRAINING, about=changed)], NOW).verdict


@pytest.mark.parametrize(
    ("rejected", "asked", "expected"),
    [
        (ASKED, dataclasses.replace(ASKED, app_digest=f"sha256:{'b' * 64}"), "Allowed"),
        (ASKED, INSTALLED, "Allowed"),
        (ASKED, SERVICE, "Waiting"),
        (SERVICE, ASKED, "Allowed"),
        (SERVICE, EVALUATION, "Waiting"),
        (INSTALLED, dataclasses.replace(INSTALLED, rounds=3), "Waiting"),
        (INSTALLED, dataclasses.replace(SERVICE, app_digest="", image="study:1"), "Waiting"),
        (INSTALLED, dataclasses.replace(INSTALLED, image="study:2"), "Allowed"),
        (INSTALLED, dataclasses.replace(INSTALLED, client_app="other:app"), "Allowed"),
        (INSTALLED, dataclasses.replace(ASKED, image="study:1"), "Allowed"),
    ],
)
def test_a_rejection_reaches_only_the_same_code(
    rejected: decision.Request, asked: decision.Request, expected: str
) -> None:
    assert outcome(with_verdict({"serve": "Allow"}, about=rejected, **REJECTED), asked) == expected


@pytest.mark.parametrize("change", [{"rounds": 10}, {"rounds": 0}, {"strategy": "FedAvg"}, {"strategy": ""}])
def test_a_training_that_calls_itself_an_evaluation_is_refused(change: dict) -> None:
    for policy in (with_verdict(MANUAL), make_policy({"serve": "Allow"})):
        assert outcome(policy, EVALUATION) == "Allowed"
        assert outcome(policy, EVALUATION, **change) == "Refused"


def test_the_evaluations_under_an_approval_have_a_count_of_their_own() -> None:
    rule = MANUAL | {"release": {"arrays": ["weights"]}}
    training, evaluation = (
        combining.decide(asked, [with_verdict(rule)], NOW) for asked in (ASKED, EVALUATION)
    )
    assert training.approved_replies == evaluation.approved_replies == 2 * 20 + 10
    assert len({None, training.approval, evaluation.approval}) == 3
    by_name = make_policy(rule, annotations={api.APPROVAL_ANNOTATION: "cardiology/hospitals"})
    assert combining.decide(EVALUATION, [by_name], NOW).approved_replies is None


def halt(**rule: object) -> api.EdgePolicy:
    return make_policy({"effect": "Deny", **rule}, name="halt", annotations={api.HALT_ANNOTATION: "true"})


@pytest.mark.parametrize("asked", [ASKED, EVALUATION, SERVICE], ids=lambda asked: asked.use.value)
def test_a_halt_lets_all_that_is_allowed_wait(asked: decision.Request) -> None:
    halted = combining.decide(asked, [with_verdict(MANUAL), halt()], NOW)
    assert (type(halted), halted.reason, halted.terms) == (decision.Waiting, "Halted", None)
    assert combining.decide(asked, [with_verdict(MANUAL), halt(datasets=["other"])], NOW).verdict


def test_a_halt_changes_no_refusal_no_review_and_no_summary() -> None:
    for policy in (
        make_policy({"effect": "Deny"}),
        make_policy(MANUAL),
        make_policy({"datasets": ["other"]}),
    ):
        assert combining.decide(ASKED, [policy, halt()], NOW) == combining.decide(ASKED, [policy], NOW)
    plain, halted = [make_policy(MANUAL)], [make_policy(MANUAL), halt()]
    review, halted_review = (
        reviews.build_approval_request(ASKED, "rule", them, NOW, protection=None) for them in (plain, halted)
    )
    assert review == halted_review
    assert (
        summaries.describe_rules("heart", halted, protection=None)
        == summaries.describe_rules("heart", plain, protection=None)
        != ()
    )


def test_only_a_rule_that_denies_halts_and_only_with_the_annotation() -> None:
    assert outcome(make_policy({}, annotations={api.HALT_ANNOTATION: "true"})) == "Allowed"
    rules = ({}, {"name": "no", "effect": "Deny"})
    assert outcome(make_policy(*rules, annotations={api.HALT_ANNOTATION: "false"})) == "Refused"
