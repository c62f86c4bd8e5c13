"""Which rules can trust an app as a reviewed trainer, and what follows from that."""

import dataclasses

import pytest

from edge_agent.agent.clients import client_workloads
from edge_agent.agent.sample_and_aggregate import admission, pinning
from edge_agent.gate import routes
from edge_agent.policy import combining, decision, private_data, reviews, summaries
from federation.api import errors
from federation.wire.messages import assignments
from hanse.edge.reviews import rule_words
from tests.fakes.trainers import DIGEST, NOW, PERSONS, REQUEST, RULE, decided, policy_of, protection

ANY_APP = {"name": "any-app"}


def test_the_named_app_runs_once_and_all_others_in_copies():
    terms = decided(ANY_APP, RULE, copiesAtOnce=10).privacy
    assert (terms.turns, terms.divisor) == ([range(1)], PERSONS)
    other = dataclasses.replace(REQUEST, app_digest="sha256:" + "00" * 32)
    terms = decided(ANY_APP, RULE, request=other).privacy
    assert (terms.turns, terms.divisor) == ([range(30)], 30)


@pytest.mark.promise("Only a rule that names an app can trust it as a trainer")
@pytest.mark.parametrize(
    ("rule", "cause"),
    [
        ({"name": "any", "privacy": RULE["privacy"]}, "name them in apps.digests"),
        (RULE | {"effect": "Deny"}, "name them in apps.digests"),
        (RULE | {"images": ["*@sha256:*"]}, "name each image without"),
    ],
)
def test_a_rule_that_would_trust_unread_code_is_invalid(rule, cause):
    with pytest.raises(errors.InvalidManifest, match=cause):
        policy_of(rule)


@pytest.mark.parametrize("change", [{"apps": None}, {"images": ("*",)}])
def test_the_agent_does_not_rely_on_the_schema(change):
    owner = policy_of(RULE)
    spec = owner.spec.model_copy(update={"rules": (owner.spec.rules[0].model_copy(update=change),)})
    refusal = combining.decide(REQUEST, [owner.model_copy(update={"spec": spec})], NOW)
    assert "cannot be enforced" in refusal.message


@pytest.mark.parametrize("change", [{"image": "other:1"}, {"app_digest": ""}, {"rounds": 9}])
def test_another_rule_that_allows_the_training_does_not_extend_the_trust(change):
    request = dataclasses.replace(REQUEST, **change)
    assert not decided(ANY_APP, RULE | {"limits": {"rounds": 5}}, request=request).privacy.has_trainer


def test_a_signature_that_the_hub_withholds_gives_no_trust():
    rule = RULE | {"apps": {"signedBy": ["board"]}}
    assert not decided(ANY_APP, rule).privacy.has_trainer


@pytest.mark.parametrize("wait", [{"approval": "Manual"}, {"schedule": {"windows": ["Sat 10:00-11:00"]}}])
def test_copies_do_not_spend_the_budget_while_the_trainers_rule_waits(wait):
    assert isinstance(decided(ANY_APP, RULE | wait), decision.Waiting)


def test_a_trainer_is_refused_where_no_noise_would_be_added():
    allowed = combining.decide(REQUEST, [policy_of(ANY_APP, RULE)], NOW)
    assert "sets privacy.trainer" in private_data.restrict(REQUEST, allowed, None, 0.0).message
    assert "may send nothing" in summaries.describe_rules("rows", [policy_of(RULE)], protection=None)[0]


def test_the_filters_of_any_rule_refuse_a_trainer():
    assert "release.filters" in decided(RULE | {"release": {"filters": [{"name": "cap"}]}}).message
    assert "release.filters" in decided(ANY_APP | {"release": {"filters": [{"name": "cap"}]}}, RULE).message


def test_the_hub_cannot_tighten_a_trainers_limits():
    request = dataclasses.replace(REQUEST, limits={"memory": "300Mi", "cpu": "10m", "nvidia.com/gpu": "1"})
    limits = decided(RULE | {"limits": {"memory": "8Gi"}}, request=request).limits
    assert limits == {"memory": "8Gi", "nvidia.com/gpu": "1"}


def test_the_owner_reads_what_is_trusted_before_an_approval():
    data, owner = protection(), policy_of(RULE | {"approval": "Manual"})
    asked = reviews.build_approval_request(
        REQUEST, "trainer", [owner], NOW, protection=data, available=data.limit
    )
    text = " ".join(asked.leaves)
    assert "divided by the 40 that the dataset declares" in text
    assert "the gate cannot check" in text
    assert "copies" not in text
    (published,) = summaries.describe_rules("rows", [owner], data)
    assert "noisy sums of a DP-SGD trainer" in published
    assert DIGEST not in published
    (on_the_page,) = rule_words.describe(owner.spec.rules[0]).leaves
    assert "only noisy sums leave" in on_the_page


@pytest.mark.parametrize(("first", "later"), [(RULE, ANY_APP), (ANY_APP, RULE)])
def test_a_training_never_changes_between_trainer_and_copies(tmp_path, first, later):
    assignment = assignments.Assignment("uid", "lab", "study", "rows", "")

    def admitted(rule):
        allowed = combining.decide(REQUEST, [policy_of(rule)], NOW)
        return admission.Admission(tmp_path, {}).restrict(assignment, REQUEST, allowed, protection(), ())

    pin = pinning.Pin(settings=pinning.settings_of(admitted(first).privacy))
    pinning.write(routes.locate_state(tmp_path, client_workloads.make_name("uid", "study")), pin)
    assert isinstance(admitted(first), decision.Allowed)
    assert "start another training" in admitted(later).message
