"""Checks a pod's network in an init container with the agent's image.

The client's own check does not suffice for an app that nobody has read: a training can name an image without
it, and an app can leave code in its home directory that Python runs at the next start.
It also checks the driver of a granted GPU: under a release, the hub does not learn why a client has failed.
A pod has only one check, so this one includes `folder_check`.
"""

from __future__ import annotations

import argparse
import json
import os
import pathlib
import sys
from collections.abc import Sequence

from edge_agent import gpu_check
from edge_agent.client import folder_check, network
from federation.api.statuses import reasons
from federation.runtime import interface
from federation.telemetry import logs


def main(argv: Sequence[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m edge_agent.client.network_check")
    parser.add_argument("closed", nargs="*", help="addresses that must be blocked, as IP:PORT")
    parser.add_argument("--gate", required=True, help="the gate's IP:PORT")
    parser.add_argument("--nodes", type=json.loads, default={}, help="see ClientConfig.node_addresses")
    parser.add_argument("--folder", type=pathlib.Path, help="see folder_check")
    parser.add_argument("--termination-log", type=pathlib.Path, default=str(interface.TERMINATION_LOG))
    arguments = parser.parse_args(argv)
    closed = network.of_other_nodes(arguments.closed, arguments.nodes, os.environ.get("HOST_IP", ""))
    try:
        network.wait_until_restricted(closed, arguments.gate)
    except network.NotRestricted as error:
        reason = reasons.ClusterReason.NETWORK_NOT_RESTRICTED
        arguments.termination_log.write_text(interface.termination_message(reason, str(error)))
        return 1
    if problem := gpu_check.problem(interface.granted_gpus(os.environ), with_torch=False):
        reason = reasons.ClusterReason.GPU_NOT_USABLE
        arguments.termination_log.write_text(interface.termination_message(reason, problem))
        return 1
    if arguments.folder is not None:
        return folder_check.check(arguments.folder, arguments.termination_log)
    return 0


if __name__ == "__main__":
    logs.configure("client")
    sys.exit(main(sys.argv[1:]))
