"""The second run of a small torch app, beside a plain script that imports the same packages and trains a
round.

Without torch beside Hanse, the first run locks and fetches it. That run is not measured.
"""

from __future__ import annotations

import os
import re
import resource
import statistics
import subprocess
import sys
import time
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from federation.apps import environment
from hanse.apps.packages import environments, locking
from hanse.common.session.session import Session
from tests.bench import figures, parts
from tests.process import federations

EDGES = 3

_TASK = """
import torch


def network():
    return torch.nn.Sequential(torch.nn.Linear(20, 32), torch.nn.ReLU(), torch.nn.Linear(32, 2))


def train(state):
    model = network()
    model.load_state_dict(state)
    optimizer = torch.optim.SGD(model.parameters(), lr=0.1)
    for _ in range(20):
        rows = torch.randn(32, 20)
        optimizer.zero_grad()
        torch.nn.functional.cross_entropy(model(rows), (rows[:, 0] > 0).long()).backward()
        optimizer.step()
    return model.state_dict()
"""

_CLIENT_APP = """
from flwr.app import ArrayRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

from tiny import task

app = ClientApp()


@app.train()
def train(message, context):
    arrays = ArrayRecord(task.train(message.content["arrays"].to_torch_state_dict()))
    content = RecordDict({"arrays": arrays, "metrics": MetricRecord({"num-examples": 640})})
    return Message(content, reply_to=message)
"""

_SERVER_APP = """
import time

from flwr.app import ArrayRecord
from flwr.serverapp import ServerApp
from flwr.serverapp.strategy import FedAvg

from tiny import task

app = ServerApp()


@app.main()
def main(grid, context):
    FedAvg(fraction_evaluate=0.0).start(grid, ArrayRecord(task.network().state_dict()), num_rounds=1)
    print("trained at", time.time())
"""

_PLAIN_SCRIPT = f"""
import time

from tiny import client_app, server_app, task

first = task.network().state_dict()
states = [task.train(first) for _ in range({EDGES})]
model = {{name: sum(state[name] for state in states) / {EDGES} for name in first}}
print("trained at", time.time())
"""


class _Timing(NamedTuple):
    """seconds: until the end of the round. processor_seconds: of all processes, until their end."""

    seconds: float
    processor_seconds: float


def _processor_seconds() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def _timed(arguments: Sequence[str], directory: Path, variables: Mapping[str, str]) -> _Timing:
    began, used = time.time(), _processor_seconds()
    printed = subprocess.check_output(
        [sys.executable, *arguments], cwd=directory, env=variables, stderr=subprocess.STDOUT, text=True
    )
    (trained_at,) = re.findall(r"trained at ([0-9.]+)", printed)
    return _Timing(float(trained_at) - began, _processor_seconds() - used)


def write_project(directory: Path) -> None:
    pyproject = federations.PYPROJECT.replace('"numpy>=1.26"', '"numpy>=1.26", "torch>=2.6"')
    spec = {"clusters": {"minimum": EDGES}}
    federations.SimulationFiles(federations.honest(EDGES), spec, _SERVER_APP, _CLIENT_APP, pyproject).write(
        directory
    )
    (directory / "app/tiny/task.py").write_text(_TASK)


def _script_variables(variables: Mapping[str, str], app_environment: Path | None) -> dict[str, str]:
    if app_environment is None:
        return dict(variables)
    return {**variables, "PYTHONPATH": str(environment.packages_in(app_environment))}


def measure(run: parts.Run) -> None:
    variables = {**os.environ, locking.AUTOMATIC: "1", "FLWR_TELEMETRY_ENABLED": "0"}
    variables.pop("PYTHONDONTWRITEBYTECODE", None)  # the script would compile torch each time
    simulate = ("-m", "hanse.cli.main", "simulate", ".", "--logs", "-o", "json")
    with run.step("runs in turns") as project:
        write_project(project)
        _timed(simulate, project, variables)
        with environments.of_app(Session(), project / "app") as app_environment:
            script = (("-c", _PLAIN_SCRIPT), project / "app", _script_variables(variables, app_environment))
            _timed(*script)
            pairs = [
                (_timed(simulate, project, variables), _timed(*script)) for _ in range(2 if run.quick else 5)
            ]
        ratio = statistics.median(simulated.seconds / plain.seconds for simulated, plain in pairs)
        run.target("from the command to the end of the first round", 1.5, ratio, "times the script")
        origin = "beside Hanse" if app_environment is None else "from the app's lock"
        titles = (f"`hanse simulate`, {EDGES} edges, torch {origin}", "lower bound: a plain script")
        run.table(
            ("", "median", "lowest", "highest", "CPU time"),
            [
                (
                    title,
                    *figures.spread([timing.seconds for timing in timings]).durations,
                    figures.duration(statistics.median(timing.processor_seconds for timing in timings)),
                )
                for title, timings in zip(titles, zip(*pairs, strict=True), strict=True)
            ],
        )


PART = parts.Part("second-run", "The second run of a torch app", 300, measure)
