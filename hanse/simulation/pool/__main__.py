"""Starts the agents of a pool: `python -m hanse.simulation.pool --config FILE`."""

from __future__ import annotations

import argparse
import asyncio
import pathlib

from federation.system import allocator, hardening, lifeline
from federation.trust import directory, tls
from hanse.simulation.pool import agents, config, edge_logs


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m hanse.simulation.pool", description=__doc__)
    parser.add_argument("--config", type=pathlib.Path, required=True, help="a JSON file, see PoolConfig")
    settings = config.PoolConfig.model_validate_json(parser.parse_args().config.read_bytes())
    edge_logs.configure("edge-agent")
    allocator.collect_for(len(settings.edges))
    directory.stop_syncing()  # the edges of a resumed simulation join again, with new keys
    tls.require()
    hardening.restrict_process()
    asyncio.run(agents.run(settings))
    lifeline.leave(0)


if __name__ == "__main__":
    main()
