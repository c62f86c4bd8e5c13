"""Runs the agents and gates of a pool's edges on one event loop. An edge that fails ends no other."""

from __future__ import annotations

import asyncio
import concurrent.futures
import contextlib
import functools
import signal
from collections.abc import AsyncIterator, Callable, Sequence
from typing import Any

from edge_agent.agent import credentials, membership
from edge_agent.agent.clients import client_workloads
from edge_agent.agent.gate_control import gate_process
from edge_agent.agent.platforms import on_processes
from edge_agent.gate import app as gate_app
from federation.runtime import processes
from federation.system import parent_death, tasks
from federation.telemetry import logs
from federation.trust import pinning
from federation.wire.bandwidth import throttling
from hanse.simulation.pool import backends, config, edge_logs, runtime

_log = logs.get_logger(__name__)

JOINING_AT_ONCE = 16
"""More would only wait at the hub, until their handshakes time out."""

POLLS_PER_SECOND = 10
"""Of all agents together. A poll only finds what time has changed, such as the owner's hours, and what
a gate reports. An edge with neither does not poll.
"""


class _WithoutThreads(concurrent.futures.ThreadPoolExecutor):
    """Makes each call at once. Agents only use small files, which takes less time than waking a thread."""

    def submit(
        self, call: Callable[..., Any], /, *args: Any, **kwargs: Any
    ) -> concurrent.futures.Future[Any]:
        outcome = concurrent.futures.Future[Any]()
        try:
            outcome.set_result(call(*args, **kwargs))
        except Exception as error:
            outcome.set_exception(error)
        return outcome


class _SharedChannel:
    """One channel for the joins of all edges. It shows no certificate, so it does not tell them apart."""

    def __init__(self) -> None:
        self._hubs: dict[tuple[str, tuple[str, ...], str | None], pinning.PinnedHub] = {}
        self._dialing = asyncio.Lock()

    @contextlib.asynccontextmanager
    async def dial(
        self, address: str, pins: Sequence[str], trust_domain: str | None
    ) -> AsyncIterator[pinning.PinnedHub]:
        key = address, tuple(pins), trust_domain
        async with self._dialing:
            if key not in self._hubs:
                self._hubs[key] = await pinning.dial(address, *pins, trust_domain=trust_domain)
        yield self._hubs[key]

    async def close(self) -> None:
        for hub in self._hubs.values():
            await hub.channel.close()


async def run(settings: config.PoolConfig) -> None:
    """Run until a signal arrives or the parent process ends."""
    stop, loop = asyncio.Event(), asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stop.set)
    parent_death.hold(functools.partial(loop.call_soon_threadsafe, stop.set))
    if not any(edge.has_gate for edge in settings.edges):
        loop.set_default_executor(_WithoutThreads())
    shared = runtime.SharedProcess(settings)
    enrollment = _SharedChannel()
    waiting, edge_tasks = iter(settings.edges), list[asyncio.Task[None]]()

    async def start_edges() -> None:
        for edge in waiting:
            settled = asyncio.Event()
            with edge_logs.written_to(edge.log, cluster=edge.agent.cluster):
                edge_tasks.append(
                    asyncio.create_task(_run_edge(edge, settings, shared, enrollment.dial, settled))
                )
            await settled.wait()
        await stop.wait()

    await tasks.together(stop.wait(), *(start_edges() for _ in range(JOINING_AT_ONCE)))
    # The sessions end first, so that the hub does not receive the end of the clients as failures.
    for task in edge_tasks:
        task.cancel()
    await asyncio.gather(*edge_tasks, return_exceptions=True)
    await enrollment.close()
    await shared.close(max(edge.agent.stop_grace_seconds for edge in settings.edges))


async def _run_edge(
    edge: config.PooledEdge,
    settings: config.PoolConfig,
    shared: runtime.SharedProcess,
    dial: credentials.Dial,
    settled: asyncio.Event,
) -> None:
    """Run one edge's agent and gate until they end.

    settled: set once the edge has a session or has failed.
    """
    agent = edge.agent
    assert agent.resource_directory is not None
    paths = client_workloads.AgentPaths(
        agent.state_directory.absolute(), shared_bundles=settings.directory.absolute() / "bundles"
    )
    clients = runtime.PooledRuntime(shared, paths.logs, agent.client_log)
    try:
        with gate_process.reserved_address() if edge.has_gate else contextlib.nullcontext("") as address:
            processes.make_private_directory(paths.state_directory)
            backend = (backends.PooledBackend if edge.has_gate else backends.DirectBackend)(
                cluster=agent.cluster,
                paths=paths,
                runtime=clients,
                directory=backends.FixedDirectory(agent.resource_directory),
                log_path=clients.log_path,
                log_level=agent.log_level,
                gate_address=address,
                keeps_earlier_clients=agent.keeps_earlier_clients,
                is_simulated=agent.is_simulated,
                client_files=agent.client_files,
                reply_forms=agent.reply_forms,
            )
            backend.poll_seconds = max(backend.poll_seconds, len(settings.edges) / POLLS_PER_SECOND)
            gates = []
            if edge.has_gate:
                gate = gate_app.Gate(on_processes.prepare_gate(agent, backend, address, throttling.UNLIMITED))
                with edge_logs.written_to(agent.gate_log or edge.log, process="gate"):
                    gates.append(asyncio.create_task(gate.run()))
            await tasks.together(
                membership.take_part(
                    agent,
                    backend,
                    on_connection=lambda _: settled.set(),
                    dial=dial,
                    throttle=throttling.UNLIMITED,
                ),
                *gates,
            )
    except Exception:
        _log.exception("agent failed")
        for workload in await clients.list():
            await clients.stop(workload.name, agent.stop_grace_seconds)
    finally:
        settled.set()
        await clients.close(agent.stop_grace_seconds)
        processes.remove_tree(paths.data)  # copies of data are removed
