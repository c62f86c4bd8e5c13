"""Starts a client: `python -m edge_agent.client --config FILE`."""

from __future__ import annotations

import argparse
import os
import sys
from pathlib import Path

from edge_agent.client.ranks import app_launchers
from federation.apps import breakpoints, environment
from federation.system import allocator, parent_death
from federation.telemetry import logs
from federation.trust import tls


def main() -> None:
    """Read the configuration and run the client until the training ends or the agent does."""
    parser = argparse.ArgumentParser(prog="python -m edge_agent.client", description=__doc__)
    parser.add_argument("--config", type=Path, required=True, help="the client's configuration (JSON)")
    parser.add_argument("--several-processes", action="store_true", help="ignored; agents of 0.13 pass it")
    parser.add_argument("--checks-replies", action="store_true", help="fail if this version checks none")
    if "LOCAL_RANK" in os.environ and not sys.argv[1:]:
        sys.exit(app_launchers.RELAUNCH_REFUSAL)
    arguments = parser.parse_args()
    environment.activate_or_exit()
    parent_death.hold()
    parent_death.exit_on_sigterm()
    # The threads of an app keep their own arenas.
    allocator.return_large_blocks(arenas=None, kept_free_bytes=allocator.CLIENT_KEPT_FREE_BYTES)
    tls.require()  # before flwr, which imports grpc

    from edge_agent.client import config
    from federation.api.statuses import reasons
    from federation.flower import compatibility
    from federation.runtime import interface

    settings = config.ClientConfig.read(arguments.config.read_bytes())
    logs.configure("client", level=settings.log_level)
    logs.bind(cluster=settings.cluster, training=f"{settings.training_namespace}/{settings.training_name}")
    if refusal := compatibility.judge_running().describe_refusal():  # the next import may fail then
        logs.get_logger(__name__).error("flower not usable", detail=refusal)
        if settings.termination_log is not None:
            reason = reasons.ClusterReason.APP_NOT_LOADABLE
            settings.termination_log.write_text(interface.termination_message(reason, refusal))
        parent_death.leave(1)

    from edge_agent.client import app

    breakpoints.install(lambda: f"{settings.cluster}.client")
    code = app.run(settings)
    parent_death.leave(code)


if __name__ == "__main__":
    main()
