"""What an edge pays while no training runs: the images that it pulls, and the memory and CPU of its pod."""

from __future__ import annotations

import contextlib
import datetime as dt
import json
import pathlib
import time
from typing import Any

from hanse.installation.distribution import images
from hanse.simulation.lab import programs
from tests.bench import parts
from tests.bench.figures import MB
from tests.cluster import conftest as labs
from tests.cluster.federation import conftest, trainings

EDGE = "idle"
SETTLING_SECONDS, MEASURED_SECONDS = 20, 90


def _measure_pulls(directory: pathlib.Path) -> dict[str, str]:
    directory.mkdir()
    agent, client = (set(built.image.layers) for built in images.build(["edge-agent", "client"], print))
    rows = {}
    for purpose, layers in (("to join", agent), ("for the first training", client - agent)):
        size_bytes = sum(images.archive.compressed(layer, directory).size for layer in layers)
        rows[f"pulled {purpose}"] = f"{size_bytes / MB:.0f} MB"
    return rows


def _read_pod(clusters: trainings.Clusters) -> dict[str, Any]:
    """Return the kubelet's statistics of the agent's pod."""
    node = clusters.get(EDGE, "nodes", "")[0]["metadata"]["name"]
    summary = json.loads(clusters.kubectl(EDGE, "get", "--raw", f"/api/v1/nodes/{node}/proxy/stats/summary"))
    newest = max(
        (pod for pod in summary["pods"] if pod["podRef"]["name"].startswith("hanse-agent")),
        key=lambda pod: pod["startTime"],
    )
    return dict(newest)


def _measure(run: parts.Run) -> None:
    rows: dict[str, str] = {}
    millicores = None
    with run.step("images") as directory:
        rows |= _measure_pulls(directory)
    with run.step("idle"):
        kubectl = programs.ensure(labs.MINOR, print).path("kubectl")
        with contextlib.contextmanager(conftest.federated)("bench-idle", (EDGE,), kubectl) as clusters:
            clusters.offer(EDGE, "numbers")
            time.sleep(SETTLING_SECONDS)
            before = _read_pod(clusters)["cpu"]
            time.sleep(20 if run.quick else MEASURED_SECONDS)
            pod = _read_pod(clusters)
        elapsed = dt.datetime.fromisoformat(pod["cpu"]["time"]) - dt.datetime.fromisoformat(before["time"])
        nanoseconds = pod["cpu"]["usageCoreNanoSeconds"] - before["usageCoreNanoSeconds"]
        millicores = nanoseconds / 1e6 / elapsed.total_seconds()
        rows["memory while idle"] = f"{pod['memory']['workingSetBytes'] / 2**20:.0f} MiB"
    run.table(("", "agent and gate"), rows.items())
    run.target("CPU while idle", 6, millicores, "mCPU")


PART = parts.Part("idle-edge", "An idle edge", 300, _measure)
