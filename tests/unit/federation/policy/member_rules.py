"""Decides on the members of a masked round."""

import dataclasses
import datetime as dt
from typing import Any

from edge_agent.policy import combining, decision
from federation.api import gate_terms, policy
from tests.fakes import resources

KEYS = ("sha256:" + "1a" * 32, "sha256:" + "2b" * 32)
REQUEST = decision.Request(
    "hub",
    "north",
    "demo",
    "a",
    "rows",
    "",
    "",
    privacy={"secureAggregation": "Required"},
    declared_examples=9,
    config_maps={gate_terms.KNOWN_MEMBERS: {"east": f"\ufeff{KEYS[0].upper()}\r\n", "west": KEYS[1]}},
)
LAX, STRICT = {"name": "all"}, {"name": "masked", "privacy": {"secureAggregation": {}}}


def decide(*rules: dict[str, Any], **changes: Any) -> Any:
    owners = policy.EdgePolicy.model_validate(
        {"metadata": {"name": "owner"}, "spec": {"rules": resources.automatic(rules)}}
    )
    now = dt.datetime(2026, 1, 1, tzinfo=dt.UTC)
    return combining.decide(dataclasses.replace(REQUEST, **changes), [owners], now)
