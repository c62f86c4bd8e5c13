"""Starts the aggregator of one training: `python -m coordinator.aggregator --config FILE`."""

from __future__ import annotations

import argparse
import os
from pathlib import Path

from coordinator import open_files
from federation.apps import breakpoints, environment
from federation.system import allocator, interpreter, parent_death, parser_lock
from federation.telemetry import logs
from federation.trust import tls
from federation.wire.network import proxies


def main() -> None:
    """Read the configuration and run the training."""
    parser = argparse.ArgumentParser(prog="python -m coordinator.aggregator", description=__doc__)
    parser.add_argument("--config", type=Path, required=True, help="the aggregator's configuration (JSON)")
    parser.add_argument(
        "--attested", metavar="DIGEST", help="run in a confidential guest with these settings"
    )
    arguments = parser.parse_args()
    if arguments.attested is None:  # a confidential guest runs no code that its host names
        environment.activate_or_exit()
    else:
        interpreter.fork_by_default()
        parser_lock.install()
    parent_death.hold()
    parent_death.exit_on_sigterm()  # everything important is in the journal
    allocator.return_large_blocks()
    open_files.raise_limit()  # each 64 MB of replies need an open file
    tls.require()  # before flwr, which imports grpc

    from coordinator.aggregator import config, exits, final_report, hosts
    from federation.api.statuses import reasons
    from federation.flower import compatibility

    if arguments.attested is None:
        settings = config.AggregatorConfig.read(arguments.config.read_bytes())
        aggregator_host = hosts.Host()
    else:
        from coordinator.aggregator.confidential import chip, confinement, guest

        try:
            settings, attested = confinement.confine(arguments.config.read_bytes(), arguments.attested)
        except ValueError as error:
            parser.exit(2, f"{error}\n")
        aggregator_host = guest.Guest(settings, attested, chip.Chip())
    # A proxy from spec.server.envFrom is for the services that the app uses. The hub is in the same cluster.
    proxies.except_host(settings.hub_address, os.environ)
    logs.configure("aggregator", level=settings.log_level)
    logs.bind(training=f"{settings.namespace}/{settings.name}")
    if refusal := compatibility.judge_running().describe_refusal():  # the next import may fail then
        logs.get_logger(__name__).error("flower not usable", detail=refusal)
        finished = final_report.build(reasons.TrainingReason.APP_NOT_LOADABLE, refusal)
        exits.write_result(settings.termination_log, finished)
        parent_death.leave(1)

    from coordinator.aggregator import app

    breakpoints.install(lambda: breakpoints.AGGREGATOR)
    code = app.Aggregator(settings, aggregator_host).run()
    parent_death.leave(code)


if __name__ == "__main__":
    main()
