"""Runs the gate of an edge without Kubernetes as a child of its agent, and restarts it when it dies."""

from __future__ import annotations

import asyncio
import contextlib
import os
import pathlib
from collections.abc import Iterator

from edge_agent.gate import config as gate_config
from federation.runtime import processes, variables
from federation.system import backoff, forkserver, interpreter, operating_system
from federation.telemetry import logs
from federation.wire.network import addresses

_log = logs.get_logger(__name__)

FIRST_DELAY_SECONDS, LONGEST_DELAY_SECONDS = 0.1, 10.0
STOP_SECONDS = 5.0
CONFIG_NAME = "gate.json"


@contextlib.contextmanager
def reserved_address() -> Iterator[str]:
    """Yield a free loopback address for the gate, and for its next process."""
    with operating_system.reserved_port() as port:
        yield addresses.join("127.0.0.1", port)


async def run(config: gate_config.GateConfig, log: pathlib.Path) -> None:
    """Keep a gate running until cancelled."""
    loop, failures = asyncio.get_running_loop(), 0
    while True:
        started_at = loop.time()
        try:
            _log.warning("gate ended", exit_code=await _run_once(config, log), path=str(log))
        except OSError as error:
            _log.warning("gate not started", error=str(error))
        failures = failures + 1 if loop.time() - started_at < LONGEST_DELAY_SECONDS else 0
        await asyncio.sleep(backoff.seconds(failures, FIRST_DELAY_SECONDS, LONGEST_DELAY_SECONDS))


async def _run_once(config: gate_config.GateConfig, log: pathlib.Path) -> int:
    path = config.routes_directory / CONFIG_NAME
    processes.write_private_file(path, config.model_dump_json(indent=1).encode())
    log.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    gate = await processes.Child.start(
        interpreter.command("edge_agent.gate", "--config", str(path)),
        log=log,
        directory=config.routes_directory,
        environment={**variables.inherited(os.environ), "PYTHONUNBUFFERED": "1"},
        server=os.environ.get(forkserver.VARIABLE, ""),
    )
    _log.info("gate started", pid=gate.process.pid)
    try:
        return await asyncio.shield(gate.exit_status)
    finally:
        await gate.stop(STOP_SECONDS)
