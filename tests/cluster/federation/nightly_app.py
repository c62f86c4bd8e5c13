"""The app, the edges and the service of nightly retraining on real clusters."""

from __future__ import annotations

from tests.cluster.federation.versioned_services import NAME

CURRENT, OLDER = EDGES = ("aalborg", "bremen")
SERVICE = {
    "model": {"training": NAME},
    "clusters": {},
    "rollout": {"metric": "score", "mode": "Max"},
    "allowedNamespaces": ["ward"],
    "resources": {"requests": {"cpu": "50m"}},
}

CLIENT_APP = """
import json, pathlib
from flwr.app import Array, ArrayRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

app = ClientApp()


def read_night():
    return json.loads(pathlib.Path("/data/night.json").read_text())


@app.train()
def train(message, context):
    if read_night()["fails"] and message.content["config"]["server-round"] == 2:
        raise ValueError("tonight's export is broken")
    step = read_night()["step"]
    arrays = {name: Array(array.numpy() + step) for name, array in message.content["arrays"].items()}
    metrics = MetricRecord({"num-examples": 1})
    return Message(RecordDict({"arrays": ArrayRecord(arrays), "metrics": metrics}), reply_to=message)


@app.evaluate()
def evaluate(message, context):
    score = float(message.content["arrays"]["weights"].numpy()[-1]) * context.run_config["scale"]
    metrics = MetricRecord({"score": score - read_night()["drift"], "num-examples": 1})
    return Message(RecordDict({"metrics": metrics}), reply_to=message)


def load(arrays, run_config):
    return lambda inputs: {"y": inputs["x"] * float(arrays["weights"][-1]) * run_config["scale"]}
"""
"""Each round adds the night's step to the weights. The night's drift lowers the score of every model."""
