"""Tests for the owner's policy: which trainings run, which do not, and the message with the reason."""

import dataclasses
import datetime as dt

import hypothesis
import pytest
from hypothesis import strategies as st

from edge_agent.policy import combining, rules
from edge_agent.policy import decision as policy
from federation.api import policy as api
from federation.api.statuses import reasons
from tests.unit.edge_agent.policy.policy_requests import DIGEST, NOW, REQUEST, decide, make_policy

Reason = reasons.ClusterReason


def test_without_a_policy_nothing_runs() -> None:
    """The refusal names the cluster and what its owner can do."""
    decision = combining.decide(REQUEST, [], NOW)
    assert decision == policy.Refused(
        Reason.NO_POLICY,
        "",
        "budapest has no EdgePolicy, so it does not run any training. "
        'Ask the edge\'s owner to create one that allows "cardiology/hospitals"',
    )


def test_a_policy_without_rules_allows_nothing() -> None:
    """An empty policy is not an open door."""
    decision = decide()
    assert isinstance(decision, policy.Refused)
    assert decision.reason == Reason.POLICY_DENIED


def test_a_rule_that_states_nothing_allows_all() -> None:
    """What a rule does not state it does not restrict."""
    assert decide({}) == policy.Allowed("cardiology-only", policy="owner")


def test_a_whole_rule_that_fits_allows() -> None:
    """Every field stated, every field met."""
    decision = decide(
        {
            "trainings": [{"hub": "hub.example", "namespace": "cardiology", "name": "*"}],
            "datasets": ["heart-disease"],
            "apps": {"digests": [DIGEST]},
            "images": ["registry.example/hanse/*"],
            "strategies": ["FedAvg", "FedAdam"],
            "privacy": {"differentialPrivacy": {"maximumEpsilon": "8"}},
            "limits": {
                "cpu": "4",
                "memory": "8Gi",
                "gpus": 1,
                "rounds": 200,
                "minimumExamples": 50,
            },
            "schedule": {"windows": ["Mon-Fri 09:00-17:00 Europe/Zurich"]},
        },
        privacy={"differentialPrivacy": {"epsilon": "8.0"}},
        requests={"cpu": "4000m", "memory": "1Gi"},
        limits={"memory": "2Gi"},
    )
    assert decision == policy.Allowed(
        "cardiology-only", {"cpu": "4", "memory": "2Gi", "nvidia.com/gpu": "1"}, policy="owner"
    )


def test_the_daily_limits_of_all_allowing_rules_apply() -> None:
    decision = decide(
        {"name": "any"},
        {"name": "large", "limits": {"egressBytesPerDay": "1Gi"}},
        {"name": "small", "limits": {"egressBytesPerDay": "2Ki"}},
    )
    assert decision == policy.Allowed(
        "small",
        policy="owner",
        egress_bytes_per_day=2048,
        higher_limits=(("owner", "large", 2**30),),
        other_rules=("any", "large"),
    )


