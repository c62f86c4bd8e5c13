"""Runs beside each edge's data. Only what the three handlers return leaves the edge."""

import json
from functools import cache

from flwr.app import ConfigRecord, Context, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

from . import data, metrics, model, records

app = ClientApp()


@app.query()
def describe(message: Message, context: Context) -> Message:
    label, training, validation = _rows(*_source(context))
    summary = data.summarize(training, validation, label, message.content["config"]["ignored"])
    return Message(RecordDict({"summary": ConfigRecord({"json": json.dumps(summary)})}), reply_to=message)


@app.train()
def train(message: Message, context: Context) -> Message:
    weights, columns = records.unpack(message.content["arrays"])
    (features, targets), _ = _examples(_source(context), json.dumps(columns))
    seed = message.content["config"]["server-round"]
    update = model.train(weights, features, targets, context.run_config, seed)
    reply = {"arrays": records.pack(update, columns), "metrics": MetricRecord({"num-examples": len(targets)})}
    return Message(RecordDict(reply), reply_to=message)


@app.evaluate()
def evaluate(message: Message, context: Context) -> Message:
    weights, columns = records.unpack(message.content["arrays"])
    _, validation = _examples(_source(context), json.dumps(columns))
    reply = {"metrics": metrics.measure(weights, *validation, columns["classes"])}
    return Message(RecordDict(reply), reply_to=message)


def _source(context):
    return context.node_config["data"], context.run_config["label"], context.run_config["validation-fraction"]


@cache
def _rows(path, label, fraction):
    rows = data.read(path)
    label = label.strip().casefold() or list(rows[0])[-1]
    return label, *data.split(data.labelled(rows, label), fraction)


@cache
def _examples(source, columns_json):
    return [data.examples(rows, json.loads(columns_json)) for rows in _rows(*source)[1:]]
