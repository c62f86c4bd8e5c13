"""Gates and package downloads under a bandwidth limit, with real gRPC and TLS.

A schedule that only counts shows which bytes ask for a turn. `make bench` measures the rates.
"""

from __future__ import annotations

import asyncio
import collections
import contextlib
import pathlib
import socketserver
import struct
import threading
from collections.abc import Iterator

import numpy as np
import pytest

from coordinator.operator.sni_router import envoy, files
from edge_agent.packages import fetching
from federation.apps import package_store
from federation.system import operating_system
from federation.trust import connection_errors
from federation.wire.bandwidth import rates, throttling
from tests.fakes import exchange, filtered_edge, gated_edge, http_proxy, routers, throttles, waiting
from tests.loopback.packages import delivered_app as delivery

federation, edge, app = delivery.federation, gated_edge.edge, delivery.app

FAST = rates.Limit(upload=400_000_000, download=800_000_000)
MODEL_BYTES = 1_000_000


@contextlib.contextmanager
def counting() -> Iterator[tuple[throttling.Throttle, collections.Counter[str]]]:
    """Yield a throttle whose turns begin immediately, and the bytes that were booked in each direction."""
    booked = collections.Counter[str]()

    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            with contextlib.suppress(OSError):
                while request := self.rfile.read(5):
                    is_upload, size = struct.unpack("!?I", request)
                    booked["upload" if is_upload else "download"] += size
                    self.wfile.write(b"\x01")

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield throttling.Throttle(FAST, f"127.0.0.1:{server.server_address[1]}"), booked
        server.shutdown()


def train_and_count(edge: gated_edge.GatedEdge, **settings: object) -> None:
    with counting() as (throttle, booked):
        edge.open(throttle=throttle, **settings)
        edge.client()
        edge.train(MODEL_BYTES)
    assert MODEL_BYTES < booked["download"] < 1.1 * MODEL_BYTES
    assert MODEL_BYTES < booked["upload"] < 1.1 * MODEL_BYTES


def test_a_model_takes_turns_and_the_aggregator_learns_the_limit(edge: gated_edge.GatedEdge) -> None:
    train_and_count(edge)
    assert edge.federation.progress.bandwidth_limits == {"zurich": FAST}


def test_a_model_takes_turns_through_a_proxy(
    edge: gated_edge.GatedEdge, monkeypatch: pytest.MonkeyPatch
) -> None:
    proxy, serving = http_proxy.Proxy(edge.federation.address), contextlib.AsyncExitStack()
    edge.federation.call(serving.enter_async_context(proxy.serving()))
    monkeypatch.setenv("HTTPS_PROXY", proxy.url())
    edge.publish(aggregator_address=http_proxy.NAME)
    try:
        train_and_count(edge, hub_address=http_proxy.NAME)
    finally:
        edge.federation.call(serving.aclose())
    assert set(proxy.asked) == {http_proxy.NAME}


def test_a_model_takes_turns_inside_the_outer_connection(
    edge: gated_edge.GatedEdge, tmp_path: pathlib.Path
) -> None:
    with operating_system.reserved_port() as router_port, operating_system.reserved_port() as closed_port:
        files.prepare(tmp_path)
        listen, nowhere = envoy.Address("127.0.0.1", router_port), envoy.Address("127.0.0.1", closed_port)
        router = files.RouterFiles(tmp_path, listen, aggregator_port=None, own_host=True)
        router.open("coordinator.hanse.local", nowhere, nowhere)
        router.set_routes({exchange.SERVER_NAME: edge.federation.address}, is_complete=True)
        with (
            routers.running(tmp_path / envoy.BOOTSTRAP, router_port),
            routers.name_filter(tmp_path, router_port, routers.Refusal.CLOSES) as address,
        ):
            edge.publish(aggregator_address=address)
            train_and_count(edge, hub_address=address)


def test_a_gate_behind_a_relay_reports_the_step_that_fails(
    edge: gated_edge.GatedEdge, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(connection_errors, "REPORT_SECONDS", 0.05)
    with operating_system.reserved_port() as closed_port, throttles.running(FAST) as throttle:
        edge.publish(aggregator_address=f"127.0.0.1:{closed_port}")
        edge.open(throttle=throttle)
        edge.client()
        message = edge.until_held().message
    assert (
        f"the aggregator at 127.0.0.1:{closed_port}: Connection refused; it probably does not run" in message
    )


@pytest.mark.promise("Under an egress policy, a reply takes no bandwidth before its tick")
async def test_a_reply_asks_for_no_turn_while_it_waits_for_its_tick(tmp_path: pathlib.Path) -> None:
    arrays = {"weights": np.ones(MODEL_BYTES // 4, np.float32)}
    with counting() as (throttle, booked):
        async with contextlib.AsyncExitStack() as stack, asyncio.timeout(120):
            edge = filtered_edge.FilteredEdge(tmp_path, stack)
            edge.throttle = throttle
            await edge.listen()
            edge.publish()
            await edge.start()
            await edge.stop()
            edge.publish(reply_interval_seconds=3600)  # the first connection would wait for a tick, too
            hello, _ = await edge.start()
            assert (hello.upload_limit, hello.download_limit) == (FAST.upload, FAST.download)
            await edge.hub.send(filtered_edge.message("m", arrays))
            await edge.client.receive()
            await edge.client.send(filtered_edge.reply("m", filtered_edge.records(arrays)))
            await waiting.until_async(lambda: any(edge.spool.glob("*.reply")))
            assert booked["download"] > MODEL_BYTES and booked["upload"] < MODEL_BYTES / 20


@pytest.mark.slow
def test_packages_take_turns_and_a_throttled_chunk_is_no_stall(
    app: delivery.App, federation: exchange.Federation, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fetching, "SILENCE_SECONDS", 0.0)
    order = delivery.order_of(app, federation, federation.address)
    with counting() as (throttle, booked):
        throttle = throttling.Throttle(rates.Limit(download=500_000), throttle.address)
        key = fetching.build(order.model_copy(update={"throttle": throttle}))
    assert (
        order.store / package_store.ENVIRONMENTS / key / "files" / "table.bin"
    ).read_bytes() == delivery.TABLE
    assert len(delivery.TABLE) < booked["download"] < 1.1 * len(delivery.TABLE) and not booked["upload"]


def test_packages_wait_while_the_agent_hands_out_no_turns(
    app: delivery.App, federation: exchange.Federation, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(fetching, "TRIES", 1)
    order = delivery.order_of(app, federation, federation.address)
    with operating_system.reserved_port() as closed_port:
        throttle = throttling.Throttle(FAST, f"127.0.0.1:{closed_port}")
        with pytest.raises(
            fetching.NotBuilt, match=f"hub at {federation.address} .* hanse-bandwidth"
        ) as raised:
            fetching.build(order.model_copy(update={"throttle": throttle}))
    assert raised.value.may_retry
