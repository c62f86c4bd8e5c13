"""One approval covers many runs of a project, and nothing beyond what its review showed."""

import dataclasses
import datetime as dt
import json
import random

import pytest

from edge_agent.policy import behaviour, ceilings, combining, decision, reviews
from federation.api.owner_rules import approvals, release_words, statements
from federation.api.owner_rules.release import Release
from federation.api.policy import APPROVAL_ANNOTATION
from federation.api.text import globs
from federation.wire.messages import assignments
from hanse.edge.reviews import approvals as owners_approvals
from tests.fakes import trainers

NOW, HOUR = trainers.NOW, dt.timedelta(hours=1)
STATEMENT = {
    "appDigest": trainers.DIGEST,
    "arrays": ["bias", "weights"],
    "arrayBytes": 400,
    "repliesPerRound": 2,
    "metricNames": ["auc", "loss"],
    "lastRoundMetrics": ["auc"],
    "ranges": [{"name": "lr", "minimum": "0.001", "maximum": "0.1"}],
    "choices": [{"name": "optimizer", "values": ["adam", "sgd"]}],
}
SETTINGS = {"lr": 0.01, "optimizer": "sgd", "label": "death", "epochs": 1}
RULE = {
    "name": "heart",
    "approval": "Manual",
    "trainings": [{"namespace": "lab", "name": "heart"}, {"namespace": "lab", "name": "heart-*"}],
    "release": {"limitsFrom": "Approval"},
}
MASKS = '{"secureAggregation": "Required"}'


def run(settings: dict | None = None, needs: dict | None = None, edge: dict | None = None, **fields):
    config = {key: value for key, value in (SETTINGS | (settings or {})).items() if value is not None}
    assignment = assignments.Assignment(
        "u", "lab", "heart", "rows", trainers.DIGEST, rounds=5, run_config=json.dumps(config),
        statement=json.dumps(STATEMENT | (needs or {})),
    )  # fmt: skip
    request = decision.read_request(
        dataclasses.replace(assignment, **fields),
        hub="hub", cluster="north", own_image="", declared_examples=100, config_maps={},
    )  # fmt: skip
    return dataclasses.replace(request, **{"ledger": "first"} | (edge or {}))


def owners(*verdicts: approvals.Verdict, rules: tuple = (RULE,), **annotations: str) -> list:
    policy = trainers.policy_of(*rules)
    annotations[approvals.ANNOTATION] = approvals.annotation_of(verdicts)
    return [
        policy.model_copy(
            update={"metadata": policy.metadata.model_copy(update={"annotations": annotations})}
        )
    ]


def review(request: decision.Request, rules: tuple = (RULE,)) -> approvals.ApprovalRequest:
    return reviews.build_approval_request(request, "heart", owners(rules=rules), NOW, protection=None)


def verdict_on(request: decision.Request, hours: int = 0, **fields) -> approvals.Verdict:
    asked = review(request)
    fields = {"result": "Approved", "runs": asked.runs, "ledger": asked.ledger} | fields
    return approvals.Verdict(terms=asked.terms, at=NOW - (9 - hours) * HOUR, **fields)


def decide(request: decision.Request, *verdicts: approvals.Verdict, rules: tuple = (RULE,)):
    return combining.decide(request, owners(*verdicts, rules=rules), NOW)


APPROVAL = verdict_on(run())


def test_the_gate_gets_the_statement_and_ten_runs() -> None:
    allowed = decide(run(), APPROVAL)

    terms = allowed.release
    assert (terms.arrays, terms.array_bytes) == (("bias", "weights"), 400)
    assert (terms.app_metrics, terms.early_metrics, terms.limits_from) == (("auc", "loss"), ("loss",), None)
    assert (allowed.approved_replies, allowed.allowance) == (5 * 2 + 10, 200)


@pytest.mark.promise(
    "One approval covers a project's runs, within the settings and the statement of its review"
)
@pytest.mark.parametrize(
    "request_",
    [
        run(name="heart-2"),
        run({"num-server-rounds": 50}, rounds=50),
        run({"lr": 0.1, "optimizer": "adam"}),
        run(needs={"arrayBytes": 8, "arrays": ["bias"], "metricNames": ["loss"], "ranges": []}),
        run(name="heart-evaluation", strategy="Evaluation", rounds=1),
    ],
)
def test_these_runs_need_nobody_and_share_one_count(request_: decision.Request) -> None:
    assert decide(request_, APPROVAL).approval == decide(run(), APPROVAL).approval