USE_AN_ALLOWED_IMAGE = (
    "but this training uses the edge's own client image. "
    "Ask the edge's owner to allow it, or use an allowed image"
)
REFUSALS = {
    "image": (
        {"images": ["registry.example/other/*"]},
        {},
        Reason.IMAGE_NOT_ALLOWED,
        'Rule "cardiology-only" on budapest allows only images from "registry.example/other", '
        + USE_AN_ALLOWED_IMAGE,
    ),
    "image pattern": (
        {"images": ["registry.example/hanse/client@sha256:*"]},
        {},
        Reason.IMAGE_NOT_ALLOWED,
        'Rule "cardiology-only" on budapest allows only images that match '
        '"registry.example/hanse/client@sha256:*", ' + USE_AN_ALLOWED_IMAGE,
    ),
    "empty list of images": (
        {"images": []},
        {},
        Reason.IMAGE_NOT_ALLOWED,
        'Rule "cardiology-only" on budapest allows only images in an empty list, ' + USE_AN_ALLOWED_IMAGE,
    ),
    "an image that the training has chosen": (
        {"images": ["registry.example/*"]},
        {"image": "docker.io/team/client:1"},
        Reason.IMAGE_NOT_ALLOWED,
        'Rule "cardiology-only" on budapest allows only images from "registry.example", but this training '
        'uses "docker.io/team/client:1". Ask the edge\'s owner to allow it, or use an allowed image',
    ),
    "an image beside a digest": (
        {"apps": {"digests": [DIGEST]}},
        {"image": "docker.io/evil/client:1"},
        Reason.IMAGE_NOT_ALLOWED,
        'Rule "cardiology-only" on budapest allows apps by digest, which may run only in the edge\'s own '
        'client image, but this training uses "docker.io/evil/client:1". '
        "Ask the edge's owner to add it to the rule's images, or remove spec.client.image",
    ),
    "hub": (
        {"trainings": [{"hub": "other.example"}]},
        {},
        Reason.POLICY_DENIED,
        'Rule "cardiology-only" on budapest allows only trainings that match "*/*" from hub '
        '"other.example", but this one is "cardiology/hospitals" from hub "hub.example". '
        "Ask the edge's owner to allow it, or use a matching namespace and name",
    ),
    "namespace": (
        {"trainings": [{"namespace": "oncology"}]},
        {},
        Reason.POLICY_DENIED,
        'Rule "cardiology-only" on budapest allows only trainings that match "oncology/*", but this one is '
        '"cardiology/hospitals". '
        "Ask the edge's owner to allow it, or use a matching namespace and name",
    ),
    "dataset": (
        {"datasets": ["stroke", "sepsis"]},
        {},
        Reason.POLICY_DENIED,
        'Rule "cardiology-only" on budapest allows only datasets "stroke" or "sepsis", but this training '
        'uses "heart-disease". Ask the edge\'s owner to allow it, or use one of those',
    ),
    "app": (
        {"apps": {"digests": ["sha256:" + "00" * 32]}},
        {},
        Reason.APP_NOT_ALLOWED,
        f'Rule "cardiology-only" on budapest allows only apps with digest "sha256:{"00" * 32}", '
        f'but this app has "{DIGEST}". Ask the edge\'s owner to review the app and add its digest',
    ),
    "signature": (
        {"apps": {"digests": [DIGEST], "signedBy": ["cardiology-keys"]}},
        {},
        Reason.APP_NOT_ALLOWED,
        'Rule "cardiology-only" on budapest allows only apps signed by "cardiology-keys", but the edge\'s '
        'ConfigMap "hanse-signing-keys" has no such public key. Ask the edge\'s owner to add it',
    ),
    "own server app": (
        {"strategies": ["FedAvg"]},
        {"strategy": ""},
        Reason.STRATEGY_NOT_ALLOWED,
        'Rule "cardiology-only" on budapest allows only strategies "FedAvg", but this training uses '
        "its own ServerApp. Ask the edge's owner to allow it, or use one of those",
    ),
    "no privacy": (
        {"privacy": {"differentialPrivacy": {"maximumEpsilon": "8"}}},
        {},
        Reason.PRIVACY_INSUFFICIENT,
        'Rule "cardiology-only" on budapest requires differential privacy with an epsilon of at most 8, '
        "but this training promises none. Set spec.privacy",
    ),
    "little privacy": (
        {"privacy": {"differentialPrivacy": {"maximumEpsilon": "8"}}},
        {"privacy": {"differentialPrivacy": {"epsilon": "10"}}},
        Reason.PRIVACY_INSUFFICIENT,
        'Rule "cardiology-only" on budapest requires differential privacy with an epsilon of at most 8, '
        "but this training promises 10. Lower it in spec.privacy, or ask the edge's owner to raise the limit",
    ),
    "memory": (
        {"limits": {"memory": "1Gi"}},
        {"limits": {"memory": "1025Mi"}},
        Reason.LIMIT_EXCEEDED,
        'Rule "cardiology-only" on budapest limits memory to 1Gi, but this training asks for 1025Mi. '
        "Lower spec.client.resources, or ask the edge's owner to raise the limit",
    ),
    "rounds": (
        {"limits": {"rounds": 10}},
        {},
        Reason.LIMIT_EXCEEDED,
        'Rule "cardiology-only" on budapest allows at most 10 rounds, but this training asks for 20. '
        "Lower the number of rounds, or ask the edge's owner to raise the limit",
    ),
    "rounds not said": (
        {"limits": {"rounds": 10}},
        {"rounds": 0},
        Reason.LIMIT_EXCEEDED,
        'Rule "cardiology-only" on budapest allows at most 10 rounds, '
        "but this training does not state its number of rounds. "
        "Set num-server-rounds in spec.app.runConfig, or ask the edge's owner to remove the limit",
    ),
    "examples": (
        {"limits": {"minimumExamples": 300}},
        {},
        Reason.TOO_FEW_EXAMPLES,
        'Rule "cardiology-only" on budapest requires at least 300 examples, but dataset "heart-disease" has '
        "294. Ask the edge's owner to lower limits.minimumExamples or to add data",
    ),
    "denied": (
        {"effect": "Deny", "images": ["registry.example/*"]},
        {},
        Reason.POLICY_DENIED,
        'Rule "cardiology-only" on budapest denies images from "registry.example". '
        "Ask the edge's owner to change it",
    ),
}


