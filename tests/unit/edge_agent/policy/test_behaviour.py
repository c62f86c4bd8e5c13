"""An approval covers all that decides what runs, and its review begins with the owner's question."""

import dataclasses
import datetime as dt
from typing import Any

import pytest

from edge_agent.policy import behaviour, combining, decision, reviews, rules
from federation.api import gate_terms
from federation.api.owner_rules import approvals, statements
from federation.policy import rule_losses
from federation.wire.messages import assignment_fields, assignments, served_models
from tests.fakes import trainers

STATEMENT = statements.Statement(app_digest=trainers.DIGEST, metric_names=("auc",))
ASSIGNMENT = assignments.Assignment("u", "lab", "study", "rows", trainers.DIGEST, rounds=5)
OTHER_VALUES = {
    "client_app": "other:app",
    "app_digest": "sha256:" + "5c" * 32,
    "run_config": '{"lr": 1}',
    "privacy": '{"secureAggregation": "Required"}',
    "rounds": 6,
    "statement": STATEMENT.model_dump_json(),
    "evaluates": assignments.EvaluatedModel("service", "study", "5"),
}
SERVICE = dataclasses.replace(trainers.REQUEST, use=decision.Use.SERVICE, rounds=0)
TUTORIAL = {
    "name": "after-review",
    "approval": "Manual",
    "release": {"arrays": ["weights", "bias"], "maximumArrayBytes": "248"},
}


def request_of(assignment: assignments.Assignment, **more: Any) -> decision.Request:
    more = {"declared_examples": 123, "config_maps": {}} | more
    return decision.read_request(assignment, hub="hub", cluster="north", own_image="client:1", **more)


def approving(request: decision.Request, *rules: dict[str, Any]) -> Any:
    verdict = approvals.Verdict(result=approvals.Result.APPROVED, terms=request.terms, at=trainers.NOW)
    owners = trainers.policy_of(*rules)
    annotations = {approvals.ANNOTATION: approvals.annotation_of([verdict])}
    return owners.model_copy(
        update={"metadata": owners.metadata.model_copy(update={"annotations": annotations})}
    )


@pytest.mark.promise("An approval covers all that the hub can change about a client or a model server")
@pytest.mark.parametrize("field", [field.name for field in dataclasses.fields(assignments.Assignment)])
def test_each_field_of_an_assignment_changes_the_terms_or_is_harmless(field: str) -> None:
    approval = assignments.DECLARATIONS[field].approval
    changed = dataclasses.replace(ASSIGNMENT, **{field: OTHER_VALUES.get(field, "other")})
    before, after = request_of(ASSIGNMENT).terms, request_of(changed).terms
    if isinstance(approval, assignment_fields.Term):
        assert getattr(after, approval.name) != getattr(before, approval.name)
    else:
        assert after == before


def test_each_field_of_a_served_model_is_a_term_or_harmless_and_each_term_is_shown() -> None:
    served = {field.name for field in dataclasses.fields(served_models.ServedModel)}
    parts = {part.term for part in behaviour.PARTS}
    assert served - behaviour.HARMLESS.keys() <= parts | {"namespace", "training"}
    assert parts | {"training", "use"} == approvals.Terms.model_fields.keys()
    assert behaviour.HARMLESS.keys() <= served


@pytest.mark.parametrize(
    ("fields", "with_predictor"),
    [
        ({"approval": "Manual"}, decision.Waiting),
        ({"apps": {"digests": [trainers.DIGEST]}}, decision.Refused),
        ({}, decision.Allowed),
    ],
)
def test_neither_an_approval_nor_a_digest_covers_a_predictor_of_the_hubs_choice(
    fields: dict[str, Any], with_predictor: type
) -> None:
    owners = [approving(trainers.REQUEST, {"name": "read", "serve": "Allow", **fields})]
    assert isinstance(combining.decide(SERVICE, owners, trainers.NOW), decision.Allowed)
    chosen = dataclasses.replace(SERVICE, predictor="os:system")
    assert isinstance(combining.decide(chosen, owners, trainers.NOW), with_predictor)


def test_an_owner_can_approve_one_predictor_and_a_predictor_lifts_no_denial() -> None:
    chosen, rule = (
        dataclasses.replace(SERVICE, predictor="study.serve:other"),
        {"name": "read", "serve": "Allow"},
    )
    assert ("Predictor", "study.serve:other") in [
        (p.label, text) for p, text in behaviour.list_shown_parts(chosen.terms)
    ]
    owners = [approving(chosen, rule | {"approval": "Manual"})]
    assert isinstance(combining.decide(chosen, owners, trainers.NOW), decision.Allowed)
    denial = {"name": "no", "effect": "Deny", "apps": {"digests": [trainers.DIGEST]}}
    assert isinstance(
        combining.decide(chosen, [trainers.policy_of(rule, denial)], trainers.NOW), decision.Refused
    )


def test_the_terms_of_earlier_approvals_keep_their_fields() -> None:
    assert "predictor" not in trainers.REQUEST.terms.manifest()  # the id is a hash of them


@pytest.mark.parametrize(
    ("change", "rounds", "replies"),
    [
        ({}, 5, 20),
        ({}, 5000, 1000),
        ({"release": TUTORIAL["release"] | {"repliesPerRound": 3}}, 5, 25),
        ({}, 0, None),
        ({"approval": "Automatic"}, 5, None),
    ],
)
def test_an_approval_bounds_the_replies_by_its_rounds(
    change: dict[str, Any], rounds: int, replies: int
) -> None:
    request = request_of(dataclasses.replace(ASSIGNMENT, rounds=rounds))
    allowed = combining.decide(request, [approving(request, TUTORIAL | change)], trainers.NOW)
    assert allowed.approved_replies == replies