def test_an_evaluation_releases_no_arrays() -> None:
    assert decide(run(strategy="Evaluation", rounds=1), APPROVAL).release.arrays == ()
    of_evaluation = verdict_on(run(strategy="Evaluation", rounds=1))
    assert "its strategy" in decide(run(), of_evaluation).message


@pytest.mark.parametrize(
    ("request_", "words"),
    [
        (run({"lr": 0.11}), '"lr" (`hanse handout --vary`'),
        (run({"lr": "0.01"}), '"lr"'),
        (run({"lr": None}), '"lr"'),
        (run({"optimizer": "lion"}), '"optimizer"'),
        (run({"label": "name"}, {"choices": [{"name": "label", "values": ["name"]}]}), '"label"'),
        (run({"epochs": True}), '"epochs"'),
        (run({"rows": "first"}), '"rows"'),
        (run({"num-server-rounds": "name"}), '"num-server-rounds"'),
        (run(needs={"arrayBytes": 401}), "arrayBytes"),
        (run(needs={"arrays": ["*"]}), "arrays"),
        (run(needs={"metricNames": ["age"]}), "metricNames"),
        (run(needs={"lastRoundMetrics": []}), "lastRoundMetrics"),
        (run(needs={"metricDecimals": 5}), "metricDecimals"),
        (run(needs={"repliesPerRound": 3}), "repliesPerRound"),
        (run(needs={"otherReplies": 1}), "otherReplies"),
        (run(needs={"replyDeadlineSeconds": 3601}), "replyDeadlineSeconds"),
        (run(needs={"appDigest": "sha256:" + "5c" * 32}, app_digest="sha256:" + "5c" * 32), "appDigest"),
        (run(strategy="FedProx"), "strategy"),
        (run(purpose="Marketing"), "purpose"),
        (run(creator="eve"), "creator"),
        (run(image="other:1"), "image"),
        (run(privacy='{"differentialPrivacy": {}}'), "privacy"),
        (run(edge={"ledger": "second"}), "lost the count"),
    ],
)
def test_any_other_change_waits_for_an_approval_that_then_covers_it(request_, words: str) -> None:
    waiting = decide(request_, APPROVAL)

    assert (waiting.reason, waiting.policy, waiting.terms) == (
        "ApprovalNeeded",
        "owner",
        review(request_).terms,
    )
    assert words in waiting.message
    assert isinstance(decide(request_, APPROVAL, verdict_on(request_, 1)), decision.Allowed)


@pytest.mark.parametrize("fields", [{"privacy": MASKS}, {"edge": {"is_private": True}}])
@pytest.mark.parametrize("change", [{"name": "heart-2"}, {"rounds": 4}, {"settings": {"lr": 0.02}}])
def test_with_masks_or_noise_an_approval_covers_one_run(fields: dict, change: dict) -> None:
    approval = verdict_on(run(**fields))
    assert decide(run(**fields), approval).allowance == 20
    assert decide(run(**fields, **change), approval).reason == "ApprovalNeeded"


@pytest.mark.promise(
    "Without an approved statement, nothing runs under a rule that takes its limits from one"
)
@pytest.mark.parametrize(
    "rules",
    [
        (RULE | {"approval": "Automatic"},),
        (RULE, {"name": "open", "approval": "Automatic"}),
        (RULE | {"limits": {"rounds": 1}}, {"name": "open", "approval": "Automatic"}),
        ({"name": "all", "approval": "Automatic", "release": {"limitsFrom": "Approval"}},),
    ],
)
def test_no_rule_lets_a_training_run_without_that_approval(rules: tuple) -> None:
    assert decide(run(), rules=rules).reason == "ApprovalNeeded"
    assert decide(run(statement=""), APPROVAL, rules=rules).reason == "StatementNeeded"
    assert decide(run(app_digest="sha256:" + "5c" * 32), APPROVAL, rules=rules).reason == "StatementNeeded"
    assert not review(run(), rules).automatic_rule


def test_earlier_kinds_of_approvals_cover_nothing_here_and_the_reverse() -> None:
    by_name = owners(**{APPROVAL_ANNOTATION: "lab/heart"})
    assert combining.decide(run(), by_name, NOW).reason == "ApprovalNeeded"
    assert decide(run(), APPROVAL.model_copy(update={"terms": run().terms})).reason == "ApprovalNeeded"
    assert (
        decide(run(), APPROVAL, rules=({"name": "heart", "approval": "Manual"},)).reason == "ApprovalNeeded"
    )


