"""The rule, the terms, the replies and the app of a reviewed trainer."""

from __future__ import annotations

import datetime as dt
from typing import Any

from flwr.app import RecordDict

from edge_agent.policy import combining, decision, private_data
from edge_agent.policy.privacy import integer_grid
from federation.api import dataset, policy
from federation.api.schemas import validation
from tests.fakes import filtered_edge, resources

NOW = dt.datetime(2026, 3, 3, 12, tzinfo=dt.UTC)  # a Tuesday
DIGEST = "sha256:" + "9f" * 32
PERSONS = 40
RULE = {"name": "trainer", "apps": {"digests": [DIGEST]}, "privacy": {"trainer": "Reviewed"}}
REQUEST = decision.Request(
    *("hub", "north", "lab", "study", "rows", DIGEST, "client:1", "client:1"),
    rounds=3,
    declared_examples=PERSONS,
)

CLIENT_APP = '''
"""Each person pulls the first weight as far as the clipping allows."""

import json, pathlib

import numpy as np
from flwr.app import Array, ArrayRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

app = ClientApp()


def persons(context):
    lines = pathlib.Path(context.node_config["hanse.persons"]).read_text().splitlines()
    return [json.loads(line)["rows"] for line in lines]


@app.train()
def train(message, context):
    weights, metrics = message.content["arrays"]["weights"].numpy(), {}
    if steps := context.node_config.get("hanse.steps"):
        print("SEES", len(persons(context)), "persons", flush=True)
        assert {len(rows) for rows in persons(context)} == {2}
        weights, metrics = np.zeros(weights.shape, np.int64), {"hanse.steps": steps}
        weights.flat[0] = steps * len(persons(context))
    else:
        weights.flat[0] += 1
    content = {"arrays": ArrayRecord({"weights": Array(weights)}), "metrics": MetricRecord(metrics)}
    return Message(RecordDict(content), reply_to=message)


@app.evaluate()
def evaluate(message, context):
    metrics = {"accuracy": 0.5}
    if steps := context.node_config.get("hanse.steps"):
        metrics = {"accuracy": 0, "hanse.steps": steps}
    return Message(RecordDict({"metrics": MetricRecord(metrics)}), reply_to=message)
'''


def policy_of(*rules: dict[str, Any]) -> Any:
    manifest = {
        "apiVersion": "hanse.dev/v1alpha1",
        "kind": policy.EdgePolicy.INFO.kind,
        "metadata": {"name": "owner"},
        "spec": {"rules": resources.automatic(rules)},
    }
    return validation.parse(manifest, "test")


def protection(**privacy: Any) -> Any:
    privacy = {"unit": "Record", "replyTime": "WhenReady"} | privacy
    spec = {"name": "rows", "volume": {"hostPath": {"path": "/srv/rows"}}, "privacy": privacy}
    return private_data.read_protection(dataset.EdgeDatasetSpec.model_validate(spec))


def decided(*rules: dict[str, Any], request: decision.Request = REQUEST, **privacy: Any) -> Any:
    """Return the decision on a private dataset whose budget is untouched."""
    allowed, data = combining.decide(request, [policy_of(*rules)], NOW), protection(**privacy)
    if not isinstance(allowed, decision.Allowed):
        return allowed
    return private_data.restrict(request, allowed, data, data.limit)


def sums(arrays: dict[str, Any], **metrics: Any) -> RecordDict:
    return filtered_edge.records(arrays, **{"hanse.steps": integer_grid.STEPS} | metrics)
