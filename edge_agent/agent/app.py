"""Starts the edge agent: reads its configuration, handles signals, and runs it with local processes, with
sandboxes on one machine, or on Kubernetes.

    python -m edge_agent --config FILE

Exit codes: 0 stopped by a signal; 2 the configuration is invalid; 3 the hub does not admit this agent or has
removed it; 4 the Kubernetes API server or the machine of the edge refuses what the agent needs; 5 the
certificate of a standalone edge has expired, and the next start joins again.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import functools
import os
import pathlib
import signal
from collections.abc import Sequence

from edge_agent.agent import config as configs
from edge_agent.agent import credentials, membership
from edge_agent.agent import hub_link as links
from edge_agent.agent.platforms import on_processes
from federation.api.text import settings_files
from federation.runtime import interface
from federation.system import hardening, parent_death
from federation.telemetry import logs
from federation.trust import identity as identities
from federation.trust import tls
from federation.wire.network import proxies

_log = logs.get_logger(__name__)

EXIT_CONFIGURATION = 2
EXIT_DENIED = 3
EXIT_BACKEND = 4
EXIT_EXPIRED = 5


def main(arguments: Sequence[str] | None = None) -> int:
    """Read the configuration and run; return the exit code."""
    parser = argparse.ArgumentParser(prog="python -m edge_agent", description="The edge agent of Hanse.")
    parser.add_argument("--config", type=pathlib.Path, required=True, help="a JSON file, see AgentConfig")
    path: pathlib.Path = parser.parse_args(arguments).config
    logs.configure("edge-agent")
    try:
        config = settings_files.read(path, configs.AgentConfig)
        identities.ClusterIdentity(config.trust_domain or "unknown", config.cluster)
        if config.proxy:  # every part of the process reads the proxy from the environment
            os.environ["HTTPS_PROXY"] = config.proxy_with_login()
        proxies.choose(config.enrollment_address, os.environ)
    except (OSError, ValueError, identities.InvalidIdentity) as error:  # pydantic's error is a ValueError
        _log.error("configuration not usable", path=str(path), error=str(error))
        return EXIT_CONFIGURATION
    logs.configure("edge-agent", config.log_level)
    logs.bind(cluster=config.cluster)
    tls.require()
    hardening.restrict_process()
    return asyncio.run(run(config))


async def run(config: configs.AgentConfig) -> int:
    """Run the agent until a signal arrives, its parent process ends, or the hub removes it. Return the exit
    code.
    """
    stop = asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stop.set)
    parent_death.hold(functools.partial(loop.call_soon_threadsafe, stop.set))
    try:
        if config.machine is not None:
            from edge_agent.agent.platforms import on_machine

            await on_machine.run(config, stop)
        elif config.kubernetes is None:
            await on_processes.run(config, stop)
        else:
            from edge_agent.agent.platforms import (
                on_kubernetes,  # a simulation does not need the Kubernetes client
            )

            await on_kubernetes.run(config, configs.in_pod(config.kubernetes, os.environ), stop)
    except (credentials.NotEnrolled, links.PermanentlyDeniedError) as error:
        if config.machine is not None and membership.has_only_expired(error):
            _log.warning("membership lapsed", error=str(error))
            return EXIT_EXPIRED  # systemd does not restart the agent after EXIT_DENIED
        _log.error("the hub does not want this agent", error=str(error))
        if config.kubernetes is not None:
            await asyncio.to_thread(_write_termination_message, str(error))
        return EXIT_DENIED
    except interface.RuntimeFailure as error:
        if config.kubernetes is None:
            _log.error("the machine does not let the agent work", error=str(error))
            return EXIT_BACKEND
        _log.error("the edge's Kubernetes does not let the agent work", error=str(error))
        await asyncio.to_thread(_write_termination_message, str(error))
        return EXIT_BACKEND
    _log.info("stopped as asked")
    return 0


def _write_termination_message(text: str) -> None:
    with contextlib.suppress(OSError):
        pathlib.Path(interface.TERMINATION_LOG).write_text(text)
