"""Servers of a model are exchanged while clients with kept connections send requests."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import sys
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import aiohttp
import pytest
from aiohttp import abc

from tests.fakes import ports, stored_models
from tests.process import running

pytestmark = [pytest.mark.process, pytest.mark.asyncio, pytest.mark.slow]

CLIENTS = 8
PATIENT = {
    "inputs": [
        {"name": name, "shape": [1], "datatype": "FP64", "data": [value]}
        for name, value in {"age": 63, "sex": 1, "cp": 4}.items()
    ]
}


LOCAL = {"Host": "localhost"}
"""These servers listen on loopback, where they answer no other name."""


class Endpoints(abc.AbstractResolver):
    """A Service of Kubernetes: each connection goes to one of the current endpoints, and stays there."""

    def __init__(self) -> None:
        self.ports: list[int] = []
        self._next = 0

    async def resolve(self, host: str, port: int = 0, family: int = 0) -> list[abc.ResolveResult]:
        self._next += 1
        chosen = self.ports[self._next % len(self.ports)]
        return [
            {
                "hostname": host, "host": "127.0.0.1", "port": chosen, "family": socket.AF_INET, "proto": 0,
                "flags": socket.AI_NUMERICHOST,
            }
        ]  # fmt: skip

    async def close(self) -> None:
        """There is nothing to close."""


@contextlib.asynccontextmanager
async def server(model: Path, port: int, words: Path) -> AsyncIterator[asyncio.subprocess.Process]:
    """Run the program of a ModelService's pods, and wait until it is ready."""
    command = [sys.executable, "-P", "-m", "federation.serving", "--model", str(model), "--name", "heart"]
    command += ["--listen", f"127.0.0.1:{port}", "--drain-seconds", "3600", "--last-words", str(words)]
    process = await asyncio.create_subprocess_exec(
        *command, env={"PYTHONPATH": str(running.ROOT)}, stdin=asyncio.subprocess.DEVNULL
    )
    try:
        async with aiohttp.ClientSession() as session:
            while process.returncode is None:
                with contextlib.suppress(aiohttp.ClientConnectionError):
                    async with session.get(f"http://127.0.0.1:{port}/v2/health/ready") as answer:
                        if answer.status == 200:
                            break
                await asyncio.sleep(0.05)
        yield process
    finally:
        if process.returncode is None:
            process.kill()
        await process.wait()


class Load:
    """Clients that send one request after the other, each with a connection that it keeps."""

    def __init__(self, endpoints: Endpoints) -> None:
        self._endpoints = endpoints
        self.versions: list[str] = []
        self._answered = asyncio.Condition()

    async def send(self) -> None:
        """Send requests until cancelled. A failed one ends the test."""
        connector = aiohttp.TCPConnector(resolver=self._endpoints, use_dns_cache=False, limit=1)
        async with aiohttp.ClientSession(connector=connector) as session:
            while True:
                async with session.post(
                    "http://heart/v2/models/heart/infer", json=PATIENT, headers=LOCAL
                ) as answer:
                    assert answer.status == 200, await answer.text()
                    content: dict[str, Any] = await answer.json()
                async with self._answered:
                    self.versions.append(content["model_version"])
                    self._answered.notify_all()

    async def until(self, version: str, number: int) -> None:
        """Wait until the last answers, this many, are of one version."""
        async with self._answered:
            await self._answered.wait_for(lambda: self.versions[-number:] == [version] * number)


@pytest.mark.promise("A better model takes over at the hub and at edges without a failed request")
@pytest.mark.promise("No request fails while a ModelService gets another model")
async def test_no_request_fails_while_the_model_is_exchanged(tmp_path: Path) -> None:
    """As Kubernetes does it: the other pod becomes ready, the older one gets SIGTERM, and only then do
    connections no longer reach it.
    """
    first = stored_models.of_hospitals(tmp_path / "20")
    second = stored_models.of_hospitals(tmp_path / "21", version=21, bias=1.0)
    older_port, newer_port = ports.reserve(), ports.reserve()
    endpoints = Endpoints()
    load = Load(endpoints)
    async with server(first, older_port, tmp_path / "a") as older:
        endpoints.ports = [older_port]
        async with asyncio.TaskGroup() as group:
            clients = [group.create_task(load.send()) for _ in range(CLIENTS)]
            await load.until("20", 50 * CLIENTS)
            async with server(second, newer_port, tmp_path / "b"):
                endpoints.ports = [older_port, newer_port]
                older.terminate()
                await load.until("20", 1)  # it still answers, also on connections that are made now
                endpoints.ports = [newer_port]
                await load.until("21", 50 * CLIENTS)
                older.terminate()  # the drain is over
                assert await older.wait() == 0
                await load.until("21", 50 * CLIENTS)
                for client in clients:
                    client.cancel()
                await asyncio.wait(clients)


async def test_a_model_that_cannot_be_served_leaves_one_sentence(tmp_path: Path) -> None:
    """A ModelService's status shows it."""
    bare = stored_models.of_hospitals(tmp_path / "20")
    (bare / "app.fab").unlink()
    async with server(bare, ports.reserve(), tmp_path / "words") as process:
        assert await process.wait() == 1
    assert (
        tmp_path / "words"
    ).read_text() == "the app is not stored with the model; name its function, module:function"
