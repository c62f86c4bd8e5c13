"""The tutorial "Build a federation by hand" with kind, once. The images are already built.

The floor starts the same clusters, and imports the images with `kind load`.
"""

from __future__ import annotations

import contextlib
import os
import sys
import time
from collections.abc import Iterator, Mapping
from pathlib import Path

from hanse.distribution import images
from hanse.lab import cluster_images, programs, releases
from tests.bench import parts
from tests.cluster import engine, manual

LAB = "bench-kind"
PAGE = "operate/first-hub.md"
EDGES = ("zurich", "cleveland")
HEADINGS = ("1. Start the clusters", "2. Install the hub", "3. Join the edges", "4. Train")


@contextlib.contextmanager
def _open_shell(directory: Path) -> Iterator[manual.Shell]:
    """Yield a shell with Docker, in which `hanse` is this clone's."""
    (directory / "engine").mkdir(parents=True)
    for name in ("manifests", "simulations"):
        (directory / name).symlink_to(manual.ROOT / name)
    kubectl = programs.ensure(releases.READY_MADE, print).path("kubectl")
    with engine.running(LAB, directory / "engine", print) as docker:
        variables = os.environ | docker.environment | {"HANSE_LAB": LAB, "PYTHONPATH": str(manual.ROOT)}
        variables["PATH"] = f"{sys.prefix}/bin:{variables['PATH']}:{kubectl.parent}"
        shell = manual.Shell(directory, variables, docker.enter)
        try:
            yield shell
        finally:
            shell.type("hanse lab down")


def _read_steps() -> dict[str, str]:
    """Return the tutorial's commands by heading, without the installation of Hanse."""
    steps = {heading: manual.blocks(PAGE, heading) for heading in HEADINGS}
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


def _time_steps(directory: Path, steps: Mapping[str, str]) -> dict[str, float]:
    seconds = {}
    with _open_shell(directory) as shell:
        for heading, commands in steps.items():
            began = time.monotonic()
            shell.type(commands)
            seconds[heading] = time.monotonic() - began
    return seconds | {"all steps": sum(seconds.values())}


def _measure(run: parts.Run) -> None:
    floor: dict[str, float] = {}
    tutorial: dict[str, float] = {}
    with run.step("images"):
        images.together(images.build(images.DEFAULT, print))
    with run.step("floor") as directory:
        floor = _time_steps(directory, _floor_steps())
    with run.step("tutorial") as directory:
        tutorial = _time_steps(directory, _read_steps())
    rows = [
        (title, *(f"{seconds[title]:.0f} s" if title in seconds else "" for seconds in (floor, tutorial)))
        for title in tutorial or floor
    ]
    run.table(("", "floor", "Hanse"), rows)


PART = parts.Part("kind", "Three clusters with kind", 450, _measure)
