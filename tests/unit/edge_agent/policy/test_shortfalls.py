"""An edge waits, before its owner is asked, for a training that its gate would not carry to the end."""

import dataclasses
import pathlib

import pytest

from edge_agent.gate import routes
from edge_agent.gate.filtering import approval_counts, spool
from edge_agent.policy import combining, decision, shortfalls
from federation.api.owner_rules import statements
from federation.policy import rule_losses
from federation.wire import hanse_pb2 as pb
from federation.wire.messages import assignments
from tests.fakes import trainers

STATEMENT = statements.Statement(
    app_digest=trainers.DIGEST,
    arrays=("control", "layer.0"),
    array_bytes=400,
    replies_per_round=3,
    other_replies=1,
    metric_names=("auc", "loss", "steps"),
    integer_metrics=("steps",),
)
ASSIGNMENT = assignments.Assignment(
    "u", "lab", "study", "rows", trainers.DIGEST, rounds=12, statement=STATEMENT.model_dump_json()
)
FITTING = {
    "arrays": ["control", "layer.*"],
    "maximumArrayBytes": "400",
    "maximumReplies": 37,
    "repliesPerRound": 3,
    "metrics": "EachRound",
    "metricNames": ["auc", "loss", "steps"],
    "integerMetrics": ["steps"],
}


def request_of(assignment: assignments.Assignment) -> decision.Request:
    return decision.read_request(
        assignment, hub="hub", cluster="north", own_image="", declared_examples=100, config_maps={}
    )


def decide(changes: dict, approval: str = "Manual", **fields: object) -> decision.Decision:
    rule = {"name": "study", "approval": approval, "release": FITTING | changes}
    request = request_of(dataclasses.replace(ASSIGNMENT, **fields))
    return combining.decide(request, [trainers.policy_of(rule)], trainers.NOW)


def test_the_owner_is_asked_for_a_training_that_just_fits() -> None:
    assert decide({}).reason == "ApprovalNeeded"
    assert not decide({}, "Automatic").list_losses(rule_losses.read_needs(ASSIGNMENT))


@pytest.mark.promise("An owner is not asked for a training that the egress policy would stop halfway")
@pytest.mark.parametrize(
    ("narrow", "advice", "advised"),
    [
        ({"arrays": ["layer.*"]}, 'add "control" to release.arrays', {"arrays": ["layer.*", "control"]}),
        ({"maximumArrayBytes": "399"}, "maximumArrayBytes from 399 to 400", {"maximumArrayBytes": "400"}),
        ({"maximumReplies": 36}, "maximumReplies from 36 to 37", {"maximumReplies": 37}),
        ({"repliesPerRound": 2}, "set release.repliesPerRound to 3", {"repliesPerRound": 3}),
    ],
)
def test_a_narrow_field_is_named_with_a_value_that_lets_the_training_go_on(narrow, advice, advised) -> None:
    waiting = decide(narrow)

    assert isinstance(waiting, decision.Waiting)
    assert (waiting.reason, waiting.terms) == ("ReleaseTooNarrow", None)
    assert advice in waiting.message
    assert decide(advised).reason == "ApprovalNeeded"


def test_all_narrow_fields_are_named_at_once() -> None:
    message = decide({"arrays": [], "maximumArrayBytes": "8", "maximumReplies": 1}, "Automatic").message
    assert all(field in message for field in ("arrays", "from 8 to 400", "from 1 to 37"))


def test_replies_per_round_bind_only_with_an_approval_and_the_spare_replies_count() -> None:
    assert isinstance(decide({"repliesPerRound": 1}, "Automatic"), decision.Allowed)
    assert decide({"repliesPerRound": 2}, rounds=9).reason == "ApprovalNeeded"  # 28 of 2 * 9 + 10


def test_a_rule_that_does_not_allow_the_training_still_limits_it() -> None:
    narrow = {"name": "narrow", "limits": {"rounds": 1}, "release": FITTING | {"maximumReplies": 5}}
    owners = trainers.policy_of(narrow, {"name": "open", "approval": "Manual"})
    waiting = combining.decide(request_of(ASSIGNMENT), [owners], trainers.NOW)
    assert (waiting.reason, waiting.rule) == ("ReleaseTooNarrow", "narrow")


