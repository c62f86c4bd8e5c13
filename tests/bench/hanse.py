"""Measures Hanse: runs `hanse simulate` on a generated directory, like a user.

The coordinator, the aggregator, the edge agents, their gates and the clients are real processes with
enrollment and mutual TLS. The app measures the time of rounds, and the kernel the memory.
"""

from __future__ import annotations

import dataclasses
import datetime as dt
import json
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from federation.system import forkserver
from tests.fakes import written

ROOT = Path(__file__).resolve().parents[2]
APP = Path(__file__).resolve().parent / "app"
HOSPITALS = ROOT / "simulations" / "hospitals"
ARRAYS = 10
ALWAYS_SAVED_BYTES = 10**9
"""A client saves only replies that took some time. With a model of this size, the app would be just quick
enough in some rounds, so it waits until each reply is saved, as it would be after real training.
"""
COMMAND = (sys.executable, "-P", "-m", "hanse.cli.main")


class BenchError(Exception):
    """A measurement could not be taken; the message says which and why."""


@dataclasses.dataclass(frozen=True)
class Run:
    """One federation that ran to its end."""

    rounds: list[dict[str, float]]
    first_round_seconds: float
    """From the command to the first round."""
    rounds_seconds: float
    """From the first round's beginning to the last one's end."""
    peak_bytes: dict[str, int]
    """By process."""
    gate_seconds: float = 0.0
    """The CPU time of all gates, without their imports."""
    moved_bytes: int = 0
    """Through all gates, in both directions."""


def no_op(
    directory: Path,
    *,
    clients: int,
    model_bytes: int,
    rounds: int,
    timeout_seconds: float,
    has_gates: bool = True,
    has_forks: bool = True,
) -> Run:
    """Run the app that trains nothing, with a model of `model_bytes` in ARRAYS arrays.

    Raises: BenchError.
    """
    timings = directory / "timings.jsonl"
    write_scenario(directory / "scenario", timings, clients=clients, model_bytes=model_bytes, rounds=rounds)
    began = time.time()
    report = simulate(
        directory / "scenario",
        directory / "run",
        timeout_seconds,
        "--no-pool" if has_gates else "--pool",
        has_forks=has_forks,
    )
    lines = [json.loads(line) for line in timings.read_text(encoding="utf-8").splitlines()]
    if len(lines) != rounds or any(line["replies"] != clients for line in lines):
        raise BenchError(f"{len(lines)} of {rounds} rounds were whole")
    return Run(
        lines,
        lines[0]["began_unix"] - began,
        lines[-1]["began_unix"] + lines[-1]["seconds"] - lines[0]["began_unix"],
        report["peakMemoryBytes"],
        _gate_seconds(directory / "run" / "logs", clients if has_gates else 0),
        report["bytes"]["down"] + report["bytes"]["up"],
    )


def _gate_seconds(logs: Path, clients: int) -> float:
    lines = [line for log in logs.glob("*.gate.log") for line in log.read_text(encoding="utf-8").splitlines()]
    seconds: list[float] = [
        json.loads(line)["processor_seconds"] for line in lines if '"gate stopped"' in line
    ]
    if len(seconds) != clients:
        raise BenchError(f"{len(seconds)} of {clients} gates logged their CPU time")
    return sum(seconds)


def hospitals(directory: Path, *, rounds: int = 20) -> Run:
    """Run simulations/hospitals. Its rounds are timed together, by the aggregator's log.

    Raises: BenchError.
    """
    began, results = time.time(), directory / "run"
    setting = f"spec.app.runConfig.num-server-rounds={rounds}"
    report = simulate(HOSPITALS, results, 120, "--set", setting)
    started, ended = (logged_at(results, event) for event in ("server app starts", "training finished"))
    return Run([], started - began, ended - started, report["peakMemoryBytes"])


