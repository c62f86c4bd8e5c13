"""Measuring stock Flower: the very app that Hanse runs, on flower-superlink, two flower-supernode and `flwr
run`.

As Flower's documentation starts them: TLS with server certificates (client certificates it does not take),
processes for apps started by Flower itself. Telemetry is off, dependencies are not installed, FLWR_HOME and
the app's copy are temporary. The simulation engine runs an example on Ray.
"""

from __future__ import annotations

import json
import os
import shutil
import socket
import ssl
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from tests.bench import credentials, processes
from tests.bench.hanse import APP, BenchError, no_op_config
from tests.fakes import ports

START_SECONDS = 90.0
SERVER, SUBMISSION = "server", "run"
"""The names of the processes of flower-superlink and `flwr run`."""


def no_op(
    directory: Path, *, model_bytes: int, rounds: int, timeout_seconds: float
) -> list[dict[str, float]]:
    """Run the app that trains nothing with two clients; returns what it wrote about its rounds.

    A run that is not done in time gives the rounds that it has done, at least two.
    Raises: BenchError.
    """
    (directory / "home").mkdir(parents=True)
    timings = directory / "timings.jsonl"

    def done() -> bool:
        return timings.exists() and len(_lines(timings)) >= rounds

    with processes.Group(directory, environment(directory / "home")) as group:
        deploy(group, APP, no_op_config(timings, model_bytes=model_bytes, rounds=rounds))
        try:
            group.wait_until(done, "stock Flower's rounds", timeout_seconds, may_end=(SUBMISSION,))
        except BenchError:
            if not timings.exists() or len(_lines(timings)) < 2:
                raise
    return [line for line in _lines(timings) if line["replies"] == 2]


def deploy(
    group: processes.Group,
    app: Path,
    run_config: Mapping[str, object],
    through: Callable[[int], int] = lambda port: port,
) -> None:
    """Start the server and two nodes, and submit an app. The group's home is `home` in its directory.

    through: takes the server's port, and returns the port to which one node connects. Raises: BenchError.
    """
    directory, port = group.directory, ports.reserve()
    credentials.Authority().loopback_files(directory)
    authority = str(directory / "ca.crt")
    (directory / "home" / "config.toml").write_text(
        f'[superlink]\ndefault = "bench"\n\n[superlink.bench]\naddress = "localhost:{port}"\n'
        f"root-certificates = {json.dumps(authority)}\n",
        encoding="utf-8",
    )
    shutil.copytree(app, directory / "app", ignore=shutil.ignore_patterns("__pycache__"))
    tls = ["--ssl-ca-certfile", authority, "--ssl-certfile", str(directory / "tls.crt")]
    tls += ["--ssl-keyfile", str(directory / "tls.key"), "--host", "127.0.0.1"]
    superlink = [tool("flower-superlink"), "--port", str(port), *tls]
    group.start(SERVER, [*superlink, "--disable-runtime-dependency-installation"])
    group.wait_until(lambda: _listens(port, authority), "flower-superlink", START_SECONDS)
    for number in (1, 2):
        link = ["--superlink", f"localhost:{through(port)}", "--root-certificates", authority]
        group.start(
            f"supernode-{number}", [tool("flower-supernode"), *link, "--port", str(ports.reserve()), *tls]
        )
    config = " ".join(f"{name}={json.dumps(value)}" for name, value in run_config.items())
    run = [tool("flwr"), "run", str(directory / "app"), "bench", "--stream", "--run-config", config]
    group.start(SUBMISSION, run)


def simulation(
    directory: Path,
    example: Path,
    *,
    nodes: int,
    rounds: int,
    timeout_seconds: float,
    cores_each: int = 2,
    run_config: Mapping[str, object] | None = None,
    parts: Sequence[Path] = (),
    app: Path | None = None,
    evaluating_nodes: int | None = None,
) -> list[dict[str, float]]:
    """Run an example's app in Flower's own simulation engine, whose default is two cores for a worker.

    parts: each node's data (default: the CSV files of the example's edges).
    app: the app's directory (default: the example's `app`).
    evaluating_nodes: how many must evaluate in each round (default: all).

    Raises: BenchError, also where the engine (flwr[simulation], Ray) is not installed.
    """
    directory.mkdir(parents=True)
    home = directory / "home"
    home.mkdir()
    # Without this file Ray asks the metadata addresses of three clouds, even with its usage stats off.
    (home / "ray_bootstrap_config.yaml").write_text("{}\n", encoding="utf-8")
    shutil.copytree(app or example / "app", directory / "app", ignore=shutil.ignore_patterns("__pycache__"))
    config = {
        "app": str(directory / "app"),
        "parts": list(map(str, parts or sorted(example.glob("edges/*/data/*.csv")))),
        "run_config": dict(run_config or {}),
        "nodes": nodes,
        "cores_each": cores_each,
        "rounds": rounds,
        "timings": str(directory / "timings.jsonl"),
    }
    directory.joinpath("config.json").write_text(json.dumps(config), encoding="utf-8")
    script = Path(__file__).with_name("ray_simulation.py")
    command = [sys.executable, "-P", str(script), str(directory / "config.json")]
    try:
        ended = subprocess.run(
            command, cwd=directory, env=environment(home), capture_output=True, text=True,
            timeout=timeout_seconds, check=False,
        )  # fmt: skip
    except subprocess.TimeoutExpired:
        raise BenchError(f"Flower's simulation was not done after {timeout_seconds:g} s") from None
    timings = directory / "timings.jsonl"
    if ended.returncode or not timings.exists():
        last = ended.stderr.strip().splitlines()[-1:] or ["it said nothing"]
        raise BenchError(f"Flower's simulation ended with {ended.returncode}: {last[0]}")
    expected_replies = nodes if evaluating_nodes is None else evaluating_nodes
    if [line["replies"] for line in _lines(timings)] != [expected_replies] * rounds:
        raise BenchError("not all nodes of Flower's simulation have replied in each round")
    return _lines(timings)


def environment(home: Path) -> Mapping[str, str]:
    """The environment of a process of stock Flower: nothing of Hanse in it, no telemetry."""
    inherited = {
        name: value
        for name, value in os.environ.items()
        if name not in ("PYTHONPATH", "GRPC_SSL_CIPHER_SUITES")
    }
    tools = str(Path(sys.executable).parent)
    return inherited | {
        "FLWR_HOME": str(home),
        "HOME": str(home),
        "FLWR_TELEMETRY_ENABLED": "0",
        "RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER": "0",  # on any system: use the loopback address
        "FLWR_DISABLE_UPDATE_CHECK": "1",
        "RAY_USAGE_STATS_ENABLED": "0",
        "PATH": os.pathsep.join((tools, os.environ.get("PATH", os.defpath))),
    }


def _lines(path: Path) -> list[dict[str, float]]:
    return [json.loads(line) for line in path.read_text(encoding="utf-8").splitlines() if line.endswith("}")]


def tool(name: str) -> str:
    path = Path(sys.executable).with_name(name)
    if not path.exists():
        raise BenchError(f"{name} is not installed beside {sys.executable}; run `make bench`")
    return str(path)


def _listens(port: int, authority: str) -> bool:
    context = ssl.create_default_context(cafile=authority)
    try:
        with (
            socket.create_connection(("127.0.0.1", port), 1.0) as link,
            context.wrap_socket(link, server_hostname="localhost"),
        ):
            return True
    except OSError:
        return False
