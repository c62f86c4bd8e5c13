"""An owner's manifests, the agent's decision about them, and the gate on the route that results.

No test here builds a rule, a decision or a route itself. So a field that is lost on its way has no effect.
"""

from __future__ import annotations

import asyncio
import dataclasses
import datetime as dt
import functools
import json
import pathlib
from collections.abc import Mapping
from typing import Any

import numpy as np
import pytest
from flwr.app import RecordDict

from coordinator.operator.planning import desired, snapshot
from edge_agent.agent import decider, lifecycle
from edge_agent.agent.clients import client_workloads
from edge_agent.agent.owner import owner_files
from edge_agent.agent.platforms import process_backend
from edge_agent.gate import gate_key, routes
from edge_agent.policy import decision
from federation.api import manifests
from federation.api import training as training_api
from federation.api.schemas import validation
from federation.runtime import processes
from federation.wire.encoding import codec
from federation.wire.messages import assignments
from tests.fakes import filtered_edge, gates_in_memory, resources

NOW = dt.datetime(2026, 3, 3, 12, tzinfo=dt.UTC)  # a Tuesday
DIGEST = "sha256:" + "9f" * 32
EXAMPLES = 40
UNIT_EPSILON = "4.377178"
"""By dp-accounting, it pays for one sum whose noise equals its sensitivity, at a delta of 1e-5."""
TRAINER = {"apps": {"digests": [DIGEST]}, "privacy": {"trainer": "Reviewed"}}
MASKED = {"privacy": {"secureAggregation": "Required"}}


def merge(base: Mapping[str, Any], changes: Mapping[str, Any]) -> dict[str, Any]:
    """Apply a JSON merge patch: None removes a field."""
    merged = dict(base)
    for key, value in changes.items():
        merged[key] = merge(merged.get(key, {}), value) if isinstance(value, Mapping) else value
    return {key: value for key, value in merged.items() if value is not None}


def read_marked(request: pytest.FixtureRequest) -> dict[str, Any]:
    """Return the fields that a test's mark `sets` gives to `rule`, `policy`, `dataset` and `training`."""
    mark = request.node.get_closest_marker("sets")
    return dict(mark.kwargs) if mark else {}


@functools.cache
def _parse(text: str) -> object:
    """Checking the schema's rules takes longer than the rest of most tests."""
    document = json.loads(text)
    if document["kind"] == "ConfigMap":
        return manifests.ConfigMap.model_validate(document)
    return validation.parse(document, "the test")