def answer(rule: dict[str, Any], request: decision.Request, **known: Any) -> str:
    owners = [trainers.policy_of({"name": "read", "approval": "Manual"} | rule)]
    known.setdefault("protection", None)
    return " ".join(reviews.build_approval_request(request, "read", owners, trainers.NOW, **known).answer)


def test_the_answer_compares_what_can_leave_with_the_data_set() -> None:
    request = request_of(ASSIGNMENT)
    assert "at most 5.0 kB in this training. That is enough to hold the whole dataset (3.9 kB)." in answer(
        TUTORIAL, request, dataset_bytes=3935
    )
    assert "That is 1.0% of the whole dataset (500.0 kB)" in answer(TUTORIAL, request, dataset_bytes=500_000)
    assert "That is 41 B for each of your 123 examples." in answer(TUTORIAL, request)


def test_the_answer_says_whether_rows_can_leave_and_what_the_owner_trusts() -> None:
    data = trainers.protection()
    private = {"protection": data, "available": data.limit}
    keys = {gate_terms.KNOWN_MEMBERS: {name: "sha256:" + name * 64 for name in "ab"}}
    masked = request_of(dataclasses.replace(ASSIGNMENT, privacy=OTHER_VALUES["privacy"]), config_maps=keys)
    for text, beginning, trust in (
        (answer({}, trainers.REQUEST), "Raw records can leave this edge, ", "trust the app's code"),
        (answer(TUTORIAL, trainers.REQUEST), "Raw records can leave this edge if", "do not hide records"),
        (answer({}, masked), "Raw records can leave this edge if", "could invent the other edges"),
        (
            answer({"privacy": {"secureAggregation": {}}}, masked),
            "Raw records",
            "2 or more edges that you know",
        ),
        (answer({}, trainers.REQUEST, **private), "No raw records can leave in", "does not signal"),
        (
            answer(trainers.RULE, trainers.REQUEST, **private),
            "No raw records can leave, as long",
            "cannot check",
        ),
    ):
        assert text.startswith(beginning) and trust in text
        assert ("to another training" in text) == (beginning != "Raw records can leave this edge, ")


@pytest.mark.parametrize("noise", [None, "Shared"])
def test_the_answer_asks_for_trust_in_other_members_only_if_the_owner_shares_noise(noise: str | None) -> None:
    data = trainers.protection(noise=noise)
    keys = {gate_terms.KNOWN_MEMBERS: {name: "sha256:" + name * 64 for name in "ab"}}
    masked = request_of(dataclasses.replace(ASSIGNMENT, privacy=OTHER_VALUES["privacy"]), config_maps=keys)
    text = answer({"privacy": {"secureAggregation": {}}}, masked, protection=data, available=data.limit)
    assert ("you have to trust them too" in text) == (noise is not None)
    assert ("set spec.privacy.noise: Shared" in text) == (noise is None)


def test_replies_are_counted_under_one_name_until_the_owner_approves_again() -> None:
    request = request_of(ASSIGNMENT)
    (rule,) = rules.read(approving(request, TUTORIAL))

    def approval(asked: decision.Request, by: rules.Rule) -> str | None:
        return combining.decide_by_rules(asked, [by], trainers.NOW).approval

    first = approval(request, rule)
    assert first
    assert approval(request_of(dataclasses.replace(ASSIGNMENT, uid="another")), rule) == first
    later = rule.verdicts[0].model_copy(update={"at": trainers.NOW + dt.timedelta(seconds=1)})
    assert approval(request, dataclasses.replace(rule, verdicts=(later,))) not in (None, first)
    assert approval(request, dataclasses.replace(rule, manual_approval=False)) is None


@pytest.mark.parametrize(
    ("demand", "is_masked"), [({}, False), ({"privacy": {"secureAggregation": {"knownMembers": 3}}}, True)]
)
def test_a_review_checks_disclosure_with_masks_only_if_the_owner_demands_them(
    demand: dict[str, Any], is_masked: bool
) -> None:
    keys = {f"gate-{index}": "sha256:" + str(index) * 64 for index in range(3)}
    assignment = dataclasses.replace(ASSIGNMENT, privacy=OTHER_VALUES["privacy"])
    request = request_of(assignment, config_maps={gate_terms.KNOWN_MEMBERS: keys})
    owners = [trainers.policy_of({"name": "read", "approval": "Manual"} | demand)]
    review = reviews.build_approval_request(request, "read", owners, trainers.NOW, protection=None)
    assert any(sentence.startswith("Secure aggregation") for sentence in review.answer)
    assert review.check.masked is is_masked


@pytest.mark.parametrize(("rule", "is_lost"), [({}, False), ({"release": {"arrays": ["*"]}}, True)])
def test_under_masks_only_an_egress_policy_takes_a_metric_away(rule: dict, is_lost: bool) -> None:
    request = request_of(dataclasses.replace(ASSIGNMENT, privacy=OTHER_VALUES["privacy"]))
    grant = combining.decide(request, [trainers.policy_of({"name": "all"} | rule)], trainers.NOW)
    assert ("Metrics" in grant.list_losses(rule_losses.Needs(statement=STATEMENT))) == is_lost


def test_under_an_egress_policy_only_a_simulation_sends_the_text_of_an_error() -> None:
    rule = {"name": "all", "appOutput": "Allow", "release": {"arrays": ["*"]}}
    grant = combining.decide(request_of(ASSIGNMENT), [trainers.policy_of(rule)], trainers.NOW)
    assert not grant.sends_error_text
    assert dataclasses.replace(grant, is_simulated=True).sends_error_text
