"""The gate's settings: one JSON file, read once at the start."""

from __future__ import annotations

import pathlib

import pydantic

from federation.telemetry import logs
from federation.wire.bandwidth import throttling

PORT = 8444


class GateConfig(pydantic.BaseModel):
    """The configuration of `python -m edge_agent.gate --config FILE`."""

    model_config = pydantic.ConfigDict(extra="forbid", frozen=True)

    cluster: str
    """This edge's name in the federation."""
    listen_address: str = f"[::]:{PORT}"
    """Where clients connect, as HOST:PORT."""
    routes_directory: pathlib.Path
    """The directory into which the agent writes routes and certificates. It may be lost with the agent."""
    state_directory: pathlib.Path
    """The directory that survives restarts, with the audit log and the counts of bytes."""
    hub_address: str = ""
    """The HOST:PORT with which the edge joined. The gate connects to no other host; empty: to any."""
    closed_addresses: tuple[str, ...] = ()
    """Addresses, as IP:PORT, to which the gate does not connect even if the hub's name resolves to them."""
    proxy: str = ""
    """The HTTP proxy to the hub, as http://HOST:PORT; empty: HTTPS_PROXY and NO_PROXY of the environment."""
    proxy_login_directory: pathlib.Path = pathlib.Path("/etc/hanse/proxy")
    """The directory with the files `username` and `password`, if `proxy` needs them."""
    throttle: throttling.Throttle = throttling.UNLIMITED
    """The edge's bandwidth limit, and where the agent hands out turns under it."""
    audit_to_stdout: bool = False
    """Whether the gate also prints the lines of the audit log to its standard output."""
    log_level: logs.LogLevel = "INFO"
    """The lowest level that is logged."""
