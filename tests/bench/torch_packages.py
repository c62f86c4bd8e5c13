"""How long a newcomer waits for the first round of an app with torch, on a lab with a hub and one cold edge.

It needs Linux, root, a package index and 40 GB of disk. The wheels are in this machine's cache beforehand.
"""

from __future__ import annotations

import contextlib
import os
import subprocess
import sys
import time
from pathlib import Path

import uv

from federation.apps import contents
from federation.apps import lock as locks
from hanse.apps import blobs, cache, stock_images
from hanse.lab import programs
from hanse.session.session import Session
from tests.bench import figures, packages, parts
from tests.bench.figures import MB
from tests.cluster import conftest as cluster
from tests.cluster.federation import conftest as federation
from tests.cluster.federation import trainings
from tests.process import federations

MEGABITS = 100


def _write_app(scientist: packages.Scientist, dependency: str, module: str) -> Path:
    app = scientist.write_app("torch", None)
    (app / "pyproject.toml").write_text(federations.PYPROJECT.replace("numpy>=1.26", dependency))
    (app / "tiny" / "client_app.py").write_text(f"{federations.CLIENT_APP}\nimport {module}\n")
    trainings.hanse("app", "lock", app)
    return app


def _uv_seconds(wheels: tuple[locks.Blob, ...], directory: Path) -> float:
    directory.mkdir()
    links = [directory / wheel.name for wheel in wheels]
    for wheel, link in zip(wheels, links, strict=True):
        link.symlink_to(cache.directory("blobs") / wheel.sha256)
    options = (
        "--quiet",
        "--no-deps",
        "--offline",
        "--python",
        sys.executable,
        "--cache-dir",
        directory / "cache",
    )
    began = time.monotonic()
    subprocess.run(
        [uv.find_uv_bin(), "pip", "install", *options, "--target", directory / "packages", *links], check=True
    )
    return time.monotonic() - began


def measure(run: parts.Run) -> None:
    kubectl = programs.ensure(cluster.MINOR, lambda _: None).path("kubectl")
    with (
        run.step("a lab") as directory,
        contextlib.contextmanager(federation.federated)("bench", (packages.EDGE,), kubectl) as clusters,
    ):
        clusters.offer(packages.EDGE, packages.DATASET)
        scientist = packages.Scientist(clusters, directory, dict(os.environ))
        app = _write_app(scientist, *(("sympy", "sympy") if run.quick else ("torch==2.8.0", "torch")))
        lock = locks.of_directory(app)
        assert lock is not None
        wheels = contents.choose(lock, contents.Target.here(), stock_images.packages()).blobs
        blobs.fetch(Session(), app, wheels)
        with run.step("uv pip install") as place:
            uv_seconds = _uv_seconds(wheels, place)
        with run.step("the first round"):
            clusters.lab.limit(packages.EDGE, MEGABITS)
            seconds, size = scientist.train(app), sum(wheel.size for wheel in wheels)
            line_seconds = 8 * size / (MEGABITS * MB)
            title = "the first round on a cold edge, against the transfer time and uv pip install"
            run.target(title, 1.5, seconds / (line_seconds + uv_seconds), "times")
            rows = {
                f"{size // MB} MB at {MEGABITS} Mbit/s": line_seconds,
                "`uv pip install` of these wheels": uv_seconds,
                "from `hanse apply` to the first round, with a cold hub too": seconds,
            }
            run.table(("step", "time"), [(step, figures.duration(value)) for step, value in rows.items()])


PART = parts.Part("torch-packages", "The first round of an app with torch", 900, measure)