def logged_at(results: Path, event: str) -> float:
    """Return when a run's aggregator has logged an event, in Unix seconds. Raises: BenchError."""
    log = (results / "logs" / "aggregator.log").read_text(encoding="utf-8")
    for line in map(json.loads, log.splitlines()):
        if line["event"] == event:
            return dt.datetime.fromisoformat(line["timestamp"]).timestamp()
    raise BenchError(f"the aggregator's log does not say {event!r}")


def no_op_config(timings: Path, *, model_bytes: int, rounds: int) -> dict[str, object]:
    """Return the run config with which APP moves a model of `model_bytes` to and fro."""
    arrays = {"array-count": ARRAYS, "array-bytes": model_bytes // ARRAYS}
    from edge_agent.client.state import (
        saved_state,  # the lower bound imports this module, and needs no Flower
    )

    config = {"num-server-rounds": rounds, **arrays, "timings-file": str(timings)}
    if model_bytes >= ALWAYS_SAVED_BYTES:
        config["minimum-seconds"] = saved_state.WORTH_SAVING_SECONDS
    return config


def write_scenario(directory: Path, timings: Path, *, clients: int, model_bytes: int, rounds: int) -> None:
    """Write the manifests of a federation that runs APP."""
    write_federation(directory, APP, no_op_config(timings, model_bytes=model_bytes, rounds=rounds), clients)


def write_federation(directory: Path, app: Path, run_config: Mapping[str, object], clients: int) -> None:
    """Write the manifests of a federation whose edges have no data."""
    names = [f"edge-{number:02d}" for number in range(1, clients + 1)]
    directory.mkdir(parents=True)
    shutil.copytree(app, directory / "app", ignore=shutil.ignore_patterns("__pycache__"))
    training = {
        "app": {"source": {"path": "app"}, "runConfig": dict(run_config)},
        "dataset": "nothing",
        "clusters": {"minimum": clients},
        "round": {"deadlineSeconds": 600},
    }
    clusters = [written.resource("EdgeCluster", name, None, {"acceptance": "Accepted"}) for name in names]
    written.write(
        directory / "training.yaml", [written.resource("FederatedTraining", "no-op", "bench", training)]
    )
    written.write(directory / "clusters.yaml", clusters)
    dataset = {"name": "nothing", "volume": {"configMap": {"name": "nothing"}}, "mountPath": "/data"}
    rule = {
        "name": "bench",
        "effect": "Allow",
        "approval": "Automatic",
        "trainings": [{"namespace": "bench", "name": "*"}],
        "datasets": ["nothing"],
    }
    for name in names:
        edge = directory / "edges" / name
        edge.mkdir(parents=True)
        written.write(
            edge / "edge.yaml",
            [
                written.resource("EdgeDataset", "nothing", "hanse", dataset),
                written.resource("ConfigMap", "nothing", "hanse")
                | {"apiVersion": "v1", "data": {"note": "no data"}},
                written.resource("EdgePolicy", "bench", "hanse", {"rules": [rule]}),
            ],
        )


def simulate(
    scenario: Path,
    results: Path,
    timeout_seconds: float,
    *arguments: str,
    has_forks: bool = True,
) -> dict[str, Any]:
    command = [*COMMAND, "simulate", str(scenario), *arguments]
    options = ["--keep", str(results), "--timeout", f"{timeout_seconds:g}", "-o", "json"]
    places = filter(None, (str(ROOT), os.environ.get("PYTHONPATH")))
    environment = {**os.environ, "PYTHONPATH": os.pathsep.join(places)}
    if not has_forks:
        environment[forkserver.VARIABLE] = "none"
    ended = subprocess.run(
        [*command, *options], cwd=ROOT, env=environment, capture_output=True, text=True, check=False
    )
    try:
        report: dict[str, Any] = json.loads(ended.stdout)
    except json.JSONDecodeError:
        last = (ended.stderr or ended.stdout).strip().splitlines()[-1:] or ["it said nothing"]
        raise BenchError(f"hanse simulate ended with {ended.returncode}: {last[0]}") from None
    if report["state"] != "Completed":
        raise BenchError(f"the training ended as {report['state']}: {report['message']}")
    return report