def test_a_refusal_is_not_turned_into_a_wait() -> None:
    assert isinstance(decide({"maximumReplies": 5, "minimumExamples": 101}, "Automatic"), decision.Refused)


@pytest.mark.parametrize(
    ("fields", "losses"),
    [
        ({"statement": ""}, ()),
        ({"strategy": "Evaluation", "rounds": 1}, ()),
        ({"app_digest": "sha256:" + "5c" * 32}, ("OtherApp",)),
    ],
)
def test_a_statement_about_something_else_makes_nobody_wait(fields: dict, losses: tuple) -> None:
    allowed = decide({"arrays": ["other"]}, "Automatic", **fields)
    assert allowed.list_losses(rule_losses.read_needs(dataclasses.replace(ASSIGNMENT, **fields))) == losses


def test_a_statement_changes_neither_the_release_nor_an_approvals_id() -> None:
    assert decide({}, "Automatic") == decide({}, "Automatic", statement="")
    assert decide({}).terms.id == decide({}, statement="").terms.id


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"metricNames": ["loss", "steps"]}, 'does not get the metrics "auc",'),
        ({"metrics": "Never"}, '"auc", "loss", "steps"'),
        ({"metrics": "LastRound"}, "must set it to EachRound"),
        ({"integerMetrics": []}, "release.integerMetrics"),
        ({"metricRecord": "other"}, "release.metricRecord"),
        ({"clipNorm": "1"}, "release.clipNorm"),
        ({"roundTo": "0.1"}, "release.roundTo"),
    ],
)
def test_an_owners_choice_is_a_warning(changes: dict, words: str) -> None:
    allowed, needs = decide(changes, "Automatic"), rule_losses.read_needs(ASSIGNMENT)
    (clause,) = rule_losses.describe(allowed.list_losses(needs), needs, allowed.list_withheld_metrics(needs))
    assert words in clause


@pytest.mark.parametrize(("used", "is_asked"), [(3, False), (4, True)])
def test_the_owner_is_asked_again_if_too_little_is_left(used: int, is_asked: bool) -> None:
    allowed = dataclasses.replace(decide({"maximumReplies": 99}, "Automatic"), approved_replies=40)
    decided = shortfalls.check_allowance(request_of(ASSIGNMENT), allowed, used)
    assert (decided is not allowed) == is_asked
    if is_asked:
        assert (decided.reason, decided.terms) == ("ApprovalNeeded", request_of(ASSIGNMENT).terms)
        assert "have left 36 replies" in decided.message and "up to 37" in decided.message


def test_a_training_that_has_begun_is_not_charged_with_its_own_replies(tmp_path: pathlib.Path) -> None:
    approval = "a" * 64
    assert approval_counts.read_before_start(tmp_path, approval, "client-a") == 0
    approval_counts.count_message(tmp_path, approval, 7)
    messages = spool.Spool(routes.locate_state(tmp_path, "client-a") / routes.SPOOL)
    assert approval_counts.read_before_start(tmp_path, approval, "client-a") == 7
    messages.open()
    messages.begin()
    assert approval_counts.read_before_start(tmp_path, approval, "client-a") == 7

    (tmp_path / "message").touch()
    messages.admit(pb.MessageHeader(message_id="m1"), tmp_path / "message")

    assert approval_counts.read_before_start(tmp_path, approval, "client-a") == 0


def test_a_malformed_statement_is_refused_and_a_later_versions_field_is_ignored() -> None:
    with pytest.raises(assignments.InvalidAssignmentError, match="statement"):
        assignments.check(dataclasses.replace(ASSIGNMENT, statement='{"arrays": 3}'))
    later = dataclasses.replace(ASSIGNMENT, statement=ASSIGNMENT.statement.replace("{", '{"new": 1,', 1))
    assert assignments.from_wire(assignments.to_wire(later)).current_statement == STATEMENT
