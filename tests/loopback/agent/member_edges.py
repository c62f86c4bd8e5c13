"""Real agents that are members of a real hub."""

from __future__ import annotations

import asyncio
import contextlib
import datetime as dt
import pathlib
from collections.abc import AsyncIterator

from edge_agent.agent import config, membership
from edge_agent.agent.clients import client_workloads
from edge_agent.agent.owner import owner_files
from edge_agent.agent.platforms import process_backend
from federation.wire.bandwidth import throttling
from tests.fakes import running_hub, waiting
from tests.fakes.runtime import FakeRuntime

FOR_ZURICH, ALSO_FOR_ZURICH = 3, 4
"""The numbers of the hub's tokens for this name."""


class Edge:
    """A disk on which agents of the cluster zurich run. sessions: how many they have opened."""

    def __init__(self, hub: running_hub.LocalHub, directory: pathlib.Path, token: int = FOR_ZURICH) -> None:
        self._hub, self.directory = hub, directory
        (directory / "declared").mkdir(parents=True, exist_ok=True)
        self.give_token(token)
        self.sessions = 0
        self.ahead = dt.timedelta()
        self.error = ""
        self.heard_of_copy = asyncio.Event()

    def give_token(self, token: int) -> None:
        (self.directory / "token").write_text(self._hub.tokens[token].text)

    @contextlib.asynccontextmanager
    async def running(self) -> AsyncIterator[asyncio.Task[None]]:
        paths = client_workloads.AgentPaths(self.directory / "state")
        settings = config.AgentConfig(
            cluster="zurich",
            enrollment_address=self._hub.endpoints.enrollment_address,
            token_file=self.directory / "token",
            ca_pin=self._hub.endpoints.ca_pin,
            state_directory=paths.state_directory,
            resource_directory=self.directory / "declared",
        )
        backend = process_backend.ProcessBackend(
            cluster="zurich",
            paths=paths,
            runtime=FakeRuntime(),
            directory=owner_files.Directory(self.directory / "declared"),
            log_path=lambda name: paths.logs / f"{name}.log",
            log_level="INFO",
            gate_address="127.0.0.1:8444",
        )
        agent = asyncio.create_task(
            membership.take_part(
                settings,
                backend,
                on_connection=self._count,
                on_connection_error=self._show,
                on_copy=self.heard_of_copy.set,
                now=lambda: membership.utc_now() + self.ahead,
                throttle=throttling.UNLIMITED,
            )
        )
        try:
            yield agent
        finally:
            agent.cancel()
            await asyncio.gather(agent, return_exceptions=True)

    async def until_sessions(self, count: int) -> None:
        await waiting.until_async(lambda: self.sessions >= count)

    def _count(self, is_open: bool) -> None:
        self.sessions += is_open

    def _show(self, error: str) -> None:
        self.error = error
