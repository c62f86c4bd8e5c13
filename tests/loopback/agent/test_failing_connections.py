"""A connection that keeps failing is repeated slowly, and says why it fails."""

from __future__ import annotations

import asyncio
import contextlib
import datetime as dt
import json
import random
import time
from pathlib import Path

import aiohttp
import pytest

from federation.kube import client, object_watch, watch_backoff
from federation.trust import connection_errors, identity
from tests.fakes import controlplane, exchange, gated_edge, waiting, wrong_servers

federation, edge = exchange.federation, gated_edge.edge

FIRST_SECONDS = 0.02
THREE_DELAYS = (1 + 2 + 4) * FIRST_SECONDS / 2
"""A lower bound, which a busy machine cannot break."""


@pytest.fixture(autouse=True)
def _short_delays(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(watch_backoff, "FIRST_SECONDS", FIRST_SECONDS)
    monkeypatch.setattr(watch_backoff, "SHORT_WATCH_SECONDS", 600)
    monkeypatch.setattr(connection_errors, "REPORT_SECONDS", 0.05)


@pytest.mark.parametrize("code", [None, 410, 500, 504])
async def test_a_failed_watch_is_followed_by_a_delay_and_a_list(tmp_path: Path, code: int | None) -> None:
    requests: list[str] = []

    def answer() -> list[bytes]:
        if "watch=1" not in requests[-1]:
            return [b'{"metadata": {"resourceVersion": "7"}}']
        return [json.dumps({"type": "ERROR", "object": {"code": code}}).encode() + b"\n"] if code else []

    with wrong_servers.serve(answer, requests=requests) as url:
        controlplane.write_kubeconfig(tmp_path / "config", url, "anna", "token")
        async with (
            await client.Client.connect(tmp_path / "config") as api,
            contextlib.aclosing(object_watch.follow(api, "Job", "team")) as changes,
        ):
            began_at = time.monotonic()
            assert [(await anext(changes)).type for _ in range(4)] == ["LISTED"] * 4
            assert time.monotonic() - began_at >= THREE_DELAYS
            assert api.requests == {"list": 4, "watch": 3}


async def test_the_watches_of_kopf_are_delayed_too() -> None:
    with wrong_servers.serve(b"") as url:
        async with aiohttp.ClientSession(
            middlewares=[watch_backoff.create_middleware(random.Random(1))]
        ) as session:
            began_at = asyncio.get_running_loop().time()
            for _ in range(4):
                async with session.get(f"{url}/jobs?watch=true"):
                    pass
            assert asyncio.get_running_loop().time() - began_at >= THREE_DELAYS


def test_a_gate_with_a_late_clock_names_it_until_it_connects(edge: gated_edge.GatedEdge) -> None:
    hub = edge.federation
    aggregator = identity.AggregatorIdentity("hanse.local", exchange.NAMESPACE, exchange.NAME)
    ahead = dt.datetime.now(dt.UTC) + dt.timedelta(hours=2)
    hub.authority.issue(aggregator, issued_at=ahead).directory(hub.credentials.path)
    edge.open()
    edge.client()
    hold = edge.until_held()
    assert (hold.reason, hold.stops_client) == ("AggregatorUnreachable", False)
    assert "CERTIFICATE_VERIFY_FAILED" in hold.message and "clock" in hold.message
    # gRPC's own text has the address of the next hop, which may be the owner's proxy.
    assert f"aggregator at {edge.route.aggregator_address}: " in hold.message
    assert hold.message.count("127.0.0.1") == 1

    hub.authority.issue(aggregator).directory(hub.credentials.path)
    edge.train()
    waiting.until(lambda: edge.hold() is None)
