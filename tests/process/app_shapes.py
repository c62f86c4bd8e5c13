"""The ways in which ServerApps name their output and choose their first model. Each logs every round.

Add a shape here instead of a guess to the aggregator: test_app_shapes.py checks the contract for all of them.
"""

from __future__ import annotations

import dataclasses
import enum
import textwrap
from pathlib import Path

from tests.process import federations

ROUNDS = 7
SNAPSHOTS = {"aggregator.snapshot-counts": 0, "aggregator.spare-counts": 0}
"""The failpoints whose visits the clients wait for."""

_SERVER_APP = """
import datetime, os, pathlib, random, sys, tempfile, time, uuid

import numpy as np
from flwr.app import ArrayRecord, ConfigRecord, MetricRecord
from flwr.serverapp import ServerApp, strategy

app = ServerApp()
MODULE


@app.main()
def main(grid, context):
    config, now = ConfigRecord(), datetime.datetime.now()
    first = None
    SETUP
    first_model = ArrayRecord([np.random.rand(4) if first is None else first])
    if TRUNCATES:
        pathlib.Path(LOG).write_text("")

    def evaluate(number, arrays):
        EACH_ROUND
        if number >= FIRST_ROUND:
            with open(LOG, "a") as file:
                print(number, TAG, sep=",", file=file)
        return MetricRecord({"first": float(arrays["0"].numpy()[0])})

    fedavg = strategy.FedAvg(fraction_evaluate=0)
    fedavg.start(grid, first_model, ROUNDS, train_config=config, evaluate_fn=evaluate)
    with open(LOG, "a") as file:
        print("end", TAG, sep=",", file=file)
"""

OLDER_API = """
import datetime, os

import numpy as np
from flwr.common import ndarrays_to_parameters
from flwr.server import ServerApp, ServerAppComponents, ServerConfig, strategy


def server_fn(context):
    folder = f"out/{datetime.datetime.now():%Y-%m-%d_%H-%M-%S}"
    os.makedirs(folder)

    def evaluate(number, arrays, config):
        with open(f"{folder}/log.txt", "a") as file:
            print(f"{number},", *(["end,"] if number == ROUNDS else []), sep="\\n", file=file)
        return -float(arrays[0][0]), {}  # a growing loss would fail the training

    fedavg = strategy.FedAvg(
        fraction_evaluate=0,
        initial_parameters=ndarrays_to_parameters([np.random.rand(4)]),
        on_fit_config_fn=lambda number: {"server-round": number, "folder": folder},
        evaluate_fn=evaluate,
    )
    return ServerAppComponents(strategy=fedavg, config=ServerConfig(num_rounds=ROUNDS))


app = ServerApp(server_fn=server_fn)
""".replace("ROUNDS", str(ROUNDS))

_CLIENT = """
import pathlib, time

import numpy as np
from flwr.app import ArrayRecord, Message, MetricRecord, RecordDict
from flwr.client import NumPyClient
from flwr.clientapp import ClientApp


def wait(context, number, model):
    signals = pathlib.Path(context.run_config["signals"])
    with (signals / f"round-{number}").open("a") as calls:
        calls.write("x")
    if number == 1:
        np.save(signals / "first.npy", model)
    # The first crash must come after a snapshot, which another thread of the aggregator writes.
    while number == 3 and context.run_config["awaits"] and not any(signals.parent.glob("*/*-counts.visits")):
        time.sleep(0.02)
    while (signals / f"wait-{number}").exists():
        time.sleep(0.02)
"""
CLIENT_APP = f"""{_CLIENT}
app = ClientApp()


@app.train()
def train(message, context):
    wait(context, message.content["config"]["server-round"], message.content["arrays"]["0"].numpy())
    arrays = ArrayRecord([message.content["arrays"]["0"].numpy() + 1])
    metrics = MetricRecord({{"num-examples": 1}})
    return Message(RecordDict({{"arrays": arrays, "metrics": metrics}}), reply_to=message)
"""
OLDER_CLIENT = f"""{_CLIENT}
class Client(NumPyClient):
    def fit(self, arrays, config):
        wait(self.of_run, config["server-round"], arrays[0])
        return [arrays[0] + 1], 1, {{}}


def client_fn(context):
    client = Client()
    client.of_run = context
    return client.to_client()


app = ClientApp(client_fn)
"""


