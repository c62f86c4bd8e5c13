"""Each field of a rule at its bound, and the sentence that names it."""

import dataclasses
import datetime as dt
import hashlib

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec

from edge_agent.policy import combining, decision, rules
from edge_agent.policy.verdicts import find_rejection_of_code
from federation.api import gate_terms
from federation.api import policy as api
from federation.api.owner_rules import app_packages, approvals
from federation.apps import signatures
from federation.policy import aggregators
from federation.wire.messages import assignments

NOW = dt.datetime(2026, 3, 3, 12, tzinfo=dt.UTC)  # a Tuesday
DIGEST, OTHER_DIGEST = (f"sha256:{digits * 32}" for digits in ("9f", "00"))
REQUEST = decision.Request(
    *("hub", "bern", "lab", "study", "rows", DIGEST, "client:1", "client:1", "FedAvg", 20),
    declared_examples=100,
    purpose="Risk",
    creator="ada",
)
EVALUATION = {"use": decision.Use.EVALUATION, "strategy": "Evaluation", "rounds": 1}
SERVICE = {"use": decision.Use.SERVICE, "strategy": "", "rounds": 0, "purpose": "", "creator": ""}
SERVE, MANUAL, DENY = {"serve": "Allow"}, {"approval": "Manual", "serve": "Allow"}, {"effect": "Deny"}
RELEASE = {"release": {"arrays": ["w"]}}
BROKEN = {"schedule": {"windows": ["Mon 20:00-06:00 Nowhere/Land"]}}


def verdict(result: str = "Approved", day: int = 1, **changes: object) -> approvals.Verdict:
    terms = dataclasses.replace(REQUEST, **changes).terms
    return approvals.Verdict(result=result, terms=terms, at=NOW.replace(day=day), reason=f"day {day}")


def policy(*stated: dict, verdicts: tuple = (), named: str = "") -> api.EdgePolicy:
    annotations = {approvals.ANNOTATION: approvals.annotation_of(verdicts), api.APPROVAL_ANNOTATION: named}
    spec = {
        "rules": [
            {"name": f"rule-{number}", "approval": "Automatic", **rule} for number, rule in enumerate(stated)
        ]
    }
    return api.EdgePolicy.model_validate(
        {"metadata": {"name": "owner", "annotations": annotations}, "spec": spec}
    )


def decide(*stated: dict, verdicts: tuple = (), named: str = "", **changes: object) -> decision.Decision:
    owners = policy(*stated, verdicts=verdicts, named=named)
    return combining.decide(dataclasses.replace(REQUEST, **changes), [owners], NOW)


def epsilon(text: str) -> dict:
    return {"privacy": {"differentialPrivacy": {"epsilon": text}}}


def at_most_epsilon(text: str) -> dict:
    return {"privacy": {"differentialPrivacy": {"maximumEpsilon": text}}}


def ranged(**bounds: str) -> dict:
    return {"runConfig": {"ranges": [{"name": "lr", **bounds}]}}


def test_the_policy_sees_all_that_the_hub_asks_for() -> None:
    fields = {
        **{"requests": {"cpu": "1"}, "limits": {"cpu": "2"}, "confidential": True, "client_app": "study:app"},
        "packages": app_packages.Summary(("numpy",), 1),
        "processes": 2,
    }
    assignment = assignments.Assignment("u", "lab", "study", "rows", "", run_config="", **fields)
    request = decision.read_request(
        assignment, hub="hub", cluster="bern", own_image="", declared_examples=None, config_maps={}
    )
    assert {name: getattr(request, name) for name in fields} == fields
    assert request.terms.run_config == "{}"


@pytest.mark.parametrize(
    ("stated", "changes"),
    [
        ([{"limits": {"rounds": 20, "minimumExamples": 100}}], {}),
        ([RELEASE], {"declared_examples": 1}),
        ([at_most_epsilon("1")], epsilon("0")),
        ([at_most_epsilon("1") | SERVE], SERVICE),
        ([{"privacy": {"differentialPrivacy": {}}}], {}),
        ([{"purposes": ["Risk"], "creators": ["ada"]} | SERVE], SERVICE),
        ([SERVE, {"purposes": ["Marketing"]} | DENY], SERVICE),
        ([{}, {"purposes": []} | DENY], {"purpose": ""}),
        ([SERVE, {}], SERVICE),
        ([{"privacy": {"secureAggregation": {}, "attestation": {}}} | SERVE], SERVICE),
        ([ranged(minimum="1")], {"run_config": '{"lr": 9}'}),
        ([ranged(maximum="1")], {"run_config": '{"lr": -9}'}),
    ],
)
def test_what_is_just_allowed(stated: list[dict], changes: dict) -> None:
    assert isinstance(decide(*stated, **changes), decision.Allowed)


