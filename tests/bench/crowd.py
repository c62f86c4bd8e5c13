"""The clients of `many`: one process, with a certificate, a channel and a session for each of them.

They return the model that they receive. They share one event loop: with a loop for each client, as in
`edge_agent.client`, gRPC would wake a thousand loops for each event.

    python -m tests.bench.crowd ADDRESS SERVER_NAME DIRECTORY     a directory of credentials for each client
"""

from __future__ import annotations

import asyncio
import resource
import sys
from pathlib import Path

from federation.trust import calls, credentials
from federation.wire import hanse_pb2 as pb
from federation.wire import protocol
from federation.wire.encoding import codec, frames
from federation.wire.streams import exchange_call, outbox, transfers

import grpc.aio  # isort: skip  # after federation.trust


BEGIN_TOGETHER = 50
"""How many clients connect at the same time."""


def allow_files() -> None:
    """Let this process open as many files as it may. Each connection is one."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))


class _Client:
    """What one client has received, and what it sends."""

    def __init__(self) -> None:
        self._arrays: dict[bytes, bytearray] = {}
        self._incoming = transfers.Incoming(
            cached=lambda digest: digest in self._arrays, sink_factory=self._sink
        )
        self._outbox = outbox.Outbox(receiver_holds=False)
        self._frame_queue = outbox.FrameQueue(self._outbox, lambda begin: pb.ClientFrame(begin=begin))

    def _sink(self, entry: pb.ArrayEntry) -> codec.Sink:
        self._arrays[entry.digest] = into = bytearray()
        return into.extend

    async def take_part(self, call: grpc.aio.StreamStreamCall) -> None:
        """Answer messages until the aggregator says goodbye."""
        hello = pb.ClientHello(
            protocol=pb.ProtocolRange(oldest=protocol.OLDEST, newest=protocol.NEWEST), warm=True
        )
        await call.write([pb.ClientFrame(hello=hello)])
        (welcome,) = await call.read()
        self._outbox.link_up(None, chunk_bytes=welcome.welcome.chunk_bytes)
        while (together := await call.read()) is not grpc.aio.EOF:
            for frame in together:
                if isinstance(frame, frames.Chunk):
                    self._answer(self._incoming.chunk(frame))
                elif frame.WhichOneof("body") == "begin":
                    self._answer(self._incoming.begin(frame.begin))
                elif frame.WhichOneof("body") == "received":
                    self._outbox.received(frame.received)
                elif frame.WhichOneof("body") == "goodbye":
                    return
            while sent := self._frame_queue.next():
                await call.write(sent)

    def _answer(self, happened: list[transfers.Event]) -> None:
        for event in happened:
            if not isinstance(event, codec.MessageReceived):
                continue
            header = event.header
            received = pb.TransferReceived(transfer_id=header.message_id)
            self._frame_queue.defer(pb.ClientFrame(received=received))
            reply = pb.MessageHeader(
                message_id=outbox.reply_id(header.message_id),
                reply_to_message_id=header.message_id,
                message_type=header.message_type,
                has_content=True,
                records=[record for record in header.records if record.WhichOneof("kind") == "arrays"],
            )
            examples = reply.records.add(name="metrics").metrics.entries.add(name="num-examples")
            examples.value.integer = 1
            self._arrays = {key: self._arrays[key] for key in codec.distinct_entries(reply)}
            self._outbox.put(codec.OutgoingMessage(reply, dict(self._arrays)))


async def _run(address: str, server_name: str, directories: list[Path]) -> None:
    connecting = asyncio.Semaphore(BEGIN_TOGETHER)

    async def one(own: Path) -> None:
        channel = credentials.CredentialDirectory(own).channel(
            address, server_name, exchange_call.CHANNEL_OPTIONS
        )
        async with channel:
            async with connecting:
                await channel.channel_ready()
            call = channel.stream_stream(
                exchange_call.METHOD,
                request_serializer=frames.serialise,
                response_deserializer=frames.aggregator_frames,
            )()
            await calls.admitted(call)
            await _Client().take_part(call)

    await asyncio.gather(*(one(own) for own in directories))


if __name__ == "__main__":
    allow_files()
    asyncio.run(_run(sys.argv[1], sys.argv[2], sorted(Path(sys.argv[3]).iterdir())))
