"""A reviewed trainer that takes part in secure aggregation."""

from __future__ import annotations

import dataclasses

from tests.scenarios import actors

RELEASE = {"arrays": ["weights"], "replyIntervalSeconds": 0, "metrics": "EachRound"}
MASKED = actors.Protection(
    rule={"release": RELEASE, "privacy": {"secureAggregation": {"knownMembers": 3}}},
    training={"privacy": {"secureAggregation": "Required"}},
    edges=3,
)
PRIVATE = actors.Protection(
    rule={"release": RELEASE | {"metrics": "Never", "epsilon": "4.377178", "clipNorm": "0.5"}},
    dataset={
        "privacy": {
            "recordKey": "person",
            "parts": 2,
            "epsilon": "20",
            "replyTime": "WhenReady",
            "turnSeconds": 600,
        }
    },
)
"""By dp-accounting, that epsilon pays for one sum whose noise equals its sensitivity."""
MASKED_TRAINER = dataclasses.replace(
    MASKED,
    rule={**PRIVATE.rule, "privacy": {**MASKED.rule["privacy"], "trainer": "Reviewed"}},
    dataset=PRIVATE.dataset,
)
"""DP-SGD under secure aggregation."""
