"""A real gate between an aggregator and a client, without an agent."""

from __future__ import annotations

import asyncio
import datetime as dt
import queue
import random
from collections.abc import Iterator
from typing import Any

import grpc.aio
import pytest

from edge_agent.client.connection import app_output, link
from edge_agent.gate import app, config, holds, local_certificates, routes, upstream
from federation.audit import events, files
from federation.flower import messages as flower_messages
from federation.trust import calls, credentials, directory
from federation.wire import hanse_pb2 as pb
from federation.wire import protocol
from federation.wire.encoding import frames
from federation.wire.streams import exchange_call, outbox
from tests.fakes import exchange as fakes
from tests.fakes import waiting

from flwr.app import ConfigRecord, Message, MetricRecord, RecordDict  # isort: skip  # after federation

HELLO = frames.serialise(
    pb.ClientFrame(hello=pb.ClientHello(protocol=pb.ProtocolRange(oldest=1, newest=protocol.NEWEST)))
)


class GatedEdge:
    """The gate of zurich with one route, and a client that returns the arrays that it receives."""

    def __init__(self, federation: fakes.Federation) -> None:
        self.federation = federation
        self.now = dt.datetime(2031, 3, 4, 15, tzinfo=dt.UTC)
        self.routes = routes.RouteDirectory(federation.directory / "routes")
        self.state = federation.directory / "gate"
        self.authority = local_certificates.Authority(federation.directory / "authority")
        directory.write(self.routes.path / routes.SERVER, self.authority.issue_for_gate())
        self.pass_ = credentials.CredentialDirectory(federation.directory / "pass")
        client = local_certificates.Pass(
            "client-a", 0, local_certificates.compute_purpose("heart", "sha256:ab")
        )
        directory.write(self.pass_.path, self.authority.issue(client))
        self.route = routes.Route(
            name="client-a",
            namespace=fakes.NAMESPACE,
            training=fakes.NAME,
            uid="u",
            dataset="heart",
            app_digest="sha256:ab",
            rule="research",
            sends_output=True,
            aggregator_address=federation.address,
            aggregator_server_name=fakes.SERVER_NAME,
            credential_directory=federation.credentials_of(fakes.identity("zurich")).path,
        )
        self.replies: list[bytes] = []
        self.ends: queue.Queue[link.End] = queue.Queue()
        self.links: list[link.ExchangeLink] = []
        federation.expect("zurich")
        self.publish()

    def publish(self, **changes: Any) -> None:
        self.route = self.route.model_copy(update=changes)
        self.routes.publish(self.route)

    def open(self, roots: Any = None, **settings: Any) -> None:
        gate_config = config.GateConfig(
            cluster="zurich",
            listen_address="127.0.0.1:0",
            routes_directory=self.routes.path,
            state_directory=self.state,
            **settings,
        )
        gate = app.Gate(gate_config, lambda: self.now, roots)
        self._running = self.federation.on_loop(lambda: asyncio.create_task(gate.run()))
        self.federation.call(gate.listening.wait())
        self.address = f"127.0.0.1:{gate.port}"

    def close(self) -> None:
        for client in self.links:
            client.stop()
            client.join()
        self.federation.on_loop(self._running.cancel)
        self.federation.call(asyncio.wait({self._running}))

    def client(self, failure: str = "", output: app_output.Lines | None = None) -> link.ExchangeLink:
        def answer(message: Message) -> None:
            content = {"arrays": message.content["arrays"], "metrics": MetricRecord({"num-examples": 31})}
            reply = flower_messages.to_wire(
                Message(RecordDict(content), reply_to=message), outbox.reply_id(message.metadata.message_id)
            )
            self.replies.append(b"".join(reply.chunks()))
            client.send(reply)

        client = link.ExchangeLink(
            self.address,
            local_certificates.SERVER_NAME,
            self.pass_,
            on_message=answer,
            on_end=self.ends.put,
            rng=random.Random(1),
            output=output,
        )
        if failure:
            client.refuse("AppNotLoadable", failure)
        client.start()
        self.links.append(client)
        return client

    def train(self, size_bytes: int = 100) -> None:
        """Run round 7, and check that the arrays come back."""
        self.federation.started()
        arrays = fakes.random_record(size_bytes // 4)
        sent_bytes = arrays["w"].data
        content = RecordDict({"arrays": arrays, "config": ConfigRecord({"server-round": 7})})
        (reply,) = self.federation.grid.send_and_receive([Message(content, fakes.node("zurich"), "train")])
        assert reply.content.array_records["arrays"]["w"].data == sent_bytes

    def call_by_hand(self, *messages: bytes, hello: bytes = HELLO) -> grpc.aio.AioRpcError | None:
        """Send a hello and these messages. Return the error with which the call ends."""

        async def converse() -> grpc.aio.AioRpcError | None:
            async with self.pass_.channel(self.address, local_certificates.SERVER_NAME) as channel:
                call = channel.stream_stream(exchange_call.METHOD)()
                try:
                    await calls.admitted(call)
                    for message in (hello, *messages):
                        await call.write(message)
                    await call.done_writing()
                    while await call.read() is not grpc.aio.EOF:
                        pass
                except grpc.aio.AioRpcError as error:
                    return error
                return None

        return self.federation.call(converse())

    def lines(self, message_type: str | None = None) -> list[events.Event]:
        text = b"".join(segment.read_bytes() for segment in files.segments(self.state / files.DIRECTORY))
        entries = filter(None, map(events.from_line, text.splitlines()))
        return [entry.event for entry in entries if message_type in (None, entry.event.message_type)]

    def hold(self) -> holds.Hold | None:
        return holds.HoldFile(self.routes.path, self.route).read()

    def until_held(self) -> holds.Hold:
        waiting.until(self.hold)
        hold = self.hold()
        assert hold is not None
        return hold


@pytest.fixture
def edge(federation: fakes.Federation, monkeypatch: pytest.MonkeyPatch) -> Iterator[GatedEdge]:
    monkeypatch.setattr(upstream, "POLL_SECONDS", 0.05)
    monkeypatch.setattr(app, "POLL_SECONDS", 0.05)
    zurich = GatedEdge(federation)
    yield zurich
    zurich.close()
