"""Runs beside each edge's data. Only what the three handlers return leaves the edge."""

import json
from functools import cache
from pathlib import Path

import numpy as np
from flwr.app import ConfigRecord, Context, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

from . import data, data_use, metrics, model, reading, records, summaries

app = ClientApp()
_table = cache(reading.read)


@app.query()
def describe(message: Message, context: Context) -> Message:
    settings = context.run_config
    table = _table(context.node_config["data"], settings["label"].strip().casefold())
    training, _ = reading.split(table.rows, settings["validation-fraction"])
    summary = summaries.summarize(table, training, settings["task"], message.content["config"]["ignored"])
    return Message(RecordDict({"summary": ConfigRecord({"json": json.dumps(summary)})}), reply_to=message)


@app.train()
def train(message: Message, context: Context) -> Message:
    weights, columns = records.unpack(message.content["arrays"])
    features, targets = _training_examples(context, columns)
    seed = message.content["config"]["server-round"]
    update = model.train(weights, features, targets, context.run_config, seed)
    reply = {"arrays": records.pack(update, columns), "metrics": MetricRecord({"num-examples": len(targets)})}
    return Message(RecordDict(reply), reply_to=message)


@app.evaluate()
def evaluate(message: Message, context: Context) -> Message:
    weights, columns = records.unpack(message.content["arrays"])
    _, validation = _examples(*_source(context), json.dumps(columns))
    return Message(RecordDict({"metrics": metrics.measure(weights, *validation, columns)}), reply_to=message)


def _training_examples(context, columns):
    """Return this edge's training rows; for the pooled model of `hanse report`, those of all edges."""
    path, *settings = _source(context)
    if "pooled-nodes" not in context.node_config:
        return _examples(path, *settings, json.dumps(columns))[0]
    nodes = json.loads(Path(context.node_config["pooled-nodes"]).read_bytes())
    parts = [_examples(node["data"], *settings, json.dumps(columns))[0] for node in nodes]
    features, targets = (np.concatenate(arrays) for arrays in zip(*parts, strict=True))
    order = np.random.default_rng(0).permutation(len(targets))
    return features[order], targets[order]


def _source(context):
    settings = context.run_config
    return context.node_config["data"], settings["label"].strip().casefold(), settings["validation-fraction"]


@cache
def _examples(path, label, fraction, columns_json):
    """Return features and targets for training, and for validation."""
    columns = json.loads(columns_json)
    table = _table(path, label)
    if table.label != columns["label"]:
        table = _table(path, columns["label"])
    print(*data_use.for_log(table, columns), sep="\n", flush=True)
    table.require(data.input_names(columns))
    return [data.examples(rows, columns) for rows in reading.split(table.rows, fraction)]