def test_a_rule_without_the_pattern_of_a_project_covers_one_name() -> None:
    rules = ({"name": "heart", "release": {"limitsFrom": "Approval"}},)
    assert isinstance(decide(run(), APPROVAL, rules=rules), decision.Allowed)
    assert decide(run(name="heart-2"), APPROVAL, rules=rules).reason == "ApprovalNeeded"


def test_an_edge_that_drops_the_field_releases_no_arrays() -> None:
    assert Release.model_validate({}).array_bytes == 0


def test_the_owners_limits_and_another_rules_release_are_ceilings() -> None:
    tightened = RULE | {
        "release": {"limitsFrom": "Approval", "metricNames": ["loss", "age"], "clipNorm": "2"}
    }
    other = {"name": "all", "release": {"arrays": ["*"], "clipNorm": "1", "maximumReplies": 15}}

    allowed = decide(run(), APPROVAL, rules=(tightened, other))

    terms = allowed.release
    assert (terms.app_metrics, terms.early_metrics, terms.clip_norm) == (("loss",), (), "1")
    assert (allowed.approved_replies, allowed.allowance) == (15, 200)
    waiting = decide(run(rounds=8), APPROVAL, rules=(tightened, other))
    assert (waiting.reason, waiting.rule) == ("ReleaseTooNarrow", "all")


def test_a_limit_that_the_owner_omitted_stays_omitted_in_every_copy() -> None:
    (policy,) = owners(rules=(RULE | {"release": {"limitsFrom": "Approval", "metrics": "LastRound"}},))
    assert policy.manifest()["spec"]["rules"][0]["release"] == {
        "limitsFrom": "Approval",
        "metrics": "LastRound",
    }


@pytest.mark.parametrize("seed", range(50))
def test_the_gate_never_gets_more_than_the_statement_or_any_ceiling(seed: int) -> None:
    draw, names = random.Random(seed), ["a", "ab", "b", "a*", "*"]

    def some() -> list[str]:
        return draw.sample(names, draw.randrange(len(names)))

    def draw_release() -> Release:
        fields = {
            "arrays": some(), "maximumArrayBytes": str(draw.randrange(99)), "metricNames": some(),
            "metrics": draw.choice(["EachRound", "LastRound", "Never"]), "eachRoundMetrics": some(),
            "metricDecimals": draw.randrange(9), "clipNorm": draw.choice(["0.5", "10", "2e0"]),
            "minimumExamples": draw.randrange(1, 9), "limitsFrom": "Approval",
        }  # fmt: skip
        return Release.model_validate({key: value for key, value in fields.items() if draw.random() < 0.6})

    statement = statements.Statement(
        app_digest=trainers.DIGEST,
        arrays=some(),
        array_bytes=50,
        metric_names=some(),
        last_round_metrics=some(),
    )
    limits = [ceilings.read(draw_release(), statement) for _ in range(draw.randint(1, 3))]
    terms = ceilings.combine(statement, limits)

    assert {*terms.app_metrics} <= {*statement.metric_names} and terms.array_bytes <= 50
    assert not {*terms.early_metrics} & {*statement.last_round_metrics}
    for limit in limits:
        for array in ("a", "ab", "abc", "b", "c"):
            if any(globs.matches(pattern, array) for pattern in terms.arrays):
                assert any(globs.matches(pattern, array) for pattern in limit.arrays)
                assert any(globs.matches(pattern, array) for pattern in statement.arrays)
        assert {*terms.app_metrics} <= {*limit.app_metrics} and {*terms.early_metrics} <= {
            *limit.early_metrics
        }
        assert terms.array_bytes <= limit.array_bytes and terms.metric_decimals <= limit.metric_decimals
        assert float(terms.clip_norm or "inf") <= float(limit.clip_norm or "inf")
        assert (terms.minimum_examples or 0) >= (limit.minimum_examples or 0)


def test_a_new_approval_ends_the_last_one_except_for_runs_that_it_has_admitted() -> None:
    newer = verdict_on(run(purpose="Other"), 1)
    admitted = {"admission": (APPROVAL.id, 20)}

    assert decide(run(), APPROVAL, newer).reason == "ApprovalNeeded"
    assert decide(run(edge=admitted), APPROVAL, newer).approval == APPROVAL.id
    assert decide(run(edge=admitted, rounds=6), APPROVAL, newer).reason == "ApprovalNeeded"
    expired = newer.model_copy(update={"expires": NOW})
    assert "has expired" in decide(run(), APPROVAL, expired).message


