"""Runs each Flower project of a directory on stock Flower and on Hanse, and compares the models.

It runs the projects' code with the packages of this Python. Read a project before you run it.
`NAME.toml` beside the project `NAME` may hold a user's corrections; `Corrections` has the keys.

Both sides are seeded at the start and before each message, and the stock side runs without a SuperLink or
Ray. On Flower 1.41 and Python 3.11, mostly with two clients, a few rounds and synthetic data, the models of
public projects differed by at most 2e-16.
"""

from __future__ import annotations

import argparse
import contextlib
import dataclasses
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time
import tomllib
from pathlib import Path
from typing import Any

import numpy as np
import tomli_w
import yaml
from safetensors.numpy import load_file

from federation.apps import config
from hanse.apps.importer import proposal, sources

ROOT = Path(__file__).resolve().parents[2]
SECONDS = 600
_ERROR = re.compile(r"(?m)^[\w.]*(?:Error|Exception)\b.*")
_VARIABLES = {
    "PYTHONPATH": os.pathsep.join(
        filter(None, [str(ROOT), str(Path(__file__).with_name("seeds")), os.environ.get("PYTHONPATH")])
    ),
    "HANSE_AUTO_LOCK": "0",
    "FLWR_TELEMETRY_ENABLED": "0",
    "HF_HUB_OFFLINE": "1",
    "WANDB_MODE": "disabled",
    "MPLBACKEND": "agg",
    "OMP_NUM_THREADS": "1",  # the number of threads changes the last bits
}


@dataclasses.dataclass(frozen=True)
class Corrections:
    """hanse, scripts, config: replace values of [tool.hanse], [tool.hanse.scripts] and the run config.

    With `data-at` in `hanse`, the edges and the server get the project's own files at that path.
    data: those files and directories, if `data-at` is ".".
    """

    edges: int | None = None
    data: list[str] = dataclasses.field(default_factory=list)
    hanse: dict[str, Any] = dataclasses.field(default_factory=dict)
    scripts: dict[str, Any] = dataclasses.field(default_factory=dict)
    config: dict[str, Any] = dataclasses.field(default_factory=dict)


class Stopped(Exception):
    """The text is the last sentence of the run."""


def run(place: Path, log: str, *arguments: object) -> str:
    """Run a module, and end all processes that it leaves. Return its output, or raise Stopped."""
    command, output, errors = (
        [sys.executable, "-m", *map(str, arguments)],
        place / f"{log}.out",
        place / f"{log}.log",
    )
    with output.open("w") as stdout, errors.open("w") as stderr:
        process = subprocess.Popen(
            command,
            cwd=place,
            env=os.environ | _VARIABLES,
            stdout=stdout,
            stderr=stderr,
            start_new_session=True,
        )
    try:
        process.wait(SECONDS)
    except subprocess.TimeoutExpired:
        raise Stopped(f"no end after {SECONDS} s") from None
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
    if process.returncode:
        with contextlib.suppress(ValueError, KeyError):
            raise Stopped(json.loads(output.read_text())["message"])
        text = errors.read_text().strip()
        raise Stopped((_ERROR.findall(text) or text.splitlines() or ["?"])[-1])
    return output.read_text()


def adopt(project: Path, place: Path, corrections: Corrections) -> None:
    """Make `place/mine` as a user does, and `place/stock`, a copy of the project. Raises: Stopped."""
    edges = ("--edges", corrections.edges) if corrections.edges else ()
    run(place, "new", "hanse.cli.main", "new", "mine", "--app", project, *edges)
    original, file = proposal.make(project, "mine").directory, place / "mine/app/pyproject.toml"
    shutil.copytree(original, place / "stock", symlinks=True)
    tables = tomllib.loads(file.read_text())
    own = tables["tool"].setdefault("hanse", {})
    if "data-at" in corrections.hanse:
        if "data-at" in own and (place / "mine/data").exists():  # Hanse has moved the wrong directory
            (place / "mine/data").rename(place / "mine/app" / own["data-at"])
        share_data(place / "mine", corrections.hanse["data-at"], corrections.data)
    own.update(corrections.hanse)
    own.get("scripts", {}).update(corrections.scripts)
    tables["tool"]["flwr"]["app"].setdefault("config", {}).update(corrections.config)
    file.write_text(tomli_w.dumps(tables))


def share_data(mine: Path, path: str, entries: list[str]) -> None:
    if path != ".":
        (mine / "app" / path).rename(mine / "data")
    for entry in entries:
        (mine / "data").mkdir(exist_ok=True)
        (mine / "app" / entry).rename(mine / "data" / entry)
    for site in mine.glob("edges/*/site.yaml"):
        site.write_text(re.sub(r"(?m)^( +path:) .*$", r"\1 ../../data", site.read_text()))
    training = yaml.safe_load((mine / "training.yaml").read_text())
    training["spec"]["server"] = {"data": {"path": "data"}}
    (mine / "training.yaml").write_text(yaml.safe_dump(training))


