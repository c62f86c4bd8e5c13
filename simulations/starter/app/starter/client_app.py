"""Runs beside each site's data. Only what `train` and `evaluate` return leaves the site."""

from functools import cache

from flwr.app import Array, ArrayRecord, Context, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

from starter import model

app = ClientApp()


@cache  # the file is read once
def load(path):
    """Return the rows to train on, and the held-out rows."""
    return model.split(*model.load(path))


@app.train()
def train(message: Message, context: Context) -> Message:
    """Improve the received model on this site's training rows."""
    (features, targets), _ = load(context.node_config["data"])
    received = {name: array.numpy() for name, array in message.content["arrays"].items()}
    steps, rate = int(context.run_config["local-steps"]), float(context.run_config["learning-rate"])
    trained = model.train(received, features, targets, steps, rate)
    arrays = ArrayRecord({name: Array(value) for name, value in trained.items()})
    metrics = {"error": model.mean_error(trained, features, targets), "num-examples": len(targets)}
    return Message(RecordDict({"arrays": arrays, "metrics": MetricRecord(metrics)}), reply_to=message)


@app.evaluate()
def evaluate(message: Message, context: Context) -> Message:
    """Say how wrong the combined model is on the rows that it was not trained on."""
    _, (features, targets) = load(context.node_config["data"])
    received = {name: array.numpy() for name, array in message.content["arrays"].items()}
    metrics = {"error": model.mean_error(received, features, targets), "num-examples": len(targets)}
    return Message(RecordDict({"metrics": MetricRecord(metrics)}), reply_to=message)