@pytest.mark.promise("Stopping or rejecting one training of a project suspends its approval for all")
def test_another_name_evades_neither_a_rejection_nor_a_stop() -> None:
    other_code = {"appDigest": "sha256:" + "5c" * 32}
    rejected = run(name="heart-2", needs=other_code, app_digest=other_code["appDigest"])
    rejection = verdict_on(rejected, 1, result="Rejected", reason="It sends rows")
    begun = run(name="heart-3", edge={"admission": (APPROVAL.id, 20)})

    assert decide(rejected, APPROVAL, rejection).message.endswith("It sends rows")
    assert 'has rejected "lab/heart-2"' in decide(begun, APPROVAL, rejection).message
    assert isinstance(decide(begun, APPROVAL, rejection, verdict_on(run(), 2)), decision.Allowed)
    for name, reason in (("heart-2", "Halted"), ("heart", "Halted"), ("hearts", None)):
        stop = {"name": "stop", "effect": "Deny", "trainings": [{"namespace": "lab", "name": name}]}
        assert getattr(decide(begun, APPROVAL, rules=(RULE, stop)), "reason", None) == reason


def test_a_withdrawal_revives_no_earlier_approval_and_lifts_a_rejection() -> None:
    newer = verdict_on(run(name="heart-2", purpose="Other"), 1)
    rejection = verdict_on(run(name="heart-3", purpose="Third"), 2, result="Rejected")
    unaffected = owners_approvals.list_unaffected

    assert unaffected([APPROVAL, newer, rejection], "lab/heart-2") == [rejection]
    assert unaffected([APPROVAL, newer, rejection], "lab/heart-9") == [rejection]
    assert unaffected([APPROVAL, newer, rejection], "lab/heart-3") == [APPROVAL, newer]
    assert unaffected([APPROVAL], "lab/hearts") == [APPROVAL]

    terms = APPROVAL.terms.model_copy(
        update={"training": "lab/heart-failure", "project": "lab/heart-failure"}
    )
    other_project = APPROVAL.model_copy(update={"terms": terms})
    for training in ("lab/heart-failure", "lab/heart-failure-2"):
        assert unaffected([APPROVAL, other_project], training) == [APPROVAL]


def test_the_review_has_the_totals_the_varied_settings_and_what_has_changed() -> None:
    asked = review(run(needs={"metricNames": ["auc", "loss", "f1"], "arrayBytes": 800}))
    shown = owners_approvals.Review("lab/heart", "owner", asked, last_approved=APPROVAL)
    summary = " ".join(shown.answer().summary)

    # Each of the 200 replies has the arrays, and all three metrics of 8 bytes.
    assert "share 200 replies" in summary and f"carry {200 * (800 + 24):,} bytes" in summary
    assert "can reveal individuals" in summary and "lab/heart or lab/heart-*" in summary
    parts = {part.label: value for part, value in behaviour.list_shown_parts(asked.terms)}
    assert parts["Varied"] == '"lr" from 0.001 to 0.1; "optimizer" in ["adam", "sgd"]'
    assert shown.changed_terms() == {
        "bytes of arrays in a reply": (400, 800),
        "metrics that leave": ("without f1", "with f1"),
    }
    assert release_words.bytes_in_allowance(Release(metrics="Never"), 10) == 0


def test_a_statement_that_no_review_can_show_is_refused() -> None:
    names = [f"metric-{number:030}" for number in range(900)]
    assert "--fixed-limits" in decide(run(needs={"metricNames": names})).message


def sharing(maximum_bytes: int) -> decision.Request:
    model = {"training": "heart", "round": 5, "maximumBytes": maximum_bytes}
    return run(needs={"sharedModel": model}, name="heart-evaluation", strategy="Evaluation", rounds=1)


def test_an_edge_keeps_a_model_only_within_the_size_that_its_owner_has_approved() -> None:
    assert "sharedModel" in decide(sharing(1000), verdict_on(run())).message
    assert any("shares the model of heart" in warning for warning in review(sharing(1000)).warnings)

    approval = verdict_on(sharing(1000))
    kept = decide(sharing(900), approval).sharing
    assert (kept.project, kept.model.maximum_bytes) == ("lab/heart", 900)
    assert "sharedModel" in decide(sharing(1001), approval).message
    assert decide(run(name="heart-evaluation", strategy="Evaluation", rounds=1), approval).sharing is None


def test_a_rule_with_fixed_limits_keeps_no_model() -> None:
    rule = {"name": "any", "release": {"metricNames": ["auc", "loss"]}}
    assert decide(sharing(1000), rules=(rule,)).sharing is None