class Resume(enum.Enum):
    """How an app resumes with the guess as it is."""

    SNAPSHOT = enum.auto()
    REPLAY = enum.auto()
    FALLBACK = enum.auto()


@dataclasses.dataclass(frozen=True)
class Shape:
    """An app, and what is expected of it.

    Attributes:
        setup: The first lines of `main`, which may set the `first` model.
        log: The expression for the log's path.
        tag: The expression for a value that each line has, and that must be the same in all.
        each_round: A statement of the evaluation function.
        cannot_replay: It does something else when it runs again, so it needs a snapshot.
        needs_replies: It fails if it resumes from a snapshot.
        may_be_inexact: Its log is wrong even with the best choice, so the message must point to it.
        keeps_a_choice: A snapshot keeps a value that the app has drawn anew, which sets a condition.
    """

    setup: str
    log: str = "log"
    first_round: int = 0
    tag: str = "''"
    each_round: str = "pass"
    only_appends: bool = False
    is_outside: bool = False
    resume: Resume = Resume.REPLAY
    cannot_replay: bool = False
    needs_replies: bool = False
    may_be_inexact: bool = False
    keeps_a_choice: bool = False
    differs_in_nothing: bool = False

    def is_complete(self, lines: list[str]) -> bool:
        """Whether a log has each round once, and one tag."""
        numbers, tags = [line.partition(",")[0] for line in lines], {line.partition(",")[2] for line in lines}
        return numbers == [*map(str, range(self.first_round, ROUNDS + 1)), "end"] and len(tags) == 1

    def choose_environment(self, place: Path) -> dict[str, str]:
        if "home()" in self.setup or "~" in self.setup:
            return {"HOME": str(place / "output"), "XDG_STATE_HOME": str(place / "user")}
        return {}

    def write(self, place: Path, server: dict | None = None, *, awaits_snapshot: bool = True) -> Path:
        """Write the federation, with the directories `signals` and `output` next to it."""
        for name in ("signals", "output"):
            (place / name).mkdir(exist_ok=True)
        server_app = (
            _SERVER_APP.replace("    SETUP", textwrap.indent(self.setup, "    "))
            .replace("MODULE", "RUN_ID = uuid.uuid4().hex[:8]" if "RUN_ID" in self.log else "")
            .replace("EACH_ROUND", self.each_round)
            .replace("TRUNCATES", str(self.first_round == 0 and not self.only_appends))
            .replace("FIRST_ROUND", str(self.first_round))
            .replace("ROUNDS", str(ROUNDS))
            .replace("LOG", self.log)
            .replace("TAG", self.tag)
            .replace("OUTPUT", str(place / "output"))
        )
        settings = {name: str(place / name) for name in ("signals", "output")}
        settings["awaits"] = awaits_snapshot and self is not OLDER
        return federations.SimulationFiles(
            federations.honest(2),
            {"app": {"source": {"path": "app"}, "runConfig": settings}, "server": server or {}},
            OLDER_API if self is OLDER else server_app,
            OLDER_CLIENT if self is OLDER else CLIENT_APP,
            pyproject=f'{federations.PYPROJECT}output = ""\nawaits = false\n',
        ).write(place / "dated")


