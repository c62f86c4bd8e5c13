"""Starts the processes of `channel` or `floor`, and reads the times of their rounds."""

from __future__ import annotations

import json
import os
import sys
from pathlib import Path

from tests.bench import channel, credentials, processes
from tests.bench.hanse import ROOT

CLIENTS = 2
_START_SECONDS = 60.0


def no_op(
    directory: Path,
    *,
    program: str,
    model_bytes: int,
    rounds: int,
    timeout_seconds: float,
    has_relays: bool = False,
) -> list[dict[str, float]]:
    """Run the module `program` as a server and as CLIENTS clients, with mutual TLS.

    has_relays: each client connects through a process of its own, as through a gate.
    Raises: BenchError.
    """
    directory.mkdir(parents=True)
    authority = credentials.Authority()
    authority.server(directory / "server", channel.SERVER_NAME)
    config: dict[str, object] = {
        "clients": CLIENTS,
        "rounds": rounds,
        "model_bytes": model_bytes,
        "credentials": str(directory / "server"),
    }
    environment = dict(os.environ, PYTHONPATH=os.pathsep.join((str(ROOT), os.environ.get("PYTHONPATH", ""))))
    with processes.Group(directory, environment) as group:

        def start(name: str, role: str, settings: dict[str, object]) -> None:
            file = directory / f"{name}.json"
            file.write_text(json.dumps(settings), encoding="utf-8")
            group.start(name, [sys.executable, "-m", program, role, str(file)])

        def listening(name: str, role: str, settings: dict[str, object]) -> str:
            """Start a server or a relay, and return its address."""
            port_file = directory / f"{name}.port"
            start(name, role, settings | {"port_file": str(port_file)})
            group.wait_until(lambda: port_file.exists() and bool(port_file.read_text()), name, _START_SECONDS)
            return f"127.0.0.1:{port_file.read_text(encoding='ascii')}"

        server_address = listening("server", "server", config)
        names = [f"client-{index}" for index in range(1, CLIENTS + 1)]
        for name in names:
            authority.client(directory / name, name)
            address = server_address
            if has_relays:
                upstream = {"address": server_address, "upstream_credentials": str(directory / name)}
                address = listening(f"{name}-relay", "relay", config | upstream)
            start(name, "client", config | {"credentials": str(directory / name), "address": address})
        group.wait_until(
            lambda: len(_lines(group.said("server"))) >= rounds,
            "the channel's rounds",
            timeout_seconds,
            may_end=("server", *names, *(f"{name}-relay" for name in names)),
        )
        return _lines(group.said("server"))


def _lines(output: str) -> list[dict[str, float]]:
    return [json.loads(line) for line in output.splitlines() if line.startswith("{") and line.endswith("}")]
