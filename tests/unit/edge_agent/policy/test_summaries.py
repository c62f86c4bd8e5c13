"""What the hub learns about an owner's rules."""

from edge_agent.policy import summaries
from federation.api import policy
from federation.wire import hanse_pb2, limits
from federation.wire.messages import offered
from tests.fakes import resources


def published(*rules, **spec):
    named = [{"name": f"secret-{index}", **rule} for index, rule in enumerate(rules)]
    owners = policy.EdgePolicy.model_validate(
        {"metadata": {"name": "secret"}, "spec": {"rules": resources.automatic(named), **spec}}
    )
    return summaries.describe_rules("heart", [owners], protection=None)


def test_a_summary_has_what_leaves_and_no_names_of_partners():
    rule = {
        "trainings": [{"namespace": "secret"}],
        "apps": {"signedBy": ["secret"]},
        "schedule": {"windows": ["Mon 01:00-02:00"]},
        "release": {"arrays": ["bias"], "maximumArrayBytes": "8", "metrics": "Never", "clipNorm": "2"},
    }
    assert published(rule, {"datasets": ["lungs"]}, {"effect": "Deny", "trainings": [{"name": "rival"}]}) == (
        "Listed trainings with a signed app may send the arrays bias (changes clipped to 2); no metrics; "
        "up to 8 bytes a round; at certain hours.",
    )


def test_nothing_is_published_that_is_hidden_or_cannot_apply():
    assert published({}) == ("Trainings may send anything.",)
    assert published({}, publish="Nothing") == published({}, {"effect": "Deny"}) == ()


def test_rules_displace_no_data_set():
    rules = published(*({"release": {"arrays": [f"{index}{'a' * 250}", "b" * 250]}} for index in range(20)))
    assert rules[-1] == "There are 13 more rules."
    fitting = offered.that_fit(
        hanse_pb2.OfferedDataset(name=f"d{index}", rules=rules) for index in range(256)
    )
    assert (len(fitting), tuple(fitting[0].rules)) == (256, rules)
    assert sum(dataset.ByteSize() for dataset in fitting) <= limits.MAX_OFFERED_BYTES