_IN_FOLDER = 'os.makedirs(folder, exist_ok=True)\nlog = f"{folder}/log.txt"'
_LETTERS = '"".join(random.SystemRandom().choices("ghijklmnop", k=9))'
_FIXED = '"log.txt"'
OLDER = Shape("")
SHAPES = {
    # Nothing here depends on the process.
    "fixed-names": Shape("", _FIXED, resume=Resume.SNAPSHOT, differs_in_nothing=True),
    "paths-that-are-only-read": Shape(
        'sys.path.append("../")\ncache = os.path.expanduser("~")',
        _FIXED,
        resume=Resume.SNAPSHOT,
        differs_in_nothing=True,
    ),
    # One dated directory, or a dated file that begins after the first snapshot.
    "absolute-path-in-config": Shape(
        'folder = config["save_path"] = os.path.abspath(f"results/{now:%Y-%m-%d_%H-%M-%S}")\n' + _IN_FOLDER,
        resume=Resume.SNAPSHOT,
    ),
    "nested-path": Shape(
        'folder = pathlib.Path.cwd() / f"outputs/{now:%Y-%m-%d}/{now:%H-%M-%S}"\n'
        'folder.mkdir(parents=True)\nlog = folder / "log.txt"',
        resume=Resume.SNAPSHOT,
    ),
    "mkdtemp": Shape('folder = tempfile.mkdtemp(dir=".")\n' + _IN_FOLDER, resume=Resume.SNAPSHOT),
    "late-file-by-string": Shape('log = f"log-{now:%H%M%S}.txt"', first_round=4, resume=Resume.SNAPSHOT),
    "late-file-by-number": Shape("began = int(time.time())", 'f"log-{began}.txt"', 4, resume=Resume.SNAPSHOT),
    # Other names that change.
    "uuid-of-module": Shape("", 'RUN_ID + "best.txt"'),
    "random-letters": Shape(f'log = {_LETTERS} + ".txt"'),
    "datetime-object": Shape("", 'f"{now:%H-%M-%S}.txt"'),
    "sibling-directories": Shape(
        'os.mkdir(f"plots-{now:%H%M%S}")\nfolder = f"logs-{now:%H%M%S}"\n' + _IN_FOLDER
    ),
    "older-api": OLDER,
    # A name that spreads into the results.
    "id-in-rows": Shape("run = uuid.uuid4().hex", _FIXED, tag="run"),
    "id-as-key": Shape(
        "run = uuid.uuid4().hex\nrounds = {run: []}",
        _FIXED,
        each_round="rounds[run].append(number)",
        needs_replies=True,
    ),
    "uuid-object-in-rows": Shape(
        "run = uuid.uuid4()", _FIXED, tag="run", resume=Resume.SNAPSHOT, may_be_inexact=True
    ),
    # Output outside the working directory.
    "outside-dated": Shape(
        'folder = pathlib.Path(context.run_config["output"], f"{now:%H%M%S}")\n'
        'folder.mkdir()\nlog = folder / "log.txt"',
        is_outside=True,
    ),
    "outside-fixed": Shape('log = context.run_config["output"] + "/log.txt"', is_outside=True),
    "outside-literal": Shape("", '"OUTPUT/log.txt"', is_outside=True),
    "outside-appended": Shape(
        "", '"OUTPUT/log.txt"', only_appends=True, is_outside=True, may_be_inexact=True
    ),
    "in-home": Shape(
        '(pathlib.Path.home() / "runs").mkdir(exist_ok=True)',
        'f"{pathlib.Path.home()}/runs/log.txt"',
        is_outside=True,
    ),
    # Apps that do something else when they run again.
    "outside-directory-once": Shape(
        "",
        '"OUTPUT/log.txt"',
        each_round='number == 1 and os.mkdir("OUTPUT/first-round")',
        is_outside=True,
        resume=Resume.FALLBACK,
        may_be_inexact=True,
    ),
    "own-checkpoint": Shape(
        'first = np.load("OUTPUT/last.npy") if os.path.exists("OUTPUT/last.npy") else None',
        _FIXED,
        each_round='np.save("OUTPUT/last.npy", arrays["0"].numpy())',
        resume=Resume.FALLBACK,
    ),
    "unseeded-model": Shape(
        "first = np.random.default_rng().random(4)", _FIXED, resume=Resume.SNAPSHOT, cannot_replay=True
    ),
    "unseeded-model-and-dated-log": Shape(
        "first = np.random.default_rng().random(4)",
        'f"{now:%H-%M-%S}.txt"',
        resume=Resume.FALLBACK,
        may_be_inexact=True,
    ),
    "random-column": Shape(
        f'config["column"] = {_LETTERS}',
        _FIXED,
        resume=Resume.SNAPSHOT,
        cannot_replay=True,
        keeps_a_choice=True,
    ),
    "clock-seed": Shape(
        'config["seed"] = seed = int(time.time())\nnp.random.seed(seed)', _FIXED, resume=Resume.SNAPSHOT
    ),
}
