"""Builds Flower apps from parts that people combine, and knows which of them no egress policy can carry."""

from __future__ import annotations

import dataclasses
import random
from pathlib import Path

import hanse

EXAMPLES = {"north": 100, "south": 200, "west": 300}

_PROJECT = """
[project]
name = "parts"
version = "1.0.0"
dependencies = ["flwr", "numpy"]
[tool.flwr.app]
publisher = "trial"
[tool.flwr.app.components]
serverapp = "parts:server"
clientapp = "parts:client"
[tool.flwr.app.config]
num-server-rounds = {rounds}
lr = 0.5
"""

_COMMON = """
import random, time
import numpy as np

def site(context):
    return 1 + int(context.node_config["partition-id"])
"""

_OF_TODAY = """
from flwr.app import Array, ArrayRecord, ConfigRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp
from flwr.serverapp import ServerApp
from flwr.serverapp.strategy import FedAvg

client, server = ClientApp(), ServerApp()

def record(name, values):
    return ArrayRecord({name: Array(np.asarray(values, float))})

def answer(message, context, records={}, **metrics):
    metrics = MetricRecord({"num-examples": 100 * site(context), **metrics})
    return Message(RecordDict({**records, METRIC_RECORD: metrics}), reply_to=message)

@client.train()
def train(message, context):
    weights = message.content["arrays"]["w"].numpy()
    if "control" in message.content:
        weights = weights + message.content["control"]["c"].numpy()[0]
    records = {"arrays": record("w", (weights + site(context)) / 2)}
    if CONTROL in ("both", "reply"):
        records["control"] = record("c", [site(context) / 8, 0])
    return answer(message, context, records, steps=7 - 2 * site(context))

@client.evaluate()
def evaluate(message, context):
    return answer(message, context, accuracy=site(context) / 16)

@client.query()
def query(message, context):
    records = {"facts": ConfigRecord({"has-gpu": True})} if QUERY == "flag" else {}
    return answer(message, context, records, columns=site(context))

class Server:
    control, shift = np.zeros(2), 0.0

    def before_training(self, grid, messages):
        for message in messages if CONTROL in ("both", "message") else ():
            message.content["control"] = record("c", self.control)
        for _ in range(QUERY != "none"):
            replies = grid.send_and_receive([Message(RecordDict(), node, "query") for node in nodes(grid)])
            self.shift += sum(len(range(reply.content[METRIC_RECORD]["columns"])) for reply in replies) / 64
        return messages

    def combine(self, replies):
        replies = sorted(replies, key=lambda reply: reply.content[METRIC_RECORD]["num-examples"])
        if CONTROL in ("both", "reply"):
            self.control = np.mean([reply.content.pop("control")["c"].numpy() for reply in replies], axis=0)
        assert all(len(reply.content.array_records) == 1 for reply in replies)
        weights = [len(range(reply.content[METRIC_RECORD][WEIGHT])) for reply in replies]
        models = [reply.content["arrays"]["w"].numpy() for reply in replies]
        return record("w", np.average(models, 0, weights) + self.shift)

    def evaluate(self, grid, arrays):
        for _ in range(EVALUATIONS):
            questions = [Message(RecordDict({"arrays": arrays}), node, "evaluate") for node in nodes(grid)]
            replies = grid.send_and_receive(questions)
            self.shift += sum(reply.content[METRIC_RECORD]["accuracy"] for reply in replies) / 8

def nodes(grid):
    while len(node_ids := sorted(grid.get_node_ids())) < 3:
        time.sleep(0.05)
    return node_ids

def sample(grid, number):
    return random.Random(number).sample(nodes(grid), 2) if SAMPLES else nodes(grid)

class Strategy(FedAvg, Server):
    def configure_train(self, server_round, arrays, config, grid):
        config["server-round"] = server_round
        content = {"arrays": arrays, "config": config}
        messages = [Message(RecordDict(content), node, "train") for node in sample(grid, server_round)]
        return self.before_training(grid, messages)

    def aggregate_train(self, server_round, replies):
        return self.combine(replies), None

    def configure_evaluate(self, server_round, arrays, config, grid):
        self.evaluate(grid, arrays)
        return []

@server.main()
def main(grid, context):
    arrays, rounds = record("w", [0, 1, 2]), context.run_config["num-server-rounds"]
    if not OWN_LOOP:
        Strategy().start(grid, arrays, num_rounds=rounds)
        return
    loop = Server()
    for step in range(rounds * OWN_LOOP):
        messages = [Message(RecordDict({"arrays": arrays}), node, "train") for node in sample(grid, step)]
        arrays = loop.combine(grid.send_and_receive(loop.before_training(grid, messages)))
        loop.evaluate(grid, arrays)
"""

