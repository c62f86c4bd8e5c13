"""A request and a policy on which the agent decides."""

import dataclasses
import datetime as dt

from edge_agent.policy import combining
from edge_agent.policy import decision as policy
from federation.api import policy as api

NOW = dt.datetime(2026, 3, 3, 12, 0, tzinfo=dt.UTC)  # a Tuesday
DIGEST = "sha256:" + "9f" * 32

REQUEST = policy.Request(
    hub="hub.example",
    cluster="budapest",
    namespace="cardiology",
    training="hospitals",
    dataset="heart-disease",
    app_digest=DIGEST,
    image="registry.example/hanse/client:0.1",
    own_image="registry.example/hanse/client:0.1",
    strategy="FedAvg",
    rounds=20,
    declared_examples=294,
)


def make_policy(*stated: dict, name: str = "owner", annotations: dict | None = None) -> api.EdgePolicy:
    return api.EdgePolicy.model_validate(
        {
            "metadata": {"name": name, "annotations": annotations or {}},
            "spec": {
                "rules": [{"name": "cardiology-only", "approval": "Automatic", **rule} for rule in stated]
            },
        }
    )


def decide(*stated: dict, now: dt.datetime = NOW, **changes: object) -> policy.Decision:
    return combining.decide(dataclasses.replace(REQUEST, **changes), [make_policy(*stated)], now)
