"""A real gate with a `release`, between a hub and a client whose frames a test writes. All use gRPC."""

from __future__ import annotations

import asyncio
import collections
import contextlib
import pathlib
import zlib
from collections.abc import AsyncIterator
from typing import Any

import numpy as np
from flwr.app import Array, ArrayRecord, ConfigRecord, MetricRecord, RecordDict

from edge_agent.gate import app, config, local_certificates, routes, server, sessions
from federation.api.owner_rules.release import Release
from federation.flower import messages
from federation.trust import calls, credentials, directory
from federation.wire import hanse_pb2 as pb
from federation.wire.bandwidth import throttling
from federation.wire.encoding import codec, frames
from federation.wire.streams import exchange_call, outbox, transfers

NAME = "client-a"
EXAMPLES = 40


def records(arrays: dict[str, Any], **metrics: Any) -> RecordDict:
    model = ArrayRecord({name: Array(np.asarray(values)) for name, values in arrays.items()})
    return RecordDict({"arrays": model, "metrics": MetricRecord(metrics)})


def message(
    message_id: str, arrays: dict[str, Any], kind: str = "train", round_: int = 1
) -> codec.OutgoingMessage:
    content = RecordDict(
        {"arrays": records(arrays)["arrays"], "config": ConfigRecord({"server-round": round_})}
    )
    outgoing = messages.content_to_wire(content)
    outgoing.header.MergeFrom(pb.MessageHeader(message_id=message_id, message_type=kind, ttl_seconds=60))
    return outgoing


def message_of_own_round(
    message_id: str, arrays: dict[str, Any], kind: str = "train"
) -> codec.OutgoingMessage:
    """With equal contents, a private dataset would take two messages for attempts at one round."""
    return message(message_id, arrays, kind, zlib.crc32(message_id.encode()))


def reply(message_id: str, content: RecordDict) -> codec.OutgoingMessage:
    outgoing = messages.content_to_wire(content)
    outgoing.header.message_id, outgoing.header.reply_to_message_id = outbox.reply_id(message_id), message_id
    return outgoing


def content_of(received: codec.OutgoingMessage) -> RecordDict:
    def array_of(entry: pb.ArrayEntry) -> Array:
        data = bytes(codec.slice_of(received.arrays[entry.digest], 0, entry.length_bytes))
        return Array(entry.dtype, tuple(entry.shape), entry.serialization, data)

    return messages.content_of(received.header, array_of)


class Peer:
    """One end of Exchange.Session. Its transfers survive its calls. `heard` has every byte that it read."""

    def __init__(self, frame_type: Any, parse: Any) -> None:
        self._frame_type, self._parse = frame_type, parse
        self._arrays: dict[bytes, bytearray] = {}
        self._frames: collections.deque[Any] = collections.deque()
        self.incoming = transfers.Incoming(cached=self._arrays, sink_factory=self._sink)
        self.heard = bytearray()

    def _sink(self, entry: pb.ArrayEntry) -> codec.Sink:
        self._arrays[entry.digest] = bytearray()
        return self._arrays[entry.digest].extend

    def use(self, call: Any) -> None:
        self.call = call
        self._frames.clear()
        self.incoming.link_lost()

    async def say(self, **body: Any) -> None:
        await self.call.write(frames.serialise(self._frame_type(**body)))

    async def send(
        self,
        outgoing: codec.OutgoingMessage,
        position: Any = None,
        cached: Any = (),
        chunks: int | None = None,
    ) -> None:
        transfer = transfers.Outgoing(outgoing, cached)
        await self.say(begin=transfer.begin(position))
        for chunk in list(transfer.chunks())[:chunks]:
            await self.call.write(frames.serialise(chunk))

    async def frame(self) -> Any:
        if not self._frames:
            data = await self.call.read()
            self.heard += data
            self._frames.extend(self._parse(data))
        return self._frames.popleft()

    async def until(self, kind: str) -> Any:
        """Return the body of the next frame of a kind, and skip all before it."""
        while True:
            frame = await self.frame()
            if not isinstance(frame, frames.Chunk) and frame.HasField(kind):
                return getattr(frame, kind)

    async def receive(self) -> codec.OutgoingMessage:
        while (received := self.take(await self.frame())) is None:
            pass
        return received

    def take(self, frame: Any) -> codec.OutgoingMessage | None:
        """Return the message that a frame completes."""
        if not isinstance(frame, frames.Chunk):
            if frame.HasField("begin"):
                self.incoming.begin(frame.begin)
        elif (events := self.incoming.chunk(frame)) and isinstance(events[-1], codec.MessageReceived):
            return codec.OutgoingMessage(events[-1].header, dict(self._arrays))
        return None