_OLDER = """
from flwr.client import ClientApp, NumPyClient
from flwr.common import GetPropertiesIns, ndarrays_to_parameters, parameters_to_ndarrays
from flwr.server import ServerApp, ServerAppComponents, ServerConfig
from flwr.server.strategy import FedAvg

class Site(NumPyClient):
    def __init__(self, number):
        self.number = number

    def get_parameters(self, config):
        return [np.arange(3.0), np.zeros(2)]

    def get_properties(self, config):
        return {"cores": 4}

    def fit(self, arrays, config):
        arrays = [(array + self.number) / 2 for array in arrays]
        return arrays, 100 * self.number, {"steps": 7 - 2 * self.number}

    def evaluate(self, arrays, config):
        return self.number / 4, 100 * self.number, {"accuracy": self.number / 16, "loss": self.number / 2}

class Strategy(FedAvg):
    shift = 0.0

    def configure_fit(self, server_round, parameters, client_manager):
        pairs = super().configure_fit(server_round, parameters, client_manager)
        pairs.sort(key=lambda pair: pair[0].node_id)
        if QUERY != "none":
            pairs[0][0].get_properties(GetPropertiesIns({}), None, server_round)
        return random.Random(server_round).sample(pairs, 2) if SAMPLES else pairs

    def aggregate_fit(self, server_round, results, failures):
        fits = sorted((fit for _, fit in results), key=lambda fit: fit.num_examples)
        weights = [len(range(fit.metrics.get(WEIGHT, fit.num_examples))) for fit in fits]
        layers = zip(*(parameters_to_ndarrays(fit.parameters) for fit in fits))
        return ndarrays_to_parameters([np.average(layer, 0, weights) + self.shift for layer in layers]), {}

    def aggregate_evaluate(self, server_round, results, failures):
        self.shift += sum(r.metrics["accuracy"] + r.metrics["loss"] - r.loss for _, r in results) / 8
        return super().aggregate_evaluate(server_round, results, failures)

def build_server(context):
    first = None if ASKS_FOR_MODEL else ndarrays_to_parameters(Site(0).get_parameters({}))
    quorums = dict(min_available_clients=3, min_fit_clients=3)
    strategy = Strategy(initial_parameters=first, fraction_evaluate=min(EVALUATIONS, 1), **quorums)
    config = ServerConfig(context.run_config["num-server-rounds"])
    return ServerAppComponents(strategy=strategy, config=config)

client = ClientApp(lambda context: Site(site(context)).to_client())
server = ServerApp(server_fn=build_server)
"""


@dataclasses.dataclass(frozen=True)
class Parts:
    """control: the direction in which a second array record travels. own_loop: steps per stated round."""

    is_older: bool = False
    rounds: int = 3
    control: str = "none"
    weight: str = "num-examples"
    query: str = "none"
    evaluations: int = 1
    samples: bool = False
    own_loop: int = 0
    metric_record: str = "metrics"
    asks_for_model: bool = False

    @property
    def obstacle(self) -> str:
        """Words of the refusal, by the manual's table of what a gate passes on; empty if it passes all."""
        if self.is_older:
            return "only train, evaluate and query" if self.asks_for_model or self.query != "none" else ""
        if self.control in ("reply", "message") or self.query == "flag":
            return 'record "' + ("" if self.query == "flag" else "control")
        return ""

    def write(self, place: Path) -> Path:
        """Return a project with the edges of EXAMPLES."""
        constants = [f"{name.upper()} = {value!r}" for name, value in dataclasses.asdict(self).items()]
        (place / "source").mkdir()
        (place / "source/pyproject.toml").write_text(_PROJECT.format(rounds=self.rounds))
        (place / "source/parts.py").write_text(
            "\n".join(constants) + _COMMON + (_OLDER if self.is_older else _OF_TODAY)
        )
        project = hanse.new(place / "parts", app=place / "source", edges=3)
        edges = sorted(path for path in (project / "edges").iterdir() if path.is_dir())
        by_partition = sorted(
            edges, key=lambda edge: (edge / "site.yaml").read_text().partition("partition-id")[2][:4]
        )
        for edge, name in zip(
            [edge.rename(edge.with_suffix(".old")) for edge in by_partition], EXAMPLES, strict=True
        ):
            edge.rename(edge.with_name(name))
        return project


def draw(seed: int) -> Parts:
    choices = random.Random(seed)
    return Parts(
        is_older=choices.random() < 0.3,
        rounds=choices.choice([1, 3, 12]),
        control=choices.choices(["none", "both", "reply", "message"], [3, 5, 1, 1])[0],
        weight=choices.choice(["num-examples", "steps"]),
        query=choices.choices(["none", "numbers", "flag"], [6, 3, 1])[0],
        evaluations=choices.randrange(4),
        samples=choices.random() < 0.4,
        own_loop=choices.choice([0, 0, 1, 2]),
        metric_record=choices.choice(["metrics", "metrics", "results"]),
        asks_for_model=choices.random() < 0.2,
    )