@pytest.mark.parametrize(
    ("stated", "changes", "words"),
    [
        ([{"trainings": [{"namespace": "other", "name": "*"}]}], {}, 'but this one is "lab/study"'),
        ([DENY], {}, "denies everything."),
        ([DENY | {"trainings": [{"namespace": "lab"}]}], {}, 'denies trainings that match "lab/*".'),
        ([DENY | {"creators": ["ada"]}], {}, "denies certain creators"),
        ([DENY | {"purposes": ["Risk"]}], {}, 'denies purposes "Risk" or none'),
        ([DENY | {"datasets": ["a", "b", "rows"]}], {}, 'denies datasets "a", "b" or "rows".'),
        ([DENY | {"apps": {"digests": [DIGEST]}}], {}, f'denies apps with digest "{DIGEST}"'),
        ([DENY | {"strategies": ["Fed*"]}], {}, 'denies strategies "Fed*"'),
        ([DENY | {"schedule": {"windows": ["Tue 11:00-13:00"]}}], {}, "denies it during Tue 11:00-13:00"),
        ([{}, DENY | BROKEN | {"datasets": ["other"]}], {}, '"rule-1" on bern cannot be enforced: schedule'),
        ([SERVE, {"serve": "Deny"}], SERVICE, 'denies serving the models of "lab/study"'),
        ([SERVE, {"serve": "Deny", "schedule": {"windows": ["Sat 11:00-13:00"]}}], SERVICE, "denies serving"),
        ([{"creators": ["bob"]}], {}, 'created by "ada".'),
        ([{"creators": ["bob"]}], {"creator": ""}, "has recorded none"),
        ([{"apps": {"digests": [DIGEST]}}], {"image": "other:1"}, "allows apps by digest,"),
        ([{"apps": {"signedBy": ["board"]}}], {"image": "other:1"}, "allows apps by signature,"),
        ([{"images": ["registry.example/*"]}], {}, 'only images from "registry.example",'),
        ([{"images": ["registry.example/a*/*"]}], {}, 'only images that match "registry.example/a*/*",'),
        ([{"strategies": ["FedAdam"]}], {}, 'but this training uses "FedAvg".'),
        ([RELEASE], {"declared_examples": None}, "requires a count of examples"),
        ([{"limits": {"minimumExamples": 2}}], {"declared_examples": 1}, "requires at least 2 examples"),
        ([{"schedule": {"windows": ["Wed 08:00-09:00 Asia/Tokyo"]}}], {}, "2026-03-04 08:00 Asia/Tokyo"),
        *(([at_most_epsilon("1")], epsilon(text), "promises none") for text in ("-1", "NaN", "1e30")),
        ([at_most_epsilon("1")], epsilon("1e29"), "promises 1000"),
        ([{"serveTls": {"secretName": "hanse-agent-identity"}} | SERVE], {}, "one of Hanse's own Secrets"),
        ([ranged(minimum="1")], {}, "only numbers of at least 1 for"),
        ([{"runConfig": {"fixed": {"site": "Zürich"}}}], {}, "Zürich"),
        ([{"runConfig": {}}], {"run_config": '{"a":1,"b":1,"c":1,"d":1,"e":1,"f":1,"g":1}'}, "2 more"),
    ],
)
def test_what_does_not_run_and_why(stated: list[dict], changes: dict, words: str) -> None:
    assert words in decide(*stated, **changes).message


def test_a_broken_rule_names_its_own_fault_and_leaves_denials_as_they_are() -> None:
    broken, allowing, denying = rules.read(policy(BROKEN, {}, DENY))
    assert broken.unusable.startswith("schedule window")
    assert allowing.unusable.startswith("rule rule-0 beside it") and denying.unusable is None


@pytest.mark.parametrize(
    "rule",
    [
        api.PolicyRule.model_construct(name="rule", limits=api.Limits.model_construct(cpu="much")),
        api.PolicyRule.model_construct(
            name="rule",
            apps=api.AppsRule.model_construct(),
            privacy=api.PolicyPrivacy.model_construct(trainer="Reviewed"),
        ),
    ],
    ids=["no quantity", "a trainer without apps"],
)
def test_a_rule_that_no_schema_has_checked_allows_nothing(rule: api.PolicyRule) -> None:
    unchecked = policy({}).model_copy(update={"spec": api.EdgePolicySpec.model_construct(rules=(rule,))})
    assert "cannot be enforced" in combining.decide(REQUEST, [unchecked], NOW).message


