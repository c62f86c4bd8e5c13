"""The `hanse` command with a hub in its kubeconfig."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml
from typer import testing

from federation.kube import client
from tests.fakes import api_server, terminal


class ContextTerminal(terminal.Terminal):
    """A terminal whose environment names the kubeconfig, with the namespace `cardiology` in its context."""

    def __init__(self, server: api_server.ApiServer) -> None:
        super().__init__(server.kubeconfig)
        self.server = server

    def hanse(self, *typed: str) -> testing.Result:
        return terminal.hanse(*typed)

    def get(self, kind: str, name: str, namespace: str = "cardiology") -> client.Object | None:
        return super().get(kind, name, namespace)


@pytest.fixture
def hub(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[ContextTerminal]:
    """A hub whose kubeconfig the environment names, with the namespace `cardiology` in its context."""
    started, ending = threading.Event(), threading.Event()
    server: list[api_server.ApiServer] = []

    async def serve() -> None:
        server.append(api_server.ApiServer(tmp_path))
        async with server[0]:
            started.set()
            await asyncio.to_thread(ending.wait)

    thread = threading.Thread(target=asyncio.run, args=(serve(),))
    thread.start()
    started.wait()
    file = server[0].kubeconfig
    content = yaml.safe_load(file.read_text())
    content["contexts"][0]["context"]["namespace"] = "cardiology"
    file.write_text(yaml.safe_dump(content))
    monkeypatch.setenv("KUBECONFIG", str(file))
    monkeypatch.chdir(tmp_path)  # where no simulations are
    yield ContextTerminal(server[0])
    ending.set()
    thread.join()
