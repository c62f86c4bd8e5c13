"""The tutorial "Build a federation by hand" with kind, and the sizes of the images, beside 0.4.0."""

from __future__ import annotations

import contextlib
import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping
from pathlib import Path

from hanse.distribution import images
from hanse.lab import cluster_images, programs, releases
from tests.bench import parts
from tests.bench.figures import MB
from tests.cluster import engine, manual
from tests.fakes import earlier_releases

LAB = "bench-kind"
PAGE, PAGE_OF_OLD = "operate/first-hub.md", "guide/three-clusters.md"
EDGES = ("zurich", "cleveland")
HEADINGS = ("1. Start the clusters", "2. Install the hub", "3. Join the edges", "4. Train")
OLD, NEW, FLOOR = "0.4.0", "this version", "floor"

_SIZES = """
import json, pathlib, sys
import hanse

# A trial import would find this version's module, because an editable installation offers it too.
if pathlib.Path(hanse.__file__).with_name("distribution").is_dir():
    from hanse.distribution import images
else:  # up to release 0.5.0
    from hanse.lab import images

built = {image.target: image for image in images.build(sys.argv[1:], print)}
images.together([built[target] for target in images.DEFAULT])
sizes = {f"the image `{target}`": image.size_bytes for target, image in built.items()}
agent, client = (set(built[target].image.layers) for target in ("edge-agent", "client"))
for purpose, layers in (("to join", agent), ("for its first training", client - agent)):
    fetched = sum(images.archive.compressed(layer, pathlib.Path()).size for layer in layers)
    sizes[f"an edge fetches {purpose}"] = fetched
print(json.dumps(sizes))
"""


def _build_images(source: Path, directory: Path) -> dict[str, int]:
    """Build a version's images into the cache, and return their sizes in bytes."""
    directory.mkdir()
    command = [sys.executable, "-c", _SIZES, *images.DEFAULT, *images.WITH_SKLEARN]
    printed = subprocess.check_output(command, cwd=directory, env=os.environ | {"PYTHONPATH": str(source)})
    return dict(json.loads(printed.splitlines()[-1]))


@contextlib.contextmanager
def _open_shell(source: Path, directory: Path) -> Iterator[manual.Shell]:
    """Yield a shell with Docker, in which `hanse` is this version."""
    (directory / "engine").mkdir(parents=True)
    for name in ("manifests", "simulations"):
        (directory / name).symlink_to(source / name)
    kubectl = programs.ensure(releases.READY_MADE, print).path("kubectl")
    with engine.running(LAB, directory / "engine", print) as docker:
        variables = os.environ | docker.environment | {"HANSE_LAB": LAB, "PYTHONPATH": str(source)}
        variables["PATH"] = f"{sys.prefix}/bin:{variables['PATH']}:{kubectl.parent}"
        shell = manual.Shell(directory, variables, docker.enter)
        try:
            yield shell
        finally:
            shell.type("hanse lab down")


def _read_steps(source: Path) -> dict[str, str]:
    """Return the tutorial's commands by heading, without the installation of Hanse."""
    page = PAGE if source == manual.ROOT else PAGE_OF_OLD
    steps = {heading: manual.blocks(page, heading, source) for heading in HEADINGS}
    del steps[HEADINGS[0]][0]
    return {heading: "\n".join(blocks) for heading, blocks in steps.items()}


def _floor_steps() -> dict[str, str]:
    loads = [
        f"{archive} --name hanse-{LAB}-{cluster}"
        for archive, clusters in cluster_images.build(images.DEFAULT, EDGES, print).clusters.items()
        for cluster in clusters
    ]
    start = f"hanse lab up --edge {' --edge '.join(EDGES)}"
    return {HEADINGS[0]: f"{start}\necho {' '.join(loads)} | xargs -n 3 -P 3 kind load image-archive"}


def _time_steps(source: Path, directory: Path, steps: Mapping[str, str]) -> dict[str, float]:
    seconds = {}
    with _open_shell(source, directory) as shell:
        for heading, commands in steps.items():
            began = time.monotonic()
            shell.type(commands)
            seconds[heading] = time.monotonic() - began
    return seconds | {"all steps": sum(seconds.values())}


def _tabulate(run: parts.Run, columns: Mapping[str, Mapping[str, float]], unit: str, divisor: int) -> None:
    titles = max(columns.values(), key=len, default={})
    rows = [
        [
            title,
            *(f"{cells[title] / divisor:.0f} {unit}" if title in cells else "" for cells in columns.values()),
        ]
        for title in titles
    ]
    run.table(("", *columns), rows)


def _measure(run: parts.Run) -> None:
    sizes: dict[str, dict[str, int]] = {}
    seconds: dict[str, dict[str, float]] = {}
    with run.step(FLOOR) as directory:
        seconds[FLOOR] = _time_steps(manual.ROOT, directory, _floor_steps())
    with tempfile.TemporaryDirectory() as scratch:
        sources = {NEW: manual.ROOT}
        if not run.quick:
            sources[OLD] = earlier_releases.checkout(earlier_releases.WITH_STUDIES, Path(scratch))
        for version, source in sources.items():
            with run.step(f"images of {version}") as directory:
                sizes[version] = _build_images(source, directory)
            with run.step(f"tutorial of {version}") as directory:
                seconds[version] = _time_steps(source, directory, _read_steps(source))
    ratio = seconds[NEW]["all steps"] / seconds[OLD]["all steps"] if {OLD, NEW} <= set(seconds) else None
    run.target(f"from `hanse lab up` to the model, against {OLD}", 0.5, ratio, "times")
    _tabulate(run, seconds, "s", 1)
    _tabulate(run, sizes, "MB", MB)


PART = parts.Part("kind", "Three clusters with kind", 700, _measure)