def test_a_rule_that_denies_signed_apps_denies_only_those_and_no_addition_lifts_it() -> None:
    key = ec.generate_private_key(ec.SECP256R1())
    text = key.public_key().public_bytes(
        serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
    )
    keys, stated = (
        {api.SIGNING_KEYS: {"board.pub": text.decode()}},
        (SERVE, DENY | {"apps": {"signedBy": ["board"]}}),
    )
    assert isinstance(decide(*stated, config_maps=keys), decision.Allowed)
    signed = SERVICE | {"config_maps": keys, "signatures": (signatures.sign(DIGEST, key, 0),)}
    assert isinstance(decide(*stated, **signed, predictor="other:load"), decision.Refused)


def test_the_strictest_bounds_of_all_selecting_rules_hold_and_a_denial_has_none() -> None:
    lax = SERVE | {"limits": {"egressBytesPerDay": "9", "replicas": 9}, "queue": {"name": "slow"}}
    strict = {"limits": {"egressBytesPerDay": "0", "replicas": 2}, "serveTls": {"secretName": "clinic"}}
    nearly = {"limits": {"egressBytesPerDay": "1"}}
    closed = {"schedule": {"windows": ["Sat 11:00-13:00"]}}
    denial = DENY | closed | {"limits": {"replicas": 1}}
    allowed = decide(nearly | closed, lax, strict | closed, denial)
    assert (allowed.rule, allowed.egress_bytes_per_day, allowed.egress_rule) == (
        "rule-1",
        0,
        ("owner", "rule-2"),
    )
    assert (allowed.maximum_replicas, allowed.tls_secret, allowed.queue.name) == (2, "clinic", "slow")
    assert decide(closed, {}).egress_rule is None


def test_a_limit_of_the_training_counts_unless_it_would_lift_the_rules() -> None:
    asked = {"cpu": "500m", "memory": "0", "ephemeral-storage": "0"}
    assert decide({"limits": {"cpu": "2", "memory": "1Gi"}}, limits=asked).limits == asked | {"memory": "1Gi"}
    trainer = SERVE | {
        "apps": {"digests": [DIGEST]},
        "privacy": {"trainer": "Reviewed"},
        "limits": {"cpu": "2"},
    }
    assert decide(trainer, limits={"cpu": "1"}, **SERVICE).limits == {"cpu": "1"}


def test_masks_hide_updates_and_not_an_evaluation() -> None:
    promised = {"privacy": {"secureAggregation": "Required"}}
    assert decide({}, **promised).owners_release is None
    assert (
        decide(RELEASE, **promised).owners_release
        == decide(RELEASE).owners_release
        == decide(RELEASE).release
    )
    assert decide({}, **promised, strategy="Evaluation").masks is None
    keys = {gate_terms.KNOWN_MEMBERS: {"east": DIGEST, "west": OTHER_DIGEST, "south": f"sha256:{'11' * 32}"}}
    demanding = {"privacy": {"secureAggregation": {"knownMembers": 4}}}
    assert decide(demanding, **promised, config_maps=keys).masks.known_members == 4


def test_of_two_rules_that_come_equally_close_the_first_is_named() -> None:
    assert decide({"datasets": ["a"]}, {"datasets": ["b"]}).rule == "rule-0"


@pytest.mark.parametrize(
    ("text", "days", "closes_minutes"),
    [("Sat-Tue 23:59-24:00", {5, 6, 0, 1}, 1440), ("Wed-Fri 00:00-06:30", {2, 3, 4}, 390)],
)
def test_a_window_has_its_days_and_minutes(text: str, days: set[int], closes_minutes: int) -> None:
    window = rules.parse(text)
    assert (window.days, window.closes_minutes) == (days, closes_minutes)


@pytest.mark.parametrize(
    "text", ["Mon 08:60-09:00", "Mon 08:00-09:60", "Mon 24:00-09:00", "Mon 08:00-24:01", "Mo 08:00-09:00"]
)
def test_a_window_beyond_the_clock_is_refused(text: str) -> None:
    with pytest.raises(rules.InvalidWindow) as refusal:
        rules.parse(text)
    assert refusal.value.text == text


def test_the_next_opening_is_after_now() -> None:
    assert rules.find_next_opening([rules.parse("Tue 12:00-13:00")], NOW) == NOW + dt.timedelta(days=7)
    assert rules.find_next_opening([], NOW) is None
    skipped_on_29_march = rules.parse("Sun 02:00-03:00 Europe/Zurich")
    assert rules.find_next_opening([skipped_on_29_march], NOW.replace(day=28)).date() == dt.date(2026, 4, 5)