@pytest.mark.parametrize("case", REFUSALS)
def test_a_refusal_names_rule_and_fact_in_the_owners_words(case: str) -> None:
    """Each violated fact has its reason and its sentence with what to do."""
    rule, changes, want_reason, want_message = REFUSALS[case]
    assert decide(rule, **changes) == policy.Refused(want_reason, "cardiology-only", want_message)


@pytest.mark.promise("Allowing an app by its digest allows no image of others")
def test_an_app_that_was_read_runs_in_the_edges_own_image_or_a_named_one() -> None:
    """Other images contain code that has not been reviewed."""
    read = {"apps": {"digests": [DIGEST]}}
    torch = "registry.example/hanse/client-torch:0.1"
    assert isinstance(decide(read), policy.Allowed)
    assert isinstance(decide(read, image="", own_image=""), policy.Allowed)  # a process
    assert isinstance(
        decide(read, image="hanse/client:1", own_image="docker.io/hanse/client:1"), policy.Allowed
    )
    assert isinstance(decide({**read, "images": [torch]}, image=torch), policy.Allowed)
    assert isinstance(decide(read, image=torch), policy.Refused)


def test_a_denied_app_is_denied_in_every_image() -> None:
    """A Deny rule that names a digest does not ask for the image."""
    decision = decide(
        {}, {"name": "no", "effect": "Deny", "apps": {"digests": [DIGEST]}}, image="other/client:1"
    )
    assert isinstance(decision, policy.Refused)
    assert decision.rule == "no"


@pytest.mark.parametrize("image", ["docker.io/evil/miner:1", "evil/miner:1", "index.docker.io/evil/miner:1"])
def test_a_denied_registry_is_denied_by_every_name(image: str) -> None:
    """A node pulls an image that names no registry from docker.io."""
    decision = decide({}, {"name": "no-hub", "effect": "Deny", "images": ["docker.io/*"]}, image=image)
    assert isinstance(decision, policy.Refused)


def test_the_closest_rule_speaks() -> None:
    """Of rules that all fail, the one that fails latest in the order of the checks is reported."""
    decision = decide(
        {"name": "aaa", "datasets": ["stroke"]},
        {"name": "zzz", "limits": {"rounds": 3}},
        {"name": "mmm", "images": ["other/*"]},
    )
    assert isinstance(decision, policy.Refused)
    assert (decision.rule, decision.reason) == ("zzz", Reason.LIMIT_EXCEEDED)


def test_outside_its_schedule_a_training_waits() -> None:
    """The training waits until the next window opens, and the message contains this time."""
    decision = decide(
        {"name": "late", "schedule": {"windows": ["Sat 20:00-06:00 Europe/Zurich"]}},
        {"name": "soon", "schedule": {"windows": ["Mon-Fri 20:00-06:00 Europe/Zurich"]}},
    )
    assert decision == policy.Waiting(
        Reason.OUTSIDE_SCHEDULE,
        "soon",
        dt.datetime(2026, 3, 3, 19, 0, tzinfo=dt.UTC),
        'Rule "soon" on budapest allows this training only during "Mon-Fri 20:00-06:00 Europe/Zurich". '
        "The next window opens at 2026-03-03 20:00 Europe/Zurich",
        "owner",
    )


def test_manual_approval_waits_until_the_owner_gives_it() -> None:
    """The annotation on the policy is the owner's word."""
    rule = {"approval": "Manual"}
    waiting = decide(rule)
    assert isinstance(waiting, policy.Waiting)
    assert (waiting.reason, waiting.until) == (Reason.APPROVAL_NEEDED, None)
    assert "The owner can give it with `hanse approve cardiology/hospitals`" in waiting.message
    assert waiting.policy == "owner"
    approved = make_policy(rule, annotations={api.APPROVAL_ANNOTATION: "other/one, cardiology/hospitals"})
    assert isinstance(combining.decide(REQUEST, [approved], NOW), policy.Allowed)


def test_a_rule_that_cannot_be_read_closes_its_policy() -> None:
    """No Allow rule of the same policy counts, and the message names the broken one."""
    decision = decide(
        {"name": "good"}, {"name": "bad", "schedule": {"windows": ["Mon 10:00-11:00 Moon/Sea"]}}
    )
    assert isinstance(decision, policy.Refused)
    assert decision.reason == Reason.POLICY_DENIED
    assert "there is no time zone Moon/Sea" in decision.message


