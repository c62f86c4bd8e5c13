"""Runs the agent without Kubernetes, as the setting `resource_directory` and simulations ask for.

Clients are local processes that end with it, and the owner's resources are files.
"""

from __future__ import annotations

import asyncio

from edge_agent.agent import bandwidth, membership
from edge_agent.agent import config as configs
from edge_agent.agent.clients import client_workloads
from edge_agent.agent.gate_control import gate_process
from edge_agent.agent.owner import owner_files, owner_report
from edge_agent.agent.platforms import process_backend
from edge_agent.gate import config as gate_config
from federation.audit import files as audit_files
from federation.runtime import processes
from federation.system import tasks
from federation.telemetry import logs
from federation.wire.bandwidth import throttling

_log = logs.get_logger(__name__)


async def run(config: configs.AgentConfig, stop: asyncio.Event) -> None:
    """Run until `stop`, then stop the gate and the clients."""
    if not config.is_simulated:
        _log.warning(
            "apps run with this agent's own rights",
            detail="they can read its keys and all data, and use the network; `hanse join --machine` runs "
            "them in a sandbox",
        )
    with gate_process.reserved_address() as gate_address, bandwidth.share(config) as throttle:
        await _run(config, gate_address, throttle, stop)


def prepare_gate(
    config: configs.AgentConfig,
    backend: process_backend.ProcessBackend,
    address: str,
    throttle: throttling.Throttle,
) -> gate_config.GateConfig:
    """Write the gate's certificate, and return its settings. Raises: OSError."""
    backend.gate.certify_gate()
    backend.gate.publish(())  # the clients of an earlier agent have ended with it
    return gate_config.GateConfig(
        cluster=config.cluster,
        listen_address=address,
        routes_directory=backend.paths.routes,
        state_directory=backend.paths.gate_state,
        throttle=throttle,
        log_level=config.log_level,
    )


async def _run(
    config: configs.AgentConfig, gate_address: str, throttle: throttling.Throttle, stop: asyncio.Event
) -> None:
    assert config.resource_directory is not None
    paths = client_workloads.AgentPaths(config.state_directory.absolute())
    await asyncio.to_thread(processes.make_private_directory, paths.state_directory)
    runtime = processes.Processes(paths.logs, log_file=config.client_log)
    directory = owner_files.Directory(config.resource_directory)
    places = owner_report.Report(
        resource_directory=config.resource_directory.absolute(),
        apps_directory=paths.state_directory / "reviews",
        audit_directory=paths.gate_state / audit_files.DIRECTORY,
    )
    backend = process_backend.ProcessBackend(
        client_files=config.client_files,
        reply_forms=config.reply_forms,
        cluster=config.cluster,
        paths=paths,
        runtime=runtime,
        directory=directory,
        log_path=runtime.log_path,
        log_level=config.log_level,
        gate_address=gate_address,
        keeps_earlier_clients=config.keeps_earlier_clients,
        is_simulated=config.is_simulated,
        report=owner_report.Writer(config.owner_report, places) if config.owner_report else None,
    )
    gate = await asyncio.to_thread(prepare_gate, config, backend, gate_address, throttle)
    gate_log = config.gate_log or paths.logs / "gate.log"
    # Reading the manifests takes as long as joining, so both run at the same time.
    reading = asyncio.create_task(backend.declared())
    try:
        # The session ends first, so that the hub does not receive the end of these clients as failures.
        await tasks.together(
            membership.take_part(config, backend, throttle=throttle),
            gate_process.run(gate, gate_log),
            stop.wait(),
        )
    finally:
        await asyncio.wait({reading})
        await runtime.close(config.stop_grace_seconds)
        await asyncio.to_thread(processes.remove_tree, paths.data)  # copies of data are removed
