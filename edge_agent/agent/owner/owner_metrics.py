"""The metrics of an edge, for its owner's Prometheus. No label has a text from the hub."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable

from federation.telemetry import logs, metrics
from federation.telemetry.metrics import Kind, Metric

_log = logs.get_logger(__name__)

WAITING = Metric(
    "hanse_edge_approvals_waiting", Kind.GAUGE, "Requests that wait for the owner's approval.", ("policy",)
)
STOPPED = Metric(
    "hanse_edge_replies_stopped_total", Kind.COUNTER, "Replies that the gate kept back.", ("dataset",)
)
SENT_BYTES = Metric(
    "hanse_edge_sent_bytes_total", Kind.COUNTER, "Bytes of the messages that left the edge.", ("dataset",)
)
BUDGET = Metric("hanse_edge_budget_epsilon", Kind.GAUGE, "The budget of a private dataset.", ("dataset",))
BUDGET_LEFT = Metric(
    "hanse_edge_budget_left_epsilon", Kind.GAUGE, "The epsilon that is not spent yet.", ("dataset",)
)
LOG_FILL = Metric(
    "hanse_edge_audit_log_fill_ratio",
    Kind.GAUGE,
    "The audit log's size, as a share of the size at which its volume is full.",
)
FREE_BYTES = Metric("hanse_edge_gate_free_bytes", Kind.GAUGE, "Free space on the volume of the audit log.")

ALL = (WAITING, STOPPED, SENT_BYTES, BUDGET, BUDGET_LEFT, LOG_FILL, FREE_BYTES)


async def serve(port: int, samples: Callable[[], Iterable[metrics.Sample]], host: str | None = None) -> None:
    """Answer `GET /metrics` until cancelled. Trainings do not depend on it. host: None for all addresses."""
    from aiohttp import web  # most agents serve no metrics, and are spared its memory

    async def answer(_: web.Request) -> web.Response:
        return web.Response(body=metrics.text(samples()), headers={"Content-Type": metrics.CONTENT_TYPE})

    application = web.Application()
    application.router.add_get("/metrics", answer)
    runner = web.AppRunner(application, access_log=None, shutdown_timeout=1)
    await runner.setup()
    try:
        try:
            await web.TCPSite(runner, host, port).start()
        except OSError as error:
            _log.error("metrics are not served", port=port, error=str(error))
        await asyncio.Event().wait()
    finally:
        await runner.cleanup()