def test_a_denial_at_night_makes_no_app_a_trainer() -> None:
    trainer = {"apps": {"digests": [DIGEST]}, "privacy": {"trainer": "Reviewed"}}
    assert decide({}, DENY | trainer | {"schedule": {"windows": ["Tue 22:00-23:00"]}}).rule == "rule-0"


@pytest.mark.parametrize(
    ("approved", "asked", "is_covered"),
    [
        ({"image": "other:1"}, SERVICE, True),
        ({"image": "other:1"}, EVALUATION, False),
        ({"image": "other:1"}, {}, False),
        (SERVICE | {"image": "other:1"}, SERVICE, False),
        ({"privacy": {"a": 1, "b": 2}}, {"privacy": {"b": 2, "a": 1}}, True),
    ],
)
def test_what_an_approval_covers(approved: dict, asked: dict, is_covered: bool) -> None:
    verdicts = (verdict(training="earlier"), verdict(**approved))
    assert isinstance(decide(MANUAL, verdicts=verdicts, **asked), decision.Allowed) == is_covered


def test_the_id_of_an_approval_of_an_earlier_version_stays() -> None:
    assert "predictor" not in REQUEST.terms.manifest()
    counts = [decide(MANUAL | RELEASE, named="lab/study", **use).approval for use in ({}, EVALUATION)]
    counts.append(decide(MANUAL | RELEASE, named="lab/other", training="other", **EVALUATION).approval)
    assert counts[0] == hashlib.sha256(b"lab/study").hexdigest()
    assert len(set(counts)) == 3


def test_an_allowance_says_which_approval_it_rests_on() -> None:
    by_terms, by_name = decide(MANUAL, verdicts=(verdict(),)), decide(MANUAL, named="lab/study")
    assert (by_terms.verdict, by_terms.is_approved_by_name, by_terms.approval) == (verdict(), False, None)
    assert (by_name.verdict, by_name.is_approved_by_name) == (None, True)
    assert decide({}, verdicts=(verdict(),)).verdict is None
    assert decide(MANUAL | RELEASE, verdicts=(verdict(),), **SERVICE).approval is None


@pytest.mark.parametrize(
    ("earlier", "differs"),
    [
        (verdict(rounds=3), True),
        (verdict(training="other"), False),
        (verdict("Rejected", app_digest=OTHER_DIGEST), False),
    ],
)
def test_a_wait_says_whether_the_training_differs_from_an_approved_one(
    earlier: object, differs: bool
) -> None:
    assert ("differs from what was approved" in decide(MANUAL, verdicts=(earlier,)).message) == differs


def test_the_latest_rejection_of_the_same_code_is_found() -> None:
    rejections = (
        verdict("Rejected", 2, rounds=2),
        verdict("Rejected", 3, rounds=3),
        verdict("Rejected", 1, rounds=1),
    )
    stated = rules.read(policy({}, verdicts=rejections))
    assert find_rejection_of_code(REQUEST, stated).reason == "day 3"
    installed = dataclasses.replace(REQUEST, app_digest="", **SERVICE)
    assert find_rejection_of_code(installed, stated) is None


def test_a_denial_holds_also_among_the_rules_that_need_no_approval() -> None:
    denial = DENY | {"approval": "Manual"}
    assert isinstance(combining.decide_without_approval(REQUEST, [policy({}, denial)], NOW), decision.Refused)


def test_approved_apps_are_listed_once_and_the_oldest_first() -> None:
    verdicts = (
        verdict(day=2),
        verdict(day=1, app_digest=OTHER_DIGEST),
        verdict("Rejected", rounds=1),
        verdict(app_digest=""),
    )
    assert rules.list_approved_apps([policy({}, {}, verdicts=verdicts)]) == [OTHER_DIGEST, DIGEST]


def test_no_output_leaves_beside_another_protection() -> None:
    allowed = decide({"appOutput": "Allow"}, {"datasets": ["other"]})
    assert allowed.sends_output
    assert not dataclasses.replace(allowed, attestation=aggregators.Demand((), (), {})).sends_output
    assert not decide({"appOutput": "Allow"} | RELEASE).sends_output
    assert not decide({"appOutput": "Allow"}, {"limits": {"rounds": 1}}).sends_output
    masks = {"secureAggregation": "Required"}
    assert not decide({"appOutput": "Allow"} | SERVE, privacy=masks, **EVALUATION).sends_output
    assert not decide({"appOutput": "Allow"}, privacy={"differentialPrivacy": {}}).sends_output


def test_the_order_of_two_policies_with_one_name_decides_nothing() -> None:
    policies = [policy({"limits": {"rounds": rounds}}) for rounds in (1, 2)]
    assert combining.decide(REQUEST, policies, NOW) == combining.decide(REQUEST, policies[::-1], NOW)
