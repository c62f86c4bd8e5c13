"""Starts the coordinator: reads its configuration, handles signals, and runs a hub of processes or on
Kubernetes.
"""

from __future__ import annotations

import asyncio
import contextlib
import functools
import gc
import pathlib
import signal
import sys
from collections.abc import AsyncIterator

from coordinator.operator import config, listeners, local_hub
from federation.trust import tls  # before grpc

from coordinator.operator import server, suspension  # isort: skip
from coordinator.operator import event_stream  # isort: skip
from coordinator import open_files
from federation.system import hardening, parent_death, tasks
from federation.telemetry import logs

_log = logs.get_logger(__name__)


async def serve(settings: config.CoordinatorConfig) -> None:
    """Run a coordinator until SIGTERM, SIGINT, or the end of its parent process.

    Raises: StartError, ManifestError; on Kubernetes also LeaseLost and KubernetesError.
    """
    loop = asyncio.get_running_loop()
    shutdown = asyncio.Event()

    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, shutdown.set)
    if settings.kubernetes is not None:
        # importing kopf and the Kubernetes client takes half a second
        from coordinator.operator import cluster_hub

        gc.freeze()  # or each full collection during a long list would visit all that the imports have made
        await cluster_hub.serve(settings, shutdown)
        return
    parent_death.hold(functools.partial(loop.call_soon_threadsafe, shutdown.set), clean_end_seconds=15.0)
    await _serve_processes(settings, shutdown)


async def _serve_processes(settings: config.CoordinatorConfig, shutdown: asyncio.Event) -> None:
    publisher = event_stream.Publisher(sys.stdout) if settings.publish_changes else None
    hub = local_hub.coordinator(settings, publish=publisher)
    signals = suspension.Signals()
    try:
        await hub.start()
    except BaseException:
        await hub.stop()
        raise
    writing = asyncio.create_task(publisher.run()) if publisher is not None else None
    try:
        async with _metrics(settings.metrics_listen, hub):
            await tasks.together(hub.run(), shutdown.wait(), signals.until_suspended(hub))
    finally:
        await hub.stop()
        if writing is not None and publisher is not None:
            writing.cancel()
            await asyncio.gather(writing, return_exceptions=True)
            publisher.flush()


@contextlib.asynccontextmanager
async def _metrics(listen: str, hub: server.Coordinator) -> AsyncIterator[None]:
    """Serve the hub's metrics at this address; nothing without one. Raises: StartError."""
    if not listen:
        yield
        return
    from coordinator.operator import health  # importing aiohttp takes a fifth of a second

    served = health.Health(listen, why_not_ready=lambda: "", read=hub.metric_samples)
    try:
        await served.start()
    except OSError as error:
        raise listeners.StartError(f"cannot serve metrics at {listen}: {error.strerror or error}") from error
    try:
        yield
    finally:
        await served.stop()


def main(config_path: pathlib.Path) -> int:
    """Read the configuration and run. Return the process's exit status."""
    from coordinator.operator.kube import leases
    from federation.api import errors
    from federation.api.text import settings_files
    from federation.kube import errors as kube_errors

    tls.require()
    hardening.restrict_process()
    open_files.raise_limit()
    try:
        settings = settings_files.read(config_path, config.CoordinatorConfig)
    except (OSError, ValueError) as error:
        sys.stderr.write(f"coordinator: the configuration {config_path} cannot be used: {error}\n")
        return 2
    logs.configure("coordinator", settings.log_level)
    try:
        asyncio.run(serve(settings))
    except (listeners.StartError, errors.ManifestError) as error:
        _log.error("coordinator not started", error=str(error))
        return 2
    except (leases.LeaseLost, kube_errors.KubernetesError) as error:
        _log.error("coordinator ends", error=str(error))
        return 1
    return 0
