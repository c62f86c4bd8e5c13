"""One round of several trainings over a shaped link, for `bandwidth_limit`.

    python -m tests.bench.limited_edge HUB_NAMESPACE BITS_PER_SECOND TRAININGS MODEL_BYTES

It runs in the edge's namespace. The gates reach their aggregators through a forwarder that listens in the
hub's namespace, as they would through the hub's router. It prints a line when the downloads begin, when the
uploads begin, and when all have ended.
"""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import pathlib
import socket
import sys
import tempfile
import threading

from flwr.app import Message

from coordinator.aggregator.exchange import chunk_sizes
from edge_agent.gate import local_certificates
from federation.telemetry import logs
from federation.wire.bandwidth import rates, throttling
from tests.fakes import exchange, fine_tuning, gated_edge, shaped_link, throttles


async def forward(listener: socket.socket, port: int) -> asyncio.Server:
    async def copy(source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
        with contextlib.closing(target), contextlib.suppress(OSError):
            while block := await source.read(64 * 1024):
                target.write(block)
                await target.drain()

    async def connect(from_edge: asyncio.StreamReader, to_edge: asyncio.StreamWriter) -> None:
        with contextlib.suppress(asyncio.CancelledError):
            from_hub, to_hub = await asyncio.open_connection("127.0.0.1", port)
            await asyncio.gather(copy(from_edge, to_hub), copy(from_hub, to_edge))

    return await asyncio.start_server(connect, sock=listener)


def start_training(
    opened: contextlib.ExitStack, hub: str, throttle: throttling.Throttle, downloaded: threading.Barrier
) -> exchange.Federation:
    def train(message: Message, _: object) -> Message:
        downloaded.wait()
        return Message(
            fine_tuning.content(fine_tuning.tuned(fine_tuning.values_of(message))), reply_to=message
        )

    directory = pathlib.Path(opened.enter_context(tempfile.TemporaryDirectory(prefix="hanse-bench-")))
    federation = opened.enter_context(
        exchange.Federation(directory, clusters=1, chunk_bytes=chunk_sizes.divide(1))
    )
    listener = shaped_link.open_socket(hub, socket.SOCK_STREAM, socket.IPPROTO_TCP)
    with contextlib.suppress(OSError):  # most servers use CUBIC, which sends in bursts, unlike BBR
        listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, b"cubic")
    listener.bind((shaped_link.HUB_IP, 0))
    federation.call(forward(listener, federation.port))
    edge = gated_edge.GatedEdge(federation)
    edge.publish(aggregator_address=f"{shaped_link.HUB_IP}:{listener.getsockname()[1]}")
    edge.open(throttle=throttle)
    opened.callback(edge.close)
    client = exchange.Client(
        edge.address, edge.pass_, "zurich", train, server_name=local_certificates.SERVER_NAME
    )
    opened.callback(client.start().join)
    federation.started()
    return federation


def main() -> None:
    hub, (rate, trainings, model_bytes) = sys.argv[1], map(int, sys.argv[2:])
    logs.configure("bench", level="ERROR")
    downloaded = threading.Barrier(trainings, lambda: print("upload", flush=True))
    with contextlib.ExitStack() as opened:
        opened.enter_context(exchange.server_process())
        throttle = opened.enter_context(throttles.running(rates.Limit(rate, rate)))
        federations = [start_training(opened, hub, throttle, downloaded) for _ in range(trainings)]
        model = fine_tuning.weights(model_bytes)
        print("download", flush=True)
        with concurrent.futures.ThreadPoolExecutor(trainings) as threads:
            updates = list(
                threads.map(lambda each: fine_tuning.one_round(each, model)["zurich"], federations)
            )
        print("end", flush=True)
        if any(update.tobytes() != fine_tuning.tuned(model).tobytes() for update in updates):
            raise AssertionError("an update has changed on its way")


if __name__ == "__main__":
    main()
