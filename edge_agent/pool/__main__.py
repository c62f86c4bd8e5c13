"""Starts the agents of a pool: `python -m edge_agent.pool --config FILE`."""

from __future__ import annotations

import argparse
import asyncio
import pathlib

from edge_agent.pool import agents, config, edge_logs
from federation.runtime import hardening, lifeline
from federation.trust import tls


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m edge_agent.pool", description=__doc__)
    parser.add_argument("--config", type=pathlib.Path, required=True, help="a JSON file, see PoolConfig")
    settings = config.PoolConfig.model_validate_json(parser.parse_args().config.read_bytes())
    edge_logs.configure("edge-agent")
    tls.require()
    hardening.restrict_process()
    asyncio.run(agents.run(settings))
    lifeline.leave(0)


if __name__ == "__main__":
    main()
