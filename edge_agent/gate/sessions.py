"""What the handler of a route works with: the calls of its clients, and its way out."""

from __future__ import annotations

import dataclasses
import datetime as dt
import pathlib
from collections.abc import Callable
from typing import Protocol

import grpc.aio

from edge_agent.audit import writer
from edge_agent.gate import activity as activities
from edge_agent.gate import egress, holds, routes, upstream
from federation.trust import calls
from federation.wire.bandwidth import rates


class Interrupted(Exception):
    """Ends a client's call so that it connects again. The text goes into its log."""


class ClientCall:
    """One call of Exchange.Session by a client with a valid pass. Its messages are bytes (`frames`)."""

    def __init__(self, context: grpc.aio.ServicerContext, copy: int) -> None:
        self._context = context
        self.copy = copy
        """Which copy of the app calls, from 0."""

    async def admit(self) -> None:
        """Let the client begin. It writes nothing before."""
        await self._context.send_initial_metadata(((calls.ADMITTED_KEY, "1"),))

    async def read(self) -> bytes | None:
        """Return the next message; None once the client has ended its side."""
        message = await self._context.read()
        return message if isinstance(message, bytes) else None

    async def write(self, message: bytes) -> None:
        await self._context.write(message)


@dataclasses.dataclass(frozen=True, slots=True)
class Outlet:
    """A route's way out. A handler counts and audits all bytes before it writes them to `upstream`.

    state_directory: the gate's, for what outlives the training.
    """

    cluster: str
    route: routes.Route
    upstream: upstream.Upstream
    egress: egress.Egress
    audit: writer.AuditLog
    holds: holds.HoldFile
    state_directory: pathlib.Path
    now: Callable[[], dt.datetime]
    activity: activities.Tracker = dataclasses.field(
        default_factory=lambda: activities.Tracker(lambda _: None)
    )
    bandwidth: rates.Limit = dataclasses.field(default_factory=rates.Limit)

    @property
    def directory(self) -> pathlib.Path:
        """For the route's durable files. The handler creates it; the agent removes it with the assignment."""
        return routes.locate_state(self.state_directory, self.route.name)


class RouteHandler(Protocol):
    """Serves one route. If the route changes, its calls and `run` are cancelled before a new one begins."""

    async def run(self) -> None:
        """Do the work that needs no client. After an exception, a new handler takes over."""

    async def serve(self, client: ClientCall) -> None:
        """Serve one call. A newer call of the same copy cancels it first.

        Raises: denials.Denied, Interrupted or the aggregator's AioRpcError, which the client receives.
        """
