"""Serves HTTP for kubelet's liveness and readiness probes, and metrics for Prometheus."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable, Iterable

from aiohttp import web

from federation.telemetry import metrics
from federation.wire.network import addresses

REQUEST_SECONDS = 5.0
"""How long a connection may take to send its request before it is closed."""


def listening_host(host: str) -> str:
    """Return `::` for a host that means all addresses, if this machine supports IPv4 and IPv6 on one socket.

    gRPC does the same.
    """
    return "::" if host in addresses.EVERYWHERE and socket.has_dualstack_ipv6() else host


class Health:
    """Answers GET /healthz and /readyz with 200 or 503, and GET /metrics."""

    def __init__(
        self,
        listen: str,
        *,
        why_not_ready: Callable[[], str],
        read: Callable[[], Iterable[metrics.Sample | metrics.Lines]],
    ) -> None:
        """Store the address and the functions that are called for each request.

        why_not_ready: returns an empty string if the hub is ready.
        read: returns all metrics. It is called in the event loop, and its result is consumed in a thread.
        """
        self._listen = listen
        self._why_not_ready = why_not_ready
        self._read = read
        served = web.Application()
        served.router.add_get("/healthz", self._live)
        served.router.add_get("/readyz", self._ready)
        served.router.add_get("/metrics", self._metrics)
        self._runner = web.AppRunner(
            served, access_log=None, keepalive_timeout=REQUEST_SECONDS, shutdown_timeout=REQUEST_SECONDS
        )
        self.port = 0

    async def start(self) -> None:
        """Start to listen. Raises: OSError."""
        await self._runner.setup()
        host, port = addresses.split(self._listen)
        host = listening_host(host)
        if host == "::":
            listening = socket.create_server((host, port), family=socket.AF_INET6, dualstack_ipv6=True)
            await web.SockSite(self._runner, listening).start()
        else:
            await web.TCPSite(self._runner, host, port).start()
        self.port = self._runner.addresses[0][1]

    async def stop(self) -> None:
        await self._runner.cleanup()

    async def _live(self, _: web.Request) -> web.Response:
        return web.Response(text="ok\n")

    async def _ready(self, _: web.Request) -> web.Response:
        if why := self._why_not_ready():
            return web.Response(status=503, text=f"not ready: {why}\n")
        return web.Response(text="ok\n")

    async def _metrics(self, _: web.Request) -> web.Response:
        body = await asyncio.to_thread(metrics.text, self._read())
        return web.Response(body=body, headers={"Content-Type": metrics.CONTENT_TYPE})
