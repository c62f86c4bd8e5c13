"""A real gate and a confidential aggregator's exchange, with a pretended chip."""

from __future__ import annotations

import pathlib
from collections.abc import Iterator
from typing import Any

import numpy as np
import pytest
from flwr.app import ArrayRecord, Message, Metadata, MetricRecord, RecordDict

from coordinator.aggregator import config
from coordinator.aggregator.confidential import chip, confinement, guest
from edge_agent.gate import app, upstream
from federation.api import gate_terms
from federation.attestation import evidence, guest_policy
from federation.masks import keys
from federation.policy import aggregators
from federation.trust import certificates
from federation.wire import hanse_pb2 as pb
from federation.wire import hanse_pb2_grpc as pb_grpc
from tests.fakes import confidential, gated_edge, pretended_chip, waiting
from tests.fakes import exchange as fakes

FRIEND, STRANGER = b"f" * 32, b"s" * 32


def demand(known_members: int = 1, **entries: str) -> aggregators.Demand:
    friends = {"geneva": keys.fingerprint(keys.verifying_key(FRIEND))}
    config_maps = {gate_terms.AGGREGATORS: confidential.LIST | entries, gate_terms.KNOWN_MEMBERS: friends}
    return aggregators.demand_of(config_maps, known_members)


def reply(cluster: str, message_type: str = "train", *, has_arrays: bool = True) -> Message:
    records = {"arrays": ArrayRecord([np.ones(2)])} if has_arrays else {"metrics": MetricRecord({"n": 1})}
    metadata = Metadata(1, "", fakes.node(cluster), 1, "asked", "", 0.0, 60.0, message_type)
    return Message(content=RecordDict(records), metadata=metadata)


class Scene:
    edge: gated_edge.GatedEdge

    def __init__(self, directory: pathlib.Path) -> None:
        self.machine = pretended_chip.Machine()
        self.agent = pretended_chip.serve(self.machine.get)
        self.federation = fakes.Federation(directory)
        self.federation.guest = self.new_guest()

    def new_guest(self, credentials: str = "aggregator", **changes: str) -> guest.Guest:
        text = confidential.configuration(
            credential_directory=str(self.federation.directory / credentials), **changes
        )
        self.settings, url = confinement.settings_of(text), f"http://127.0.0.1:{self.agent.server_port}"
        self.machine.initdata = guest_policy.initdata(self.settings)
        return guest.Guest(config.AggregatorConfig.read(text), self.settings, chip.Chip(url, url))

    def restart(self, successor: guest.Guest | None) -> None:
        self.federation.guest = successor
        self.federation.dies()
        self.federation.expect("zurich")

    def connect(self, **route: Any) -> None:
        self.edge.publish(**{"aggregator_address": self.federation.address} | route)
        self.edge.open(roots=confidential.roots())
        self.edge.client()

    def refuses(self, cause: str) -> None:
        waiting.until(lambda: (hold := self.edge.hold()) and cause in hold.message)
        line = self.edge.lines("attestation")[-1]
        assert (line.kind, line.reason) == ("Refused", "AggregatorNotAttested")
        assert cause in line.message
        self.federation.until_lost("zurich")

    def never_sends(self, cause: str) -> None:
        self.refuses(cause)
        assert {line.kind for line in self.edge.lines()} == {"Refused"}
        assert not self.federation.driver.mailbox.app_may_start.done()

    def introduce(self, cluster: str, signing_key: bytes, claimed_key: bytes = b"") -> None:
        introduction = pb.Introduction(gate_key=keys.verifying_key(claimed_key or signing_key))
        tls_key = certificates.key_sha256(self.federation.guest.key.public_key())
        introduction.signature = keys.sign(signing_key, evidence.introduction_digest(tls_key, introduction))
        own = self.federation.credentials_of(fakes.identity(cluster))

        async def call() -> None:
            async with own.channel(self.federation.address, fakes.SERVER_NAME) as channel:
                await pb_grpc.ExchangeStub(channel).Introduce(introduction)

        self.federation.call(call())


@pytest.fixture
def scene(tmp_path: pathlib.Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Scene]:
    monkeypatch.setattr(upstream, "POLL_SECONDS", 0.05)
    monkeypatch.setattr(app, "POLL_SECONDS", 0.05)
    scene = Scene(tmp_path)
    with scene.agent, scene.federation:
        scene.edge = gated_edge.GatedEdge(scene.federation)
        scene.edge.publish(attestation=demand(), run_config="{}")
        yield scene
        scene.edge.close()
        scene.agent.shutdown()
