"""What an app's packages and files cost, on a lab with a hub and one edge. It needs Linux and root.

The app brings a small wheel and a file of random bytes. The edge's router counts the bytes that arrive.
"""

from __future__ import annotations

import concurrent.futures
import contextlib
import dataclasses
import os
import re
import statistics
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import yaml

from hanse.simulation.lab import programs
from hanse.simulation.lab.bare import provider
from tests.bench import figures, hanse, parts
from tests.bench.figures import MB
from tests.cluster import conftest as cluster
from tests.cluster.federation import conftest as federation
from tests.cluster.federation import traffic, trainings
from tests.cluster.federation.trainings import HUB, NAMESPACE, Clusters
from tests.fakes import package_index
from tests.process import federations

EDGE, DATASET = "edge-1", "packages"
MEGABITS = 50
CUT_SECONDS = 5.0

_MEMORY = """
print(open("/proc/1/status").read())
with open("/proc/1/clear_refs", "w") as file:
    file.write("5")  # the peak begins again
"""


@dataclasses.dataclass
class Scientist:
    """Applies one training after the other."""

    clusters: Clusters
    directory: Path
    variables: dict[str, str]
    trainings: int = 0

    def write_app(self, name: str, file_bytes: int | None) -> Path:
        """file_bytes: None for an app without packages and files."""
        app = self.directory / name
        (app / "tiny").mkdir(parents=True)
        (app / "tiny" / "__init__.py").touch()
        (app / "tiny" / "server_app.py").write_text(federations.SERVER_APP)
        (app / "tiny" / "client_app.py").write_text(federations.CLIENT_APP)
        project = federations.PYPROJECT
        if file_bytes is not None:
            project = project.replace('"numpy>=1.26"', '"brought"') + '[tool.hanse]\nfiles = ["table.bin"]\n'
            with (app / "table.bin").open("wb") as table:
                table.writelines(os.urandom(MB) for _ in range(file_bytes // MB))
        (app / "pyproject.toml").write_text(project)
        return app

    def train(self, app: Path) -> float:
        """Return the seconds from the start of `hanse apply` to the first round. Wait for the end."""
        self.trainings += 1
        name = f"training-{self.trainings}"
        training = {
            "apiVersion": federations.API,
            "kind": "FederatedTraining",
            "metadata": {"name": name, "namespace": NAMESPACE},
            "spec": {"app": {"source": {"path": app.name}}, "dataset": DATASET, "clusters": {"minimum": 1}},
        }
        manifest = self.directory / "training.yaml"
        manifest.write_text(yaml.safe_dump(training))
        hub = ("--kubeconfig", str(self.clusters.lab.kubeconfig(HUB)))
        command = (sys.executable, "-m", "hanse.cli.main", "apply", str(manifest), "--no-watch", "--yes")
        with concurrent.futures.ThreadPoolExecutor(1) as thread, self._phases(name) as phases:
            first_round = thread.submit(_time_of_first_round, phases)
            began = time.monotonic()
            subprocess.run([*command, *hub], env=self.variables, check=True)
            seconds = first_round.result() - began
        status = self.clusters.ended(name)
        if status["phase"] != "Completed":
            raise hanse.BenchError(f"the training has failed: {status}")
        trainings.eventually(self._has_no_clients, "the end of the client's pod")
        return seconds

    @contextlib.contextmanager
    def _phases(self, name: str) -> Iterator[Iterator[str]]:
        """A watch takes less CPU time than repeated requests."""
        watch = ("get", "ft", "-n", NAMESPACE, "--watch", f"--field-selector=metadata.name={name}")
        command = [*self.clusters.lab.kubectl(HUB), *watch, "-o", r'jsonpath={.status.phase}{"\n"}']
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as kubectl:
            assert kubectl.stdout is not None
            try:
                yield map(str.strip, kubectl.stdout)
            finally:
                kubectl.terminate()

    def _has_no_clients(self) -> bool:
        return not self.clusters.get(EDGE, "pods", "hanse", "-l", "app.kubernetes.io/component=client")


def _time_of_first_round(phases: Iterator[str]) -> float:
    next(phase for phase in phases if phase in ("Running", "Completed", "Failed"))
    return time.monotonic()


def _counter(clusters: Clusters) -> Callable[[], int]:
    """Return a function that tells the bytes that the edge has received since now."""
    if not isinstance(clusters.lab, provider.Bare):
        raise hanse.BenchError("it needs a lab of the provider bare")
    router = clusters.lab.node(EDGE).cluster
    before = traffic.passed(router, "down")
    return lambda: traffic.passed(router, "down") - before


def second_trainings(run: parts.Run, scientist: Scientist) -> None:
    """Trainings with and without packages take turns. One line of the code changes each time."""
    size = 5 * MB
    apps = {"without packages": scientist.write_app("plain", None)}
    apps["with the same lock"] = scientist.write_app("bringing", size)
    scientist.train(apps["with the same lock"])
    seconds: dict[str, list[float]] = {title: [] for title in apps}
    received: dict[str, int] = {}
    for number in range(1 if run.quick else 3):
        for title, app in apps.items():
            (app / "tiny" / "__init__.py").write_text(f"CHANGE = {number}\n")
            count = _counter(scientist.clusters)
            seconds[title].append(scientist.train(app))
            received[title] = max(received.get(title, 0), count())
    without, with_lock = map(statistics.median, seconds.values())
    run.target("a second training with the same lock starts later by", 2, with_lock - without, "s")
    run.target(
        "after a change of one line, all that the edge receives, against the app's packages and files",
        5,
        100 * received["with the same lock"] / size,
        "%",
    )
    run.table(
        ("from the command to the first round", "median", "lowest", "highest", "received"),
        [(t, *figures.spread(seconds[t]).durations, f"{received[t] / 1000:.0f} kB") for t in apps],
    )


def transfer_seconds(scientist: Scientist, size: int, *, is_cut: bool) -> float:
    """Return the seconds from the edge's first megabyte to its last, without those of the cut."""
    lab, app = scientist.clusters.lab, scientist.write_app(f"cut-{is_cut}", size)
    count = _counter(scientist.clusters)
    lab.limit(EDGE, MEGABITS)
    with concurrent.futures.ThreadPoolExecutor(1) as thread:
        training = thread.submit(scientist.train, app)
        first = last = cut_seconds = 0.0
        seen = 0
        try:
            while not training.done():
                received, now = count(), time.monotonic()
                if received - seen > MB // 4:
                    first, last = first or now, now
                if is_cut and not cut_seconds and received > size / 2:
                    lab.cut(EDGE)
                    time.sleep(CUT_SECONDS)
                    lab.restore(EDGE)
                    lab.limit(EDGE, MEGABITS)
                    cut_seconds = CUT_SECONDS
                seen = received
                time.sleep(0.1)
        finally:
            lab.restore(EDGE)
        training.result()
    return last - first - cut_seconds


def _memory(clusters: Clusters, field: str) -> dict[tuple[str, str], int]:
    """Return a figure of /proc/PID/status in bytes, by component and pod. Each call resets the peaks."""
    figures_by_pod = {}
    for component, name, namespace in (("agent", EDGE, "hanse"), ("coordinator", HUB, "hanse-system")):
        for pod in clusters.get(name, "pods", namespace, "-l", f"app.kubernetes.io/component={component}"):
            command = ("exec", "-n", namespace, pod["metadata"]["name"], "-c", component)
            status = clusters.kubectl(name, *command, "--", "python3", "-c", _MEMORY)
            (kilobytes,) = re.findall(rf"^{field}:\s+(\d+) kB", status, re.MULTILINE)
            figures_by_pod[component, pod["metadata"]["name"]] = 1024 * int(kilobytes)
    return figures_by_pod


def memory(run: parts.Run, scientist: Scientist, size: int) -> None:
    app, count = scientist.write_app("large", size), _counter(scientist.clusters)
    before = _memory(scientist.clusters, "VmRSS")
    scientist.train(app)
    peaks = _memory(scientist.clusters, "VmHWM")
    if count() < size:
        raise hanse.BenchError("the file has not reached the edge")
    for component in ("agent", "coordinator"):
        more = max(peaks[pod] - before[pod] for pod in before if pod[0] == component)
        run.target(f"more memory of the {component} while {size // MB} MB pass", 50, more / MB, "MB")


def measure(run: parts.Run) -> None:
    kubectl = programs.ensure(cluster.MINOR, lambda _: None).path("kubectl")
    with (
        run.step("a lab") as directory,
        package_index.running() as index,
        contextlib.contextmanager(federation.federated)("bench", (EDGE,), kubectl) as clusters,
    ):
        index.add("brought")
        clusters.offer(EDGE, DATASET)
        scientist = Scientist(clusters, directory, {**os.environ, **index.variables(directory / "cache")})
        with run.step("second trainings"):
            second_trainings(run, scientist)
        size = (20 if run.quick else 200) * MB
        for title, is_cut in (("", False), (f", with a cut of {CUT_SECONDS:g} s that does not count", True)):
            with run.step(text := f"a first transfer of {size // MB} MB at {MEGABITS} Mbit/s{title}"):
                ratio = transfer_seconds(scientist, size, is_cut=is_cut) / (8 * size / (MEGABITS * MB))
                run.targets.append(
                    figures.Target(text, 1.2, ratio, "times the transfer time", is_single=True)
                )
        with run.step("memory"):
            memory(run, scientist, (50 if run.quick else 1000) * MB)


PART = parts.Part("packages", "An app's packages and files", 420, measure)
