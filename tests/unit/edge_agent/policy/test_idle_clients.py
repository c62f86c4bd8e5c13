"""A rule's limits.idleSeconds is a protection, which no other rule lifts."""

import dataclasses
import datetime as dt
import pathlib
import re

import pytest
import yaml

from edge_agent.policy import combining, decision, idle_clients
from federation.api import policy
from tests.fakes import resources

REQUEST = decision.Request("hub", "zurich", "team", "heart", "heart", "sha256:" + "a" * 64, "")
AT_NIGHT = {
    "name": "shared-gpu",
    "limits": {"idleSeconds": 60},
    "schedule": {"windows": ["Mon-Sun 22:00-23:00"]},
}


def decide(idle_seconds, *rules):
    manifest = resources.resource(
        "EdgePolicy", "owner", "hanse", {"rules": resources.automatic([{"name": "all"}, *rules])}
    )
    request = dataclasses.replace(REQUEST, idle_seconds=idle_seconds)
    noon = dt.datetime(2026, 1, 1, 12, tzinfo=dt.UTC)
    return combining.decide(request, [policy.EdgePolicy.model_validate(manifest)], noon)


@pytest.mark.parametrize("idle_seconds", [0, 61])
def test_a_rule_that_does_not_allow_the_training_now_still_requires_the_field(idle_seconds) -> None:
    refused = decide(idle_seconds, AT_NIGHT, {"name": "lax", "limits": {"idleSeconds": 600}})
    assert refused.reason == "LimitExceeded" and "stopAfterIdleSeconds to 60 or less" in refused.message
    assert decide(60, AT_NIGHT).idle_seconds == 60


@pytest.mark.parametrize(
    ("changes", "keeps_state", "words"),
    [({}, False, "client_state: pod"), ({"privacy": object()}, True, "private")],
)
def test_a_client_that_would_lose_its_state_keeps_running_or_is_refused(changes, keeps_state, words) -> None:
    def restrict(*rules):
        allowed = dataclasses.replace(decide(60, *rules), **changes)
        return idle_clients.restrict("zurich", allowed, keeps_state=keeps_state)

    assert restrict().idle_seconds == 0 and words in restrict().idle_obstacle
    assert restrict(AT_NIGHT).reason == "PolicyDenied" and words in restrict(AT_NIGHT).message
    assert idle_clients.restrict("zurich", decide(60, AT_NIGHT), keeps_state=True).idle_seconds == 60


def test_the_rule_in_the_manual_requires_the_field_and_admits_no_other_team() -> None:
    page = (pathlib.Path(__file__).parents[4] / "docs/guide/several-gpus.md").read_text()
    (example,) = re.findall(r"```yaml\n(spec:\n  rules:.*?)```", page, re.DOTALL)
    manifest = resources.resource("EdgePolicy", "owner", "hanse", yaml.safe_load(example)["spec"])
    policies = [policy.EdgePolicy.model_validate(manifest)]

    def decide_for(namespace, idle_seconds):
        request = dataclasses.replace(REQUEST, namespace=namespace, idle_seconds=idle_seconds)
        return combining.decide_after_waiting(request, policies, dt.datetime(2026, 1, 1, tzinfo=dt.UTC))

    assert isinstance(decide_for("cardiology", 300), decision.Allowed)
    assert decide_for("cardiology", 0).reason == "LimitExceeded"
    assert decide_for("strangers", 300).reason == "PolicyDenied"
