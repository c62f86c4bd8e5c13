"""A ClientApp for reports, and the words on a report's page."""

from __future__ import annotations

import re
from pathlib import Path

CLIENT_APP = """
import numpy as np
from flwr.app import Array, ArrayRecord, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp
app = ClientApp()

@app.train()
def train(message, context):
    own = context.node_config
    sent = message.content["arrays"].items()
    arrays = ArrayRecord({name: Array(np.full_like(array.numpy(), own["mean"])) for name, array in sent})
    metrics = MetricRecord({"num-examples": own["rows"]})
    return Message(RecordDict({"arrays": arrays, "metrics": metrics}), reply_to=message)

@app.evaluate()
def evaluate(message, context):
    error = abs(float(message.content["arrays"]["bias"].numpy()[0]) - context.node_config["truth"])
    metrics = MetricRecord({"error": error, "num-examples": 5})
    return Message(RecordDict({"metrics": metrics}), reply_to=message)
"""


def words(page: Path) -> str:
    return " ".join(re.sub("<[^>]*>", " ", page.read_text()).split())
