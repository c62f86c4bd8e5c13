"""The time from an edit to the first round with the new code, on a lab with a hub and one edge.

The floor is one pod on the hub and one at the edge, which start together and import the app. The app and the
pods print the time, so no polling is part of a figure. It needs Linux and root.
"""

from __future__ import annotations

import concurrent.futures
import contextlib
import json
import re
import statistics
import time
from pathlib import Path

from federation.system import version
from hanse.installation.distribution.images import targets
from hanse.simulation.lab import programs
from tests.bench import figures, parts
from tests.cluster import conftest as cluster
from tests.cluster.federation import conftest as federation
from tests.cluster.federation import editing, trainings
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters
from tests.process import federations

EDGE, NAME = "edge-1", "edited"


def _edit_seconds(project: editing.Project, number: int) -> float:
    project.edit(f"print('edit {number} runs at', time.time())")
    began = time.time()
    printed = project.apply("--logs", "--yes")
    return float(re.findall(rf"edit {number} runs at ([0-9.]+)", printed)[0]) - began


def _pod_seconds(clusters: Clusters, place: str, image_name: str, source: str) -> float:
    """Return the seconds from the creation of a pod until it has imported this module."""
    container = {
        "name": "floor",
        "image": f"{targets.REGISTRY}/{image_name}:{version.VERSION}",
        "command": ["python3", "-c", f"{source}\nimport time\nprint(time.time())"],
    }
    spec = {"restartPolicy": "Never", "containers": [container]}
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "floor"}, "spec": spec}
    began = time.time()
    clusters.kubectl(place, "create", "-n", "default", "-f-", stdin=json.dumps(pod))
    until_done = ("--for=jsonpath={.status.phase}=Succeeded", "--timeout=120s")
    clusters.kubectl(place, "wait", "-n", "default", "pod/floor", *until_done)
    imported_at = float(clusters.kubectl(place, "logs", "-n", "default", "floor").split()[-1])
    clusters.kubectl(place, "delete", "-n", "default", "pod/floor")
    return imported_at - began


def _floor_seconds(clusters: Clusters, edge: str) -> float:
    with concurrent.futures.ThreadPoolExecutor(2) as threads:
        on_hub = threads.submit(_pod_seconds, clusters, HUB, "coordinator", federations.SERVER_APP)
        at_edge = threads.submit(_pod_seconds, clusters, edge, "client", editing.client_app("pass"))
        return max(on_hub.result(), at_edge.result())


def _await_rest(clusters: Clusters, edge: str) -> None:
    """Wait until the pods of the last try are gone, as they are while a person edits."""
    labels = ("-l", f"hanse.dev/training={NAME}")
    trainings.eventually(
        lambda: (
            not clusters.get(edge, "pods", "hanse", *labels) + clusters.get(HUB, "pods", NAMESPACE, *labels)
        ),
        "the end of the training's pods",
    )


def compare(run: parts.Run, clusters: Clusters, directory: Path) -> None:
    """Edits and floors take turns."""
    edge = clusters.edges[0]
    clusters.offer(edge, NAME, rules=[{"name": "open", "datasets": [NAME], "appOutput": "Allow"}])
    project = editing.Project(directory, clusters.lab.kubeconfig(HUB), NAMESPACE, NAME)
    project.create(clusters=1)
    project.apply("--yes")
    edits, floors = [], []
    for number in range(2 if run.quick else 5):
        _await_rest(clusters, edge)
        floors.append(_floor_seconds(clusters, edge))
        edits.append(_edit_seconds(project, number))
    ratio = statistics.median(edits) / statistics.median(floors)
    run.target("from an edit to the first round with the new code", 1.5, ratio, "times the lower bound")
    rows = {"`hanse apply` after an edit": edits, "lower bound: two pods import the app": floors}
    run.table(
        ("", "median", "lowest", "highest"),
        [(title, *figures.spread(seconds).durations) for title, seconds in rows.items()],
    )


def measure(run: parts.Run) -> None:
    kubectl = programs.ensure(cluster.MINOR, lambda _: None).path("kubectl")
    with (
        run.step("a lab") as directory,
        contextlib.contextmanager(federation.federated)("bench", (EDGE,), kubectl) as clusters,
    ):
        compare(run, clusters, directory)


PART = parts.Part("edit", "From an edit to the first round", 300, measure)
