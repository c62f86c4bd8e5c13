"""A real aggregator with secure aggregation, and the real gates of owners who have written manifests."""

from __future__ import annotations

import asyncio
import contextlib
import pathlib
from collections.abc import Callable, Iterator, Mapping
from typing import Any

import numpy as np
import pytest
from flwr.app import ArrayRecord, ConfigRecord, Message, RecordDict

from coordinator.aggregator import hub_messages
from coordinator.aggregator.driver import app_handle
from coordinator.aggregator.masked import masked_grid
from coordinator.aggregator.resume import call_history
from edge_agent.gate import app, config, local_certificates
from federation.api import gate_terms
from federation.api.statuses import training_privacy
from federation.flower import host
from federation.trust import credentials, directory
from tests.fakes import exchange, owned_edge, trainers

PERSONS = {"north": 6000, "south": 3000, "west": 1000, "east": 500}
ACCURACIES = {"north": 0.75, "south": 0.5, "west": 0.25, "east": 1.0}
"""Of each person. A person also moves the first weight by this share of the clipping norm."""
VALUES = 20_000
"""With so many, a measured noise is within 3 % of the true one in all but one of 10^8 cases."""


class MaskedEdges:
    """Unless a test changes that, each owner trusts a trainer, and knows all the others."""

    def __init__(
        self, federation: exchange.Federation, stack: contextlib.ExitStack, fields: Mapping[str, Any]
    ) -> None:
        self.federation, self._stack, self._fields = federation, stack, fields
        self.edges: dict[str, owned_edge.OwnedEdge] = {}
        for name in ("north", "south", "west"):
            self.add(name)

    def add(self, name: str) -> None:
        edge = self.edges[name] = owned_edge.OwnedEdge(self.federation.directory / name, name)
        privacy = {
            "unit": "Record",
            "epsilon": owned_edge.UNIT_EPSILON,
            "replyTime": "WhenReady",
            "turnSeconds": 600,
        }
        edge.set(
            rule=owned_edge.merge(owned_edge.TRAINER, {"privacy": {"secureAggregation": {}}}),
            dataset={"privacy": privacy, "declare": {"examples": PERSONS[name]}},
            training=owned_edge.MASKED,
            assignment={
                "aggregator_address": self.federation.address,
                "aggregator_server_name": exchange.SERVER_NAME,
            },
        )
        edge.set(**self._fields)
        self.set(
            config_maps={gate_terms.KNOWN_MEMBERS: {name: edge.key for name, edge in self.edges.items()}}
        )

    def set(self, **changes: Any) -> None:
        for edge in self.edges.values():
            edge.set(**changes)

    def start(self) -> None:
        federation = self.federation
        federation.expect(*self.edges)
        for edge in self.edges.values():
            self._start_gate(edge)
        federation.started()
        handle, history = app_handle.AppHandle(federation.driver), call_history.History(federation.journal)
        history.attach(handle)
        federation.progress.recorder.start(federation.directory / "rounds.jsonl")
        self._stack.callback(federation.progress.recorder.file.close)
        self._stack.callback(federation.progress.recorder.finish, 60)
        self.grid = masked_grid.MaskedGrid(
            handle, federation.progress, history, run=host.make_run(exchange.RUN_ID)
        )
        self.grid.fix_members()

    def _start_gate(self, edge: owned_edge.OwnedEdge) -> None:
        federation, route = self.federation, edge.publish()
        federation.authority.issue(exchange.identity(edge.name)).directory(route.credential_directory)
        edge.backend.gate.certify_gate()
        directory.write(edge.directory / "pass", edge.backend.gate.issue_pass(edge.assign()))
        settings = config.GateConfig(
            cluster=edge.name,
            listen_address="127.0.0.1:0",
            routes_directory=edge.paths.routes,
            state_directory=edge.paths.gate_state,
        )
        gate = app.Gate(settings)
        running = federation.on_loop(lambda: asyncio.create_task(gate.run()))
        self._stack.callback(lambda: federation.call(asyncio.wait({running})))
        self._stack.callback(federation.on_loop, running.cancel)
        federation.call(gate.listening.wait())
        client = exchange.Client(
            f"127.0.0.1:{gate.port}",
            credentials.CredentialDirectory(edge.directory / "pass"),
            edge.name,
            _create_app(edge.name, is_trainer=route.privacy is not None),
            server_name=local_certificates.SERVER_NAME,
        )
        self._stack.callback(client.start().join)

    def ask(self, kind: str, number: int = 1, values: int = VALUES) -> list[Message]:
        content = {
            "arrays": ArrayRecord([np.zeros(values)]),
            "config": ConfigRecord({"server-round": number}),
        }
        return self.grid.send_and_receive(
            Message(RecordDict(content), exchange.node(name), kind) for name in self.edges
        )

    def train(self, number: int = 1, values: int = VALUES) -> np.ndarray:
        """Return the average that Flower's strategies get."""
        contents = [reply.content for reply in self.ask("train", number, values) if reply.has_content()]
        return self.grid.supervisor.for_flowers_average(contents, "num-examples")[0]["arrays"]["0"].numpy()

    def finish(self) -> training_privacy.TrainingPrivacyStatus | None:
        """Return `status.privacy` from the aggregator's last report."""
        self.federation.progress.recorder.finish(60)
        report = hub_messages.progress_from_wire(
            hub_messages.progress_to_wire(self.federation.progress.report())
        )
        return report.noise and report.noise.to_status()


def _create_app(name: str, *, is_trainer: bool) -> Callable[[Message, Any], Message]:
    def answer(message: Message, context: Any) -> Message:
        scale = PERSONS[name] * 2**16 if is_trainer else 0.1
        if message.metadata.message_type == "evaluate":
            total = scale * (2 * ACCURACIES[name] - 1)
            return Message(trainers.sums({}, accuracy=total, loss=-total), reply_to=message)
        sums = np.zeros(message.content["arrays"]["0"].shape)
        sums[0] = scale * ACCURACIES[name]
        return Message(trainers.sums({"0": sums}), reply_to=message)

    return answer


@pytest.fixture
def masked(tmp_path: pathlib.Path, request: pytest.FixtureRequest) -> Iterator[MaskedEdges]:
    """Give three edges with the fields of the test's mark `sets`. The test calls `start`."""
    with exchange.Federation(tmp_path) as federation, contextlib.ExitStack() as stack:
        yield MaskedEdges(federation, stack, owned_edge.read_marked(request))