class OwnedEdge:
    def __init__(self, directory: pathlib.Path, name: str = "north") -> None:
        self.name, self.directory = name, directory
        self.paths = client_workloads.AgentPaths(directory / "state")
        (directory / "resources").mkdir(parents=True)
        self.backend = process_backend.ProcessBackend(
            cluster=name,
            paths=self.paths,
            runtime=processes.Processes(directory),
            directory=owner_files.Directory(directory / "resources"),
            log_path=directory.joinpath,
            log_level="info",
            gate_address="127.0.0.1:9",
        )
        self._decider = decider.Decider(name, self.backend, lifecycle.AssignmentStateMachine(), lambda: NOW)
        self._decider.hub = "hub.example"
        self._fields: dict[str, Any] = {
            "rule": {"name": "research"},
            "policy": {},
            "annotations": {},
            "config_maps": {},
            "dataset": {
                "name": "heart",
                "volume": {"hostPath": {"path": "/srv/heart"}},
                "declare": {"examples": EXAMPLES},
            },
            "training": {"app": {"source": {"path": "app"}}, "dataset": "heart"},
            "assignment": {"rounds": 1, "aggregator_address": "127.0.0.1:9", "aggregator_server_name": "hub"},
        }

    @property
    def key(self) -> str:
        return gate_key.fingerprint(self.paths.gate_state)

    def set(self, **changes: Any) -> None:
        """Change the manifests. The keywords are those of `_fields`."""
        assert changes.keys() <= self._fields.keys()
        self._fields = merge(self._fields, changes)

    def assign(self, **changes: Any) -> assignments.Checked:
        """Return what the hub's planner sends for the training's manifest."""
        training = snapshot.Training(
            namespace="lab",
            name="study",
            uid="u1",
            generation=1,
            spec=training_api.FederatedTrainingSpec.model_validate(self._fields["training"]),
            status=training_api.FederatedTrainingStatus(),
            app=snapshot.App(DIGEST, ""),
        )
        sent = dataclasses.replace(desired.build_assignment(training), **self._fields["assignment"] | changes)
        return assignments.from_wire(assignments.to_wire(sent))

    def decide(self, **changes: Any) -> decision.Decision:
        """changes: of the assignment."""
        fields, head = self._fields, {"apiVersion": "v1", "kind": "ConfigMap"}
        spec = {"rules": [fields["rule"]], **fields["policy"]}
        spec["rules"] = resources.automatic(spec["rules"])
        policy = resources.resource("EdgePolicy", "owner", "hanse", spec)
        policy["metadata"]["annotations"] = fields["annotations"]
        documents = [policy, resources.resource("EdgeDataset", "heart", "hanse", fields["dataset"])]
        for name, data in fields["config_maps"].items():
            documents.append(head | {"metadata": {"name": name, "namespace": "hanse"}, "data": data})
        self._decider.declared = owner_files.resources_of([_parse(json.dumps(item)) for item in documents])
        return self._decider.decide(self.assign(**changes))

    def publish(self, **changes: Any) -> routes.Route:
        """Return the route of an allowed training, as the gate reads it."""
        allowed = self.decide(**changes)
        assert isinstance(allowed, decision.Allowed), allowed
        (offer,) = self._decider.declared.offers
        gate = self.backend.gate
        gate.publish([gate.build_route(self._decider.hub, self.assign(**changes), allowed, offer)])
        (route,) = routes.RouteDirectory(self.paths.routes).read().values()
        return route


@dataclasses.dataclass(frozen=True)
class Answer:
    """What the hub has got. seconds: after its message, on the virtual clock."""

    reply: codec.OutgoingMessage
    seconds: float

    @property
    def error(self) -> str:
        return self.reply.header.error.reason

    @property
    def content(self) -> RecordDict:
        assert not self.error
        return filtered_edge.content_of(self.reply)

    @property
    def arrays(self) -> dict[str, np.ndarray]:
        return {name: array.numpy() for name, array in self.content["arrays"].items()}

    @property
    def metrics(self) -> dict[str, Any]:
        return dict(self.content["metrics"])


class App(gates_in_memory.Trainer):
    """Answers each message with the same content."""

    def __init__(self, content: RecordDict, seconds: float) -> None:
        super().__init__(0, seconds)
        self._content = content

    def compute(self, message: codec.OutgoingMessage) -> RecordDict:
        return self._content


def exchange(
    edge: OwnedEdge, messages: list[codec.OutgoingMessage], content: RecordDict, seconds: float = 0.25
) -> list[Answer]:
    """Start the gate, and return its answers up to the first message that gets none in ten minutes.

    content, seconds: the app's reply to each message, and its time. Of several copies, only the first runs.
    """

    async def talk() -> list[Answer]:
        gate = gates_in_memory.Edge(edge.publish(), edge.paths.gate_state, lambda: App(content, seconds))
        answers, clock = [], asyncio.get_running_loop().time
        for message in messages:
            await (await gate.connected()).send(message)
            sent_at = clock()
            while (departure := gate.departures.get(message.header.message_id)) is None:
                gate.check_is_running()
                if clock() > sent_at + 600:
                    return answers
                await asyncio.sleep(1)
            answers.append(Answer(departure.reply, round(departure.at - sent_at, 3)))
        await asyncio.sleep(1)  # the gate takes the last confirmation
        return answers

    with asyncio.Runner(loop_factory=gates_in_memory.VirtualLoop) as runner:
        return runner.run(talk())


@pytest.fixture
def owned(tmp_path: pathlib.Path, request: pytest.FixtureRequest) -> OwnedEdge:
    """Give an edge whose owner allows everything, but for the fields of the test's mark `sets`."""
    edge = OwnedEdge(tmp_path / "north")
    edge.set(**read_marked(request))
    return edge