def test_a_deny_rule_that_cannot_be_read_denies() -> None:
    """What it would have let through is not known, so nothing is, not even by another policy."""
    broken = make_policy(
        {"effect": "Deny", "schedule": {"windows": ["Mon 10:00-11:00 Moon/Sea"]}}, name="broken"
    )
    decision = combining.decide(REQUEST, [make_policy({}), broken], NOW)
    assert isinstance(decision, policy.Refused)


def test_a_deny_rule_binds_in_its_windows_only() -> None:
    """A schedule says when a Deny rule holds."""
    night = {"name": "night", "effect": "Deny", "schedule": {"windows": ["Mon-Sun 22:00-05:00"]}}
    assert isinstance(decide({}, night), policy.Allowed)
    assert isinstance(decide({}, night, now=NOW.replace(hour=23)), policy.Refused)


names = st.sampled_from(["heart-disease", "stroke"])
some_rules = st.builds(
    rules.Rule,
    policy=st.sampled_from(["p", "q"]),
    name=st.sampled_from(["a", "b", "c"]),
    denies=st.booleans(),
    unusable=st.sampled_from([None, None, None, "broken"]),
    datasets=st.none() | st.lists(names, max_size=2).map(tuple),
    images=st.none() | st.lists(st.sampled_from(["registry.example/*", "other/*"]), max_size=2).map(tuple),
    maximum_rounds=st.none() | st.integers(1, 40),
    minimum_examples=st.none() | st.integers(1, 500),
    manual_approval=st.booleans(),
)
requests = st.builds(
    dataclasses.replace,
    st.just(REQUEST),
    dataset=names,
    rounds=st.integers(0, 40),
    declared_examples=st.none() | st.integers(1, 500),
)


@hypothesis.given(requests, st.lists(some_rules, max_size=5), some_rules)
def test_law_a_deny_rule_more_never_allows_more(
    request: policy.Request, stated: list[rules.Rule], added: rules.Rule
) -> None:
    """What was not allowed is not allowed by adding a Deny rule."""
    before = combining.decide_by_rules(request, stated, NOW)
    after = combining.decide_by_rules(request, [*stated, dataclasses.replace(added, denies=True)], NOW)
    assert isinstance(before, policy.Allowed) or not isinstance(after, policy.Allowed)


@hypothesis.given(requests, st.lists(some_rules, max_size=5), st.randoms(use_true_random=False))
def test_law_the_order_of_rules_does_not_matter(
    request: policy.Request, stated: list[rules.Rule], rng
) -> None:
    """Not for the outcome, not for the rule, not for the words."""
    shuffled = list(stated)
    rng.shuffle(shuffled)
    assert combining.decide_by_rules(request, stated, NOW) == combining.decide_by_rules(
        request, shuffled, NOW
    )


@pytest.mark.promise("Nothing runs on an edge without a policy that allows it")
@hypothesis.given(requests)
def test_law_no_policy_refuses_all(request: policy.Request) -> None:
    """Whatever is asked."""
    decision = combining.decide(request, [], NOW)
    assert isinstance(decision, policy.Refused)
    assert decision.reason == Reason.NO_POLICY


@pytest.mark.parametrize(
    ("requests", "limits", "count"),
    [
        ({}, {"nvidia.com/mig-1g.5gb": "3"}, 3),
        ({"amd.com/gpu": "2"}, {}, 2),
        ({"gpu.intel.com/i915": "1"}, {"gpu.intel.com/i915": "1", "rdma/hca": "4"}, 5),
        ({}, {"amd.com/cpx_nps4": "8"}, 8),
        ({}, {"deviceclass.resource.kubernetes.io/a100-highmem": "2"}, 2),
        ({}, {"aws.amazon.com/neuroncore": "4", "memory": "1Gi", "hugepages-2Mi": "4Mi"}, 4),
        ({"nvidia.com/gpu": "1"}, {"nvidia.com/gpu.shared": "1"}, 2),
        ({}, {"nvidia.com/gpu": "2", "nvidia.com/gpumem": "3000", "nvidia.com/gpucores": "30"}, 2),
        ({}, {"aliyun.com/gpu-mem": "8"}, 1),
    ],
)
def test_the_limit_of_gpus_counts_them_under_each_name(requests: dict, limits: dict, count: int) -> None:
    assert isinstance(decide({"limits": {"gpus": count}}, requests=requests, limits=limits), policy.Allowed)
    refused = decide({"limits": {"gpus": count - 1}}, requests=requests, limits=limits)
    assert isinstance(refused, policy.Refused)
    assert refused.reason == Reason.LIMIT_EXCEEDED
    assert f"asks for {count}" in refused.message


