"""Predicts the last column of the edge's table from the others."""

from pathlib import Path

import jax
import numpy as np
from flwr.app import ArrayRecord, Context, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

app = ClientApp()


@jax.jit
@jax.value_and_grad
def loss_and_gradient(weights: jax.Array, rows: jax.Array) -> jax.Array:
    return ((rows[:, :-1] @ weights - rows[:, -1]) ** 2).mean()


@app.train()
def train(message: Message, context: Context) -> Message:
    rows = np.loadtxt(Path(str(context.node_config["data"]), "data.csv"), delimiter=",", skiprows=1)
    rows /= rows.max(axis=0)
    (weights,) = message.content["arrays"].to_numpy_ndarrays()
    for _ in range(20):
        loss, gradient = loss_and_gradient(weights, rows)
        weights = weights - 0.1 * gradient
    metrics = MetricRecord({"loss": float(loss), "num-examples": len(rows)})
    arrays = ArrayRecord([np.asarray(weights)])
    return Message(RecordDict({"arrays": arrays, "metrics": metrics}), reply_to=message)
