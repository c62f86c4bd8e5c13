"""A rule's `runConfig` decides which settings the hub may give an app."""

import dataclasses
import json
from typing import Any

import pytest

from edge_agent.policy import combining, decision
from tests.unit.edge_agent.policy.policy_requests import DIGEST, NOW, REQUEST, make_policy

RULE = {
    "name": "read",
    "apps": {"digests": [DIGEST]},
    "runConfig": {
        "fixed": {"label": "sick", "epochs": 1},
        "choices": [{"name": "group", "values": ["sex", "ward"]}],
        "ranges": [{"name": "rate", "minimum": "0.1", "maximum": "1"}],
        "free": ["seed", "r*"],
    },
}
GOOD = {"label": "sick", "epochs": 1, "group": "ward", "rate": 0.1}


def decide(settings: dict[str, Any], *rules: dict[str, Any], **request: Any) -> decision.Decision:
    asked = dataclasses.replace(REQUEST, run_config=json.dumps(settings), **request)
    return combining.decide(asked, [make_policy(*(rules or [RULE]))], NOW)


@pytest.mark.parametrize("change", [{}, {"epochs": 1.0}, {"rate": 1}, {"seed": 7, "rounds": "many"}])
def test_allowed_settings_run(change: dict[str, Any]) -> None:
    assert isinstance(decide(GOOD | change), decision.Allowed)


@pytest.mark.promise("A rule's runConfig refuses other settings, and relies on no default of the app")
@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("label", "name"),
        ("epochs", True),
        ("epochs", "1"),
        ("group", "street"),
        ("group", ["sex"]),
        *(("rate", rate) for rate in (0.09, 1.01, "0.5", True, float("nan"), float("inf"))),
        ("columns", "name"),
        *((name, None) for name in GOOD),
    ],
)
def test_any_other_or_missing_value_is_refused_by_name(name: str, value: object) -> None:
    settings = {key: stated for key, stated in (GOOD | {name: value}).items() if stated is not None}
    refused = decide(settings)
    assert isinstance(refused, decision.Refused)
    assert f' "{name}"' in refused.message and "spec.app.runConfig" in refused.message


def test_an_empty_run_config_allows_only_the_defaults() -> None:
    rule = RULE | {"runConfig": {}}
    assert isinstance(decide({}, rule), decision.Allowed)
    assert isinstance(decide({"seed": 1}, rule), decision.Refused)


def test_other_settings_can_wait_for_an_approval_and_keep_the_release() -> None:
    filtering = RULE | {"release": {"arrays": ["w"]}}
    assert isinstance(decide({}, filtering, {"name": "ask", "approval": "Manual"}), decision.Waiting)
    assert decide({}, filtering, {"name": "any"}).release.arrays == ("w",)


def test_an_evaluation_has_the_limits_of_a_training() -> None:
    serving = RULE | {"serve": "Allow"}
    assert isinstance(
        decide({}, serving, use=decision.Use.EVALUATION, strategy="Evaluation", rounds=1), decision.Refused
    )
    assert isinstance(decide({}, serving, use=decision.Use.SERVICE), decision.Allowed)