def add_seeds(place: Path, app: config.AppConfig) -> list[str]:
    """Put one line at the top of the entry points, in both copies. Return the large libraries in use."""
    project = sources.read(place / "mine/app")
    paths = {source.path for source in project}
    if app.scripts:
        names = {command.find_file(paths) for command in (app.scripts.server, app.scripts.client) if command}
    else:
        files = [
            f"{str(name).partition(':')[0].replace('.', '/')}.py" for name in (app.server_app, app.client_app)
        ]
        names = paths & {*files, *(f"src/{file}" for file in files)}
    entry_points = [source for source in project if source.path in names]
    packages = sources.find_packages(sources.follow_imports(entry_points, project), project)
    arguments = "'torch'" if "torch" in packages else ""
    for source in entry_points:
        futures = [line for _, name, line in source.imports if name.startswith("__future__")]
        for file in (place / "mine/app" / source.path, place / "stock" / source.path):
            lines = file.read_text().splitlines(keepends=True)
            lines.insert(max(futures, default=0), f"import same_seeds; same_seeds.install({arguments})\n")
            file.write_text("".join(lines))
    return sorted(packages & {"flwr_datasets", "pandas", "sklearn", "torch", "torchvision"})


def count_edges(place: Path) -> int:
    return len(list(place.glob("mine/edges/*/site.yaml")))


def run_on_stock(place: Path, app: config.AppConfig, libraries: list[str]) -> dict[str, Any]:
    """Return the model; empty if no strategy has made one. Raises: Stopped."""
    count = count_edges(place)
    node_configs = [{"partition-id": number, "num-partitions": count} for number in range(count)]
    commands = []
    if app.scripts and app.scripts.server:
        commands.append(app.scripts.server.fill(app.defaults))
        if app.scripts.client != app.scripts.server:
            commands += [app.scripts.client.fill({**app.defaults, **each}) for each in node_configs]
    spec = {
        "app": str(place / "stock"),
        "sources": str(config.source_root(place / "stock", str(app.server_app))),
        "work": str(place),
        "components": [app.server_app, app.client_app],
        "commands": [dataclasses.asdict(command) for command in commands],
        "run_config": dict(app.defaults),
        "libraries": libraries,
        "nodes": [
            {"node_id": 2 + number, "config": each, "examples": None, "joins_after_calls": 0}
            for number, each in enumerate(node_configs)
        ],
    }
    (place / "stock.json").write_text(json.dumps(spec))
    run(place, "stock", "tests.flower_examples.stock", place / "stock.json")
    for log in place.glob("nodes-*/*/output.log"):  # Flower's strategies go on without failed clients
        if errors := _ERROR.findall(log.read_text()):
            raise Stopped(f"a client failed: {errors[0]}")
    return dict(np.load(place / "stock.npz")) if (place / "stock.npz").exists() else {}


def run_on_hanse(place: Path) -> dict[str, Any]:
    """Return the model; empty if the run has none. Raises: Stopped."""
    options = ("--offline", "--keep", "run", "--timeout", f"{SECONDS - 60}s", "-o", "json")
    pool = ["--pool"] if count_edges(place) > 5 else []
    run(place, "hanse", "hanse.cli.main", "simulate", "mine", *options, *pool)
    return load_file(place / "run/model.safetensors") if (place / "run/model.safetensors").exists() else {}


def describe_difference(stock: dict[str, Any], hanse: dict[str, Any]) -> str:
    if not stock or not hanse:
        return ""
    for name in stock.keys() & hanse.keys():  # Hanse stores an array in another format than .npy as bytes
        if hanse[name].dtype == np.uint8 and hanse[name].size == stock[name].nbytes:
            hanse[name] = hanse[name].view(stock[name].dtype).reshape(stock[name].shape)
    if {name: array.shape for name, array in stock.items()} != {name: a.shape for name, a in hanse.items()}:
        return "other arrays"
    if all(np.array_equal(stock[name], hanse[name]) for name in stock):
        return "the same bits"
    gaps = [np.abs(stock[name].astype(float) - hanse[name]).max(initial=0) for name in stock]
    return f"at most {np.max(gaps):.0e}"


def compare(project: Path, place: Path) -> list[str]:
    """Return the result on stock Flower, that on Hanse, and their difference."""
    file = project.with_name(f"{project.name}.toml")
    try:
        adopt(project, place, Corrections(**tomllib.loads(file.read_text() if file.exists() else "")))
    except Stopped as error:
        return ["not tried", str(error), ""]
    app = config.load(place / "mine/app")
    libraries = add_seeds(place, app)
    models, cells = [], []
    for side in (lambda: run_on_stock(place, app, libraries), lambda: run_on_hanse(place)):
        try:
            models.append(side())
            cells.append("trained" if models[-1] else "ran, without a model")
        except Stopped as error:
            models.append({})
            cells.append(" ".join(str(error).split()))
    return [*cells, describe_difference(*models)]


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.flower_examples.compare", description=__doc__)
    parser.add_argument("projects", type=Path, help="a directory with one directory for each project")
    parser.add_argument("names", nargs="*", help="only these projects")
    parser.add_argument("--results", type=Path, default=Path("build/flower-projects"))
    options = parser.parse_intermixed_args()
    root = options.projects.resolve()
    for name in options.names or sorted(path.name for path in root.iterdir() if path.is_dir()):
        place, began = options.results.resolve() / name, time.monotonic()
        if (place / "new.log").exists():  # of an earlier run
            shutil.rmtree(place)
        place.mkdir(parents=True)
        cells = compare(root / name, place)
        print(f"| {name} | {' | '.join(cells)} | {time.monotonic() - began:.0f} s |", flush=True)


if __name__ == "__main__":
    main()
