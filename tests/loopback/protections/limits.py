"""Each limit of a rule, with a way to tell whether it holds. `test_every_field` requires a row for a new one.

The tests of two trainings and of changes in the middle of a round are generated from these tables.
"""

from __future__ import annotations

import asyncio
import dataclasses
from collections.abc import Callable, Coroutine, Mapping
from typing import Any

import numpy as np

from edge_agent.gate import routes
from federation.api import policy
from tests.fakes import gates_in_memory, owned_edge
from tests.fakes.filtered_edge import message, records
from tests.fakes.owned_edge import Answer, OwnedEdge

APP_SECONDS, TICK_SECONDS = 7, 20
MODEL = {"weights": [0.0, 0.0], "count": [0], "still": np.zeros(5000)}
UPDATE = records(MODEL | {"weights": [3.0, 4.0], "count": [50]}, accuracy=0.123456, **{"num-examples": 31})
LAX_RULE = {"release": {"arrays": ["*"], "replyIntervalSeconds": TICK_SECONDS, "metrics": "EachRound"}}


@dataclasses.dataclass(frozen=True)
class GateLimit:
    """A value of a field under which the gate must stop or change the app's reply.

    holds: whether a reply that has left keeps the limit. By default, none may leave.
    lax: further changes to the manifests, with and without the limit.
    earlier_replies: how many replies have left before.
    """

    value: Any
    holds: Callable[[Answer], Any] = lambda answer: False
    lax: Mapping[str, Any] = dataclasses.field(default_factory=dict)
    earlier_replies: int = 0

    def is_kept_by(self, answer: Answer | None) -> bool:
        return answer is None or bool(answer.error) or bool(self.holds(answer))


_PRIVATE = {
    "rule": {"release": {"epsilon": "10", "metrics": "Never"}},
    "dataset": {"privacy": {"unit": "Record", "epsilon": "50", "parts": 2, "turnSeconds": APP_SECONDS + 1}},
}
_ACCURACY_IN_EACH_ROUND = {
    "rule": {"release": {"metrics": "LastRound", "eachRoundMetrics": ["accuracy"]}},
    "assignment": {"rounds": 9},
}
_APPROVED = {
    "rule": {"approval": "Manual"},
    "annotations": {policy.APPROVAL_ANNOTATION: "lab/study,lab/other"},
}

AT_THE_GATE = {
    "release.arrays": GateLimit(["w*"], lambda answer: answer.arrays["count"][0] == 0),
    "release.clipNorm": GateLimit("2.5", lambda answer: np.linalg.norm(answer.arrays["weights"]) < 2.501),
    "release.integerClipNorm": GateLimit("7", lambda answer: answer.arrays["count"][0] <= 7),
    "release.roundTo": GateLimit("4", lambda answer: not (answer.arrays["weights"] % 4).any()),
    "release.filters": GateLimit([{"name": "not-installed"}]),
    "release.metrics": GateLimit("Never", lambda answer: "accuracy" not in answer.metrics),
    "release.metricNames": GateLimit(["loss"], lambda answer: "accuracy" not in answer.metrics),
    "release.eachRoundMetrics": GateLimit(
        ["loss"], lambda answer: "accuracy" not in answer.metrics, lax=_ACCURACY_IN_EACH_ROUND
    ),
    "release.integerMetrics": GateLimit(["accuracy"]),
    "release.metricDecimals": GateLimit(1, lambda answer: answer.metrics["accuracy"] == 0.1),
    "release.metricRecord": GateLimit("scores", lambda answer: "metrics" not in answer.content),
    "release.maximumArrayBytes": GateLimit("1k"),
    "release.maximumReplies": GateLimit(1, earlier_replies=1),
    "release.minimumExamples": GateLimit(32),
    "release.replyDeadlineSeconds": GateLimit(2),
    "release.replyIntervalSeconds": GateLimit(50, lambda answer: answer.seconds >= 50),
    # An approval covers ten more replies than its rounds need.
    "release.repliesPerRound": GateLimit(1, lax=_APPROVED, earlier_replies=11),
    # By dp-accounting, epsilon 1 needs noise of 3.7306 times the sensitivity, which is 0.1 here.
    "release.epsilon": GateLimit("1", lambda answer: answer.arrays["still"].std() > 0.34, lax=_PRIVATE),
    "limits.egressBytesPerDay": GateLimit("1k"),
}

AT_THE_AGENT = {
    # The value, and the fields of a training that keeps it and of one that exceeds it.
    "limits.cpu": ("2", {"requests": {"cpu": "2"}}, {"requests": {"cpu": "3"}}),
    "limits.memory": ("2Gi", {"limits": {"memory": "2Gi"}}, {"limits": {"memory": "3Gi"}}),
    "limits.gpus": (1, {"limits": {"nvidia.com/gpu": "1"}}, {"limits": {"nvidia.com/gpu": "2"}}),
    "limits.rounds": (5, {"rounds": 5}, {"rounds": 6}),
    "limits.idleSeconds": (60, {"idle_seconds": 60}, {"idle_seconds": 61}),
    "limits.minimumExamples": (200, {}, {"dataset": "few"}),
}

OF_APPROVALS = {"release.limitsFrom"}
"""These make a training wait. `test_approved_limits` has a second training and a change for them."""

OF_MODEL_SERVERS = {"limits.replicas"}
"""These have neither trainings nor rounds. `test_agent` changes them while a model is served."""


def to_rule(field: str, value: Any) -> dict[str, Any]:
    section, name = field.split(".")
    return {section: {name: value}}


def set_lax_rule(edge: OwnedEdge, limit: GateLimit) -> None:
    edge.set(rule=LAX_RULE)
    edge.set(**limit.lax)


class Training:
    """One route of an edge's gate, with the app and the hub at its two ends."""

    def __init__(self, edge: OwnedEdge, route: routes.Route) -> None:
        self.gate = gates_in_memory.Edge(
            route, edge.paths.gate_state, lambda: owned_edge.App(UPDATE, APP_SECONDS)
        )
        self._sent_at: list[float] = []

    async def send(self) -> None:
        await (await self.gate.connected()).send(message(f"m{len(self._sent_at)}", MODEL))
        self._sent_at.append(asyncio.get_running_loop().time())

    async def receive(self) -> Answer | None:
        """Return the answer to the last message; None if it has not left after two minutes."""
        await asyncio.sleep(120)
        self.gate.check_is_running()
        departure = self.gate.departures.get(f"m{len(self._sent_at) - 1}")
        return departure and Answer(departure.reply, departure.at - self._sent_at[-1])

    async def train(self, replies: int) -> Answer | None:
        answer = None
        for _ in range(replies):
            await self.send()
            answer = await self.receive()
        return answer

    async def follow(self, route: routes.Route) -> None:
        """Open the route again if it has changed, as the gate does."""
        if route != self.gate.route:
            self.gate.route = route
            await self.gate.restart()


def run(scene: Coroutine[Any, Any, Any]) -> Any:
    with asyncio.Runner(loop_factory=gates_in_memory.VirtualLoop) as runner:
        return runner.run(scene)