class FilteredEdge:
    def __init__(self, path: pathlib.Path, stack: contextlib.AsyncExitStack) -> None:
        self.path, self._stack = path, stack
        self.state = path / "state"
        self.throttle = throttling.UNLIMITED
        self.spool = routes.locate_state(self.state, NAME) / "spool"
        self.hub = Peer(pb.AggregatorFrame, frames.client_frames)
        self.client = Peer(pb.ClientFrame, frames.aggregator_frames)
        self.hub_calls: asyncio.Queue[sessions.ClientCall] = asyncio.Queue()

    async def listen(self) -> None:
        holder = local_certificates.Pass(NAME, 0, local_certificates.compute_purpose("rows", ""))
        for listener, caller in (("hub", "certificate"), (f"routes/{routes.SERVER}", "pass")):
            authority = local_certificates.Authority(self.path / f"{caller}-authority")
            directory.write(self.path / listener, authority.issue_for_gate())
            directory.write(self.path / caller, authority.issue(holder))

        async def serve(_: local_certificates.Pass, call: sessions.ClientCall) -> None:
            await call.admit()
            self.hub_calls.put_nowait(call)
            await asyncio.Event().wait()

        certificate = credentials.CredentialDirectory(self.path / "hub")
        hub, self._hub_port = await server.listen("127.0.0.1:0", certificate, serve)
        self._stack.push_async_callback(hub.stop, None)

    def publish(self, **release: Any) -> None:
        route = routes.Route(
            name=NAME,
            namespace="demo",
            training="a",
            uid="u1",
            rounds=3,
            dataset="rows",
            rule="strict",
            aggregator_address=f"127.0.0.1:{self._hub_port}",
            aggregator_server_name=local_certificates.SERVER_NAME,
            credential_directory=self.path / "certificate",
            release=Release(**{"arrays": ("weights", "bias"), "reply_interval_seconds": 0} | release),
            examples=EXAMPLES,
        )
        routes.RouteDirectory(self.path / "routes").publish(route)

    def reassign(self, dataset: str, data_revision: int = 0) -> None:
        """Give the route another dataset, and the client a pass for it."""
        published = routes.RouteDirectory(self.path / "routes")
        published.publish(
            published.read()[NAME].model_copy(
                update={"dataset": dataset, "data_revision": data_revision or None}
            )
        )
        holder = local_certificates.Pass(
            NAME, 0, local_certificates.compute_purpose(dataset, "", data_revision)
        )
        directory.write(
            self.path / "pass", local_certificates.Authority(self.path / "pass-authority").issue(holder)
        )

    async def start(self) -> tuple[pb.ClientHello, pb.ClientWelcome]:
        """Start a gate and connect both peers. Return how it greets them."""
        settings = config.GateConfig(
            cluster="north",
            listen_address="127.0.0.1:0",
            routes_directory=self.path / "routes",
            state_directory=self.state,
            throttle=self.throttle,
        )
        self._gate = app.Gate(settings)
        self._running = asyncio.create_task(self._gate.run())
        self._stack.push_async_callback(self.stop)
        await self._gate.listening.wait()
        welcome = await self.connect()
        self.hub.use(await self.hub_calls.get())
        hello = await self.hub.until("hello")
        await self.hub.say(welcome=pb.ClientWelcome(protocol=1, receiving=self.hub.incoming.position))
        return hello, welcome

    async def stop(self) -> None:
        self._running.cancel()
        await asyncio.wait({self._running})

    async def restart(self) -> tuple[pb.ClientHello, pb.ClientWelcome]:
        await self.stop()
        return await self.start()

    async def dial(self) -> None:
        holder = credentials.CredentialDirectory(self.path / "pass")
        channel = holder.channel(f"127.0.0.1:{self._gate.port}", local_certificates.SERVER_NAME, ())
        await self._stack.enter_async_context(channel)
        self.client.use(channel.stream_stream(exchange_call.METHOD)())
        await calls.admitted(self.client.call)

    async def connect(self, **hello: Any) -> pb.ClientWelcome:
        await self.dial()
        hello = {"receiving": self.client.incoming.position} | hello
        await self.client.say(hello=pb.ClientHello(protocol=pb.ProtocolRange(oldest=1, newest=1), **hello))
        return await self.client.until("welcome")

    async def exchange(self, sent: codec.OutgoingMessage, content: RecordDict) -> codec.OutgoingMessage:
        """Let the client answer a message. Return what reaches the hub, which confirms it."""
        await self.hub.send(sent)
        await self.client.send(reply((await self.client.receive()).header.message_id, content))
        released = await self.hub.receive()
        await self.hub.say(received=pb.TransferReceived(transfer_id=released.header.message_id))
        return released


@contextlib.asynccontextmanager
async def running(path: pathlib.Path, **release: Any) -> AsyncIterator[FilteredEdge]:
    async with contextlib.AsyncExitStack() as stack, asyncio.timeout(120):
        edge = FilteredEdge(path, stack)
        await edge.listen()
        edge.publish(**release)
        await edge.start()
        yield edge
