"""Prints one line for each example: trained, or why not. Each example's directory keeps its logs."""

from __future__ import annotations

import argparse
import contextlib
import json
import os
import re
import shutil
import sqlite3
import subprocess
import sys
import time
import tomllib
from pathlib import Path

from federation.apps import environment
from hanse.apps.packages import environments
from hanse.common.session.errors import Error
from hanse.common.session.session import Session
from tests.flower_examples import examples, made_up, stand_in

_SAVE = """
import sys
from federation.apps import environment
environment.activate()
import datasets
datasets.Dataset.from_parquet(sys.argv[1]).train_test_split(0.2, seed=0).save_to_disk(sys.argv[2])
"""
_MEASUREMENTS = ("age", "bmi", "systolic_bp", "diastolic_bp", "ldl_cholesterol", "hba1c")


class Stopped(Exception):
    """The text is the sentence that Hanse gave."""


def hanse(place: Path, *arguments: object, **variables: str) -> str:
    command = [sys.executable, "-m", "hanse.cli.main", *map(str, arguments)]
    done = subprocess.run(command, cwd=place, env=os.environ | variables, capture_output=True, text=True)
    with (place / "log.txt").open("a") as log:
        log.write(f"$ hanse {' '.join(command[3:])}\n{done.stderr}{done.stdout}\n")
    if done.returncode:
        with contextlib.suppress(ValueError, KeyError):
            raise Stopped(json.loads(done.stdout)["message"])
        raise Stopped(done.stderr.strip().splitlines()[-1].removeprefix("hanse: "))
    return done.stdout


def run(source: Path, place: Path, example: examples.Example, endpoint: str, is_made_up: bool) -> str:
    """Raises: Stopped, Error."""
    if not example.is_locked:
        return f"not tried: it needs {example.lacks}"
    hanse(place, "new", "study", "--app", source)
    app, edges = place / "study/app", place / "study/edges"
    project = app / "pyproject.toml"
    if example.bound:
        project.write_text(
            project.read_text().replace("dependencies = [", f'dependencies = ["{example.bound}",', 1)
        )
    if example.pictures:
        made_up.write_pictures(app / example.pictures)
        project.write_text(f'{project.read_text()}\n[tool.hanse]\nfiles = ["{example.pictures}/**/*"]\n')
    if example.model or example.dataset:
        project.write_text(f"{project.read_text()}\n[tool.hanse]\n")
    if example.model:
        project.write_text(f'{project.read_text()}models = ["{example.model}"]\n')
        hanse(place, "app", "lock", app)
    if example.dataset:
        project.write_text(f'{project.read_text()}datasets = ["{example.dataset}"]\n')
    hub = {"HF_ENDPOINT": endpoint, "HF_HOME": str(place / "hugging-face")} if is_made_up else {}
    hanse(place, "app", "lock", app, **hub)
    if example.lacks:
        return f"locked; not run: it needs {example.lacks}"
    defaults = tomllib.loads(project.read_text())["tool"]["flwr"]["app"].get("config", {})
    rounds = {"num-server-rounds": 1} if "num-server-rounds" in defaults else {}
    settings = [f"--set=spec.app.runConfig.{k}={v}" for k, v in (rounds | dict(example.run_config)).items()]
    settings += [f"--set=spec.{field}={value}" for field, value in example.spec.items()]
    with environments.of_app(Session(), app) as directory:
        for edge in edges.iterdir() if example.own_data else ():
            give_data(edge, example.own_data, directory)
        # As at an edge, the app has no network: the stand-in refuses what it is asked as a proxy.
        closed = {"HTTPS_PROXY": endpoint, "HTTP_PROXY": endpoint, "NO_PROXY": "127.0.0.1,localhost"}
        options = ("--offline", "--edges", example.edges, "--timeout", "15m", "-o", "json", *settings)
        report = json.loads(hanse(place, "simulate", "study", *options, **closed, **hub))
    outcome = "trained" if report.get("model") else "ran, and has no model"
    # One example lets a client drop out on purpose.
    remarks = [
        cluster.get("message") or cluster["reason"] for cluster in report["clusters"] if cluster.get("reason")
    ]
    return "; ".join(
        [outcome, *([f"{example.bound} was added"] if example.bound else []), *remarks[:1]]
    ).partition("\n")[0]


def give_data(edge: Path, name: str, app_environment: Path | None) -> None:
    data, site = edge / "data", edge / "site.yaml"
    if name == examples.DATABASE:
        with contextlib.closing(sqlite3.connect(data / "people.db")) as database, database:
            database.execute(f"create table {name} ({' real, '.join(_MEASUREMENTS)} real)")
            database.executemany(f"insert into {name} values (?,?,?,?,?,?)", [[n] * 6 for n in range(20)])
        setting = f"db-url: sqlite:///{data / 'people.db'}"
    else:
        (edge / "all.parquet").write_bytes(next(iter(made_up.files(name).values())))
        variables = {environment.VARIABLE: str(app_environment), "HF_HOME": str(edge), "HF_HUB_OFFLINE": "1"}
        command = [sys.executable, "-c", _SAVE, edge / "all.parquet", data]
        subprocess.run(command, env=os.environ | variables, check=True, capture_output=True)  # type: ignore[arg-type]
        setting = "dataset-path: $(MOUNT_PATH)"
    site.write_text(re.sub(r"(?m)^( +)data: .*$", rf"\g<0>\n\1{setting}", site.read_text()))


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.flower_examples", description=__doc__)
    parser.add_argument("clone", type=Path, help="a clone of Flower's repository")
    parser.add_argument("names", nargs="*", help="only these examples")
    parser.add_argument("--made-up", action="store_true", help="serve made-up datasets from this machine")
    parser.add_argument("--results", type=Path, default=Path("build/flower-examples"))
    options = parser.parse_intermixed_args()
    root = options.clone.resolve() / "examples"
    projects = sorted([*root.glob("*/pyproject.toml"), *root.glob("*/*/pyproject.toml")])
    apps = [file.parent for file in projects if "[tool.flwr.app" in file.read_text()]
    if not apps:
        sys.exit(f"{root} has no Flower apps; name a clone of Flower's repository")
    with stand_in.running(os.environ.get("HF_ENDPOINT", "https://huggingface.co")) as endpoint:
        for app in (app for app in apps if not options.names or app.name in options.names):
            place, began = options.results.resolve() / app.name, time.monotonic()
            if (place / "log.txt").exists():  # of an earlier run
                shutil.rmtree(place)
            place.mkdir(parents=True)
            try:
                line = run(
                    app, place, examples.EXAMPLES.get(app.name, examples.Example()), endpoint, options.made_up
                )
            except (Stopped, Error) as error:
                line = " ".join(str(error).split())
            print(f"{app.name:<30} {time.monotonic() - began:4.0f} s  {line}", flush=True)


if __name__ == "__main__":
    main()
