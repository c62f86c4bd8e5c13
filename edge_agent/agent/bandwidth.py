"""Reads the owner's bandwidth limit, and runs the schedule from which the edge's processes take turns.

The rates are the `upload` and `download` keys of the hanse-bandwidth ConfigMap, or files in
/etc/hanse/bandwidth on a standalone edge. They are read once, so a change requires a restart. An agent that
cannot parse a rate, or finds another key, exits instead of running without the limit.
"""

from __future__ import annotations

import contextlib
import pathlib
import socket
from collections.abc import Iterator

from edge_agent.agent import config as configs
from federation.runtime import interface
from federation.system import scratch
from federation.telemetry import logs
from federation.wire.bandwidth import rates, schedule, throttling
from federation.wire.network import addresses

_log = logs.get_logger(__name__)

MOUNTED_DIRECTORY = pathlib.Path("/etc/hanse") / rates.DIRECTORY
"""Where the agent's pod has the ConfigMap hanse-bandwidth."""


def read_limit(config: configs.AgentConfig) -> rates.Limit:
    """Return the edge's limit. Raises: rates.InvalidRate, OSError."""
    if config.bandwidth_directory is not None:
        return rates.read(config.bandwidth_directory)
    if config.machine is not None:
        return rates.read(config.machine.owner_directory / rates.DIRECTORY)
    return rates.read(MOUNTED_DIRECTORY) if config.kubernetes is not None else rates.Limit()


@contextlib.contextmanager
def share(config: configs.AgentConfig) -> Iterator[throttling.Throttle]:
    """Run the schedule if there is a limit. Raises: interface.RuntimeFailure."""
    with contextlib.ExitStack() as opened:
        try:
            limit = read_limit(config)
            listener, address = _listen(config, opened) if limit else (None, "")
        except (OSError, rates.InvalidRate) as error:
            raise interface.RuntimeFailure(f"the bandwidth limit cannot be kept: {error}") from error
        if listener is not None:
            opened.enter_context(schedule.serving(limit, listener))
            _log.info("bandwidth is limited", detail=str(limit))
        yield throttling.Throttle(limit, address)


def reach_from_pods(throttle: throttling.Throttle, pod_ip: str) -> throttling.Throttle:
    """Return the same throttle for another pod of the cluster. Raises: interface.RuntimeFailure."""
    if not throttle:
        return throttle
    if not pod_ip:
        raise interface.RuntimeFailure(
            "the bandwidth limit cannot be kept, because the agent's container has no variable POD_IP; set "
            "it to the field status.podIP"
        )
    return throttling.Throttle(throttle.limit, addresses.join(pod_ip, schedule.PORT))


def _listen(config: configs.AgentConfig, opened: contextlib.ExitStack) -> tuple[socket.socket, str]:
    if config.kubernetes is None:  # a port would be open to every user of the host
        path = opened.enter_context(scratch.directory("turns")) / "socket"
        return socket.create_server(str(path), family=socket.AF_UNIX), f"unix:{path}"
    if socket.has_dualstack_ipv6():
        listener = socket.create_server(("", schedule.PORT), family=socket.AF_INET6, dualstack_ipv6=True)
    else:
        listener = socket.create_server(("", schedule.PORT))
    return listener, addresses.join("127.0.0.1", schedule.PORT)