def test_a_limit_of_gpus_refuses_an_amount_that_is_no_number() -> None:
    assert isinstance(decide({"limits": {"gpus": 1}}, limits={"amd.com/gpu": "1e3"}), policy.Refused)


def test_a_limit_of_zero_lifts_no_ceiling() -> None:
    """To Kubernetes it would be no limit at all; of GPUs it is none."""
    ceilings = {"limits": {"cpu": "2", "memory": "4Gi", "gpus": 1}}
    decision = decide(ceilings, limits={"cpu": "0", "memory": "1Gi", rules.GPU_RESOURCE: "0"})
    assert isinstance(decision, policy.Allowed)
    assert decision.limits == {"cpu": "2", "memory": "1Gi", rules.GPU_RESOURCE: "0"}


@pytest.mark.parametrize(
    ("rule", "request_fields", "reason"),
    [
        (
            {"privacy": {"differentialPrivacy": {"maximumEpsilon": "8"}}},
            {"privacy": {"differentialPrivacy": {"epsilon": "1e9999999999"}}},
            Reason.PRIVACY_INSUFFICIENT,
        ),
        ({"limits": {"cpu": "2"}}, {"limits": {"cpu": "\u00b2"}}, Reason.LIMIT_EXCEEDED),
    ],
    ids=["an epsilon", "a limit"],
)
def test_a_number_that_is_none_is_refused(rule: dict, request_fields: dict, reason: Reason) -> None:
    """Whatever the hub sends is decided about."""
    decision = decide(rule, **request_fields)
    assert isinstance(decision, policy.Refused)
    assert decision.reason == reason


SERVE = {"serve": "Allow"}


@pytest.mark.promise("No model answers requests at an edge without a rule of its owner that allows it")
@pytest.mark.parametrize(
    ("stated", "allowed"),
    [
        ([{}], False),
        ([SERVE], True),
        ([SERVE, {"name": "no", "serve": "Deny"}], False),
        ([SERVE, {"name": "no", "serve": "Deny", "trainings": [{"name": "others"}]}], True),
        ([SERVE, {"name": "no", "effect": "Deny"}], False),
        ([SERVE, {"name": "no", "effect": "Deny", "strategies": ["FedAdam"]}], True),
        ([{**SERVE, "trainings": [{"name": "others"}]}], False),
        ([{**SERVE, "apps": {"digests": [f"sha256:{'00' * 32}"]}}], False),
        ([{**SERVE, "strategies": ["FedAdam"], "limits": {"rounds": 1}}], True),
        ([{**SERVE, "approval": "Manual"}], False),
    ],
)
def test_who_may_serve(stated: list[dict], allowed: bool) -> None:
    """The rules are about the training that made the model, for its evaluation and for its servers."""
    for use, strategy, rounds in ((policy.Use.EVALUATION, "Evaluation", 1), (policy.Use.SERVICE, "", 0)):
        decided = decide(*stated, use=use, strategy=strategy, rounds=rounds)
        assert isinstance(decided, policy.Allowed) is allowed, decided


def test_trainings_do_not_need_serve() -> None:
    """A rule that denies model servers allows trainings. A schedule is about clients, not about servers."""
    assert isinstance(decide({"serve": "Deny"}), policy.Allowed)
    closed = {**SERVE, "schedule": {"windows": ["Sat 10:00-11:00"]}}
    assert isinstance(decide(closed, use=policy.Use.SERVICE), policy.Allowed)
    assert isinstance(
        decide(closed, use=policy.Use.EVALUATION, strategy="Evaluation", rounds=1), policy.Waiting
    )


def test_a_rule_without_release_lifts_no_filter() -> None:
    lax = {"name": "any", "limits": {"egressBytesPerDay": "1Ki"}}
    strict = {"name": "filtered", "release": {"arrays": ["bias"], "minimumExamples": 11}}
    decision = decide(lax, strict)
    assert (decision.rule, decision.release.arrays, decision.egress_bytes_per_day) == (
        "filtered",
        ("bias",),
        1024,
    )
    assert "lower release.minimumExamples" in decide(lax, strict, declared_examples=10).message
    assert decide(lax, {"release": {}}, declared_examples=None).reason == Reason.TOO_FEW_EXAMPLES


def test_two_different_releases_for_one_training_refuse_it() -> None:
    decision = decide({"name": "all", "release": {"arrays": ["*"]}}, {"name": "none", "release": {}})
    assert decision.message.startswith(
        'Rules "all" and "none" on budapest both apply to this training, but each has a different release.'
    )
