"""Starts the gate: `python -m edge_agent.gate --config FILE`.

Exit codes: 0 stopped by a signal; 2 the configuration is invalid, or the gate cannot use its port or files.
"""

from __future__ import annotations

import argparse
import asyncio
import functools
import gc
import os
import pathlib
import signal
import sys
import time

from edge_agent.gate import app, audit_output, upstream
from edge_agent.gate import config as configs
from federation.api.text import settings_files
from federation.system import allocator, hardening, parent_death, parser_lock, tasks
from federation.telemetry import logs
from federation.trust import tls
from federation.wire.network import proxies

_log = logs.get_logger("edge_agent.gate")

EXIT_CONFIGURATION = 2


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m edge_agent.gate", description="The gate of an edge.")
    parser.add_argument("--config", type=pathlib.Path, required=True, help="a JSON file, see GateConfig")
    parser.add_argument("--wait", action="store_true", help="wait until the agent has written the file")
    arguments = parser.parse_args()
    path: pathlib.Path = arguments.config
    logs.configure("gate")
    parent_death.exit_on_sigterm()
    while arguments.wait and not path.exists():
        time.sleep(app.POLL_SECONDS)
    try:
        config = settings_files.read(path, configs.GateConfig)
        if config.proxy:  # every part of the process reads the proxy from the environment
            proxy = proxies.checked(config.proxy)
            os.environ["HTTPS_PROXY"] = proxies.with_mounted_login(proxy, config.proxy_login_directory)
    except (OSError, ValueError) as error:
        _log.error("configuration not usable", path=str(path), error=str(error))
        return EXIT_CONFIGURATION
    logs.configure("gate", config.log_level)
    logs.bind(cluster=config.cluster)
    tls.require()
    hardening.restrict_process()
    allocator.return_large_blocks()
    try:
        asyncio.run(_run(config))
    except OSError as error:
        _log.error("gate cannot work", error=str(error))
        return EXIT_CONFIGURATION
    return 0


async def _run(config: configs.GateConfig) -> None:
    stop = asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stop.set)
    parent_death.hold(functools.partial(loop.call_soon_threadsafe, stop.set))
    imports_seconds = time.process_time()
    gc.freeze()  # collections then skip the imported modules
    work = [app.Gate(config).run(), upstream.close_unused_connections()]
    if config.audit_to_stdout:
        stream = os.fdopen(
            os.dup(sys.stdout.fileno()), "wb"
        )  # Python's exit waits for the lock of sys.stdout
        work.append(audit_output.AuditOutput(config.state_directory, stream).run())
    await tasks.together(*work, stop.wait())
    _log.info("gate stopped", processor_seconds=round(time.process_time() - imports_seconds, 3))


if __name__ == "__main__":
    parser_lock.install()
    sys.exit(main())
