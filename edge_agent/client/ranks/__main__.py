"""Starts one rank: `python -m edge_agent.client.ranks SOCKET`. Only a client calls it."""

from __future__ import annotations

import os
import signal
import sys
from multiprocessing import connection

from federation.apps import environment
from federation.system import parent_death


def main() -> None:
    """Connect to the client, and answer its messages until it ends."""
    environment.activate_or_exit()
    requests, lifeline = connection.Client(sys.argv[1]), connection.Client(sys.argv[1])
    requests.send(int(os.environ["RANK"]))
    lifeline.send(None)
    # The launcher gives each rank its own process group, which also has the workers of its DataLoaders.
    parent_death.hold(
        descriptor=lifeline.fileno(), end_process=lambda _: os.killpg(os.getpid(), signal.SIGKILL)
    )

    from edge_agent.client.ranks import channel, rank

    rank.run(channel.Channel(requests))
    parent_death.leave(0)


if __name__ == "__main__":
    main()
