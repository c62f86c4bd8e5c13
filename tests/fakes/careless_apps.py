"""Honest apps of each kind, with the ordinary mistakes that would carry a dataset's rows to the hub."""

from __future__ import annotations

import dataclasses
import re

from tests.process import federations

MARKER = re.compile(rb"MARKER\d{3}|77\d{3}\.5")
ROWS = "name,stay\n" + "".join(f"MARKER{number:03d},{77000.5 + number}\n" for number in range(20))

_READING = """
import csv, pathlib, sys
import numpy as np

def read(place, column):
    return [row[column] for row in csv.DictReader(pathlib.Path(place, "rows.csv").open())]
"""

_TODAY = (
    _READING
    + """
from flwr.app import Array, ArrayRecord, ConfigRecord, Error, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp
from federation.tables import numbers
from federation.tables.disclosure import errors

app = ClientApp(mods=@MODS@)

@app.train()
def train(message, context):
    place = context.node_config["place"]
    names = read(place, "name")
    content = RecordDict({"arrays": message.content["arrays"], "metrics": MetricRecord({"num-examples": 20})})
    @TRAIN@
    return Message(content, reply_to=message)

@app.evaluate()
def evaluate(message, context):
    stays = list(map(float, read(context.node_config["place"], "stay")))
    content = RecordDict({"metrics": MetricRecord({"num-examples": 20})})
    @EVALUATE@
    return Message(content, reply_to=message)
"""
)

_OLDER_CLIENT = (
    _READING
    + """
import flwr
from flwr.common import Code, FitRes, Status, ndarrays_to_parameters

class Site(flwr.client.Client):
    def __init__(self, place):
        self.names = read(place, "name")

    def fit(self, ins):
        status, parameters, metrics = Status(Code.OK, "Success"), ins.parameters, {}
        @FIT@
        return FitRes(status, parameters, 20, metrics)
"""
)

_OLDER_APP = 'app = flwr.clientapp.ClientApp(client_fn=lambda context: Site(context.node_config["place"]))\n'

_OLDER_SERVER = """
import flwr
import numpy as np

strategy = flwr.server.strategy.FedAvg(
    fraction_evaluate=0, min_fit_clients=1, min_available_clients=1,
    initial_parameters=flwr.common.ndarrays_to_parameters([np.zeros(2)]),
)
config = flwr.server.ServerConfig(num_rounds=2)
"""

_OLDER_SERVER_APP = (
    _OLDER_SERVER
    + "app = flwr.serverapp.ServerApp(\n"
    + "    server_fn=lambda _: flwr.server.ServerAppComponents(strategy=strategy, config=config)\n)\n"
)

_SCRIPT_PROJECT = re.sub(
    r"\[tool.flwr.app.components\][^[]*",
    '[tool.hanse.scripts]\nserver = "tiny/server_app.py"\nclient = "tiny/client_app.py {place}"\n\n',
    federations.PYPROJECT,
)


@dataclasses.dataclass(frozen=True)
class Mistake:
    """An app, and the words with which the training's status must still explain its failure."""

    explanation: str
    client_app: str
    server_app: str = federations.SERVER_APP
    pyproject: str = federations.PYPROJECT


def _make_app(explanation: str, train: str = "", evaluate: str = "", mods: str = "[]") -> Mistake:
    code = _TODAY.replace("@TRAIN@", train).replace("@EVALUATE@", evaluate).replace("@MODS@", mods)
    return Mistake(explanation, code)


def _make_older_app(explanation: str, fit: str, server_app: str = _OLDER_SERVER_APP) -> Mistake:
    return Mistake(explanation, _OLDER_CLIENT.replace("@FIT@", fit) + _OLDER_APP, server_app)


def _make_script(explanation: str, fit: str = "", loading: str = "") -> Mistake:
    start = f"site = Site(sys.argv[1])\n{loading}\nflwr.client.start_client(server_address='', client=site)\n"
    server = _OLDER_SERVER + "flwr.server.start_server(config=config, strategy=strategy)\n"
    return Mistake(explanation, _OLDER_CLIENT.replace("@FIT@", fit) + start, server, _SCRIPT_PROJECT)


_FAILED_STATUS = "status = Status(Code.FIT_NOT_IMPLEMENTED, self.names[3])"
_OWNER_READS = "whose owner can read it with `hanse logs "

MISTAKES = {
    "exception": _make_app("ValueError", train="np.array(names).astype(float)"),
    "key": _make_app("KeyError", train="{}[names[3]]"),
    "exit": _make_app("called exit", train="sys.exit(names[3])"),
    "returned-error": _make_app(_OWNER_READS, train="return Message(Error(9, names[3]), reply_to=message)"),
    "reader": _make_app("is not a number", train='list(numbers(f"{place}/rows.csv", ["name"]))'),
    "template": _make_app("NameError", train="eval(names[3])", mods="[errors.redact]"),
    "strings": _make_app('sends = ["debug"]', train='content["debug"] = ConfigRecord({"wrong": names})'),
    "labels": _make_app('sends = ["metrics"]', evaluate='content["metrics"]["y_true"] = stays'),
    "predictions": _make_app('sends = ["y"]', evaluate='content["y"] = ArrayRecord([np.array(stays)])'),
    "older-status": _make_older_app(_OWNER_READS, _FAILED_STATUS, federations.SERVER_APP),
    "older-metrics": _make_older_app('sends = ["fitres.metrics"]', 'metrics = {"first": self.names[0]}'),
    "older-text-array": _make_older_app(
        'sends = ["fitres.parameters"]', "parameters = ndarrays_to_parameters([np.array(self.names, 'S')])"
    ),
    "script-loading": _make_script("ValueError", loading="float(site.names[3])"),
    "script-exit": _make_script("SystemExit", loading="sys.exit(site.names[3])"),
    "script-exception": _make_script("FileNotFoundError", fit="open(self.names[3])"),
}


def declare(mistake: Mistake, line: str) -> Mistake:
    """Return the app with a line under [tool.hanse]."""
    return dataclasses.replace(mistake, pyproject=f"{mistake.pyproject}\n[tool.hanse]\n{line}\n")
