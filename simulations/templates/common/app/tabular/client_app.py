"""Runs beside each edge's data. Only what the four handlers return leaves the edge."""

import dataclasses
import json
from functools import cache
from pathlib import Path

import numpy as np
from flwr.app import Context, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

from federation.tables import holding_out, measuring, reading, records, survey, usage
from federation.tables.schema import Schema
from federation.tables.settings import Settings

from . import features, model

app = ClientApp()
table_at = cache(reading.read)


@app.query()
def describe(message: Message, context: Context) -> Message:
    """Send the names of the columns, and the sums and categories that cover at least five rows."""
    settings = Settings.of(context.run_config)
    return Message(survey.answer(table_at(context.node_config["data"], settings), settings), reply_to=message)


@app.train()
def train(message: Message, context: Context) -> Message:
    """Send the sums from which the hub takes a step, or a model that was trained here, or both."""
    (weights, schema), config = records.unpack(message.content["arrays"]), message.content["config"]
    inputs, targets = _training_examples(context, schema)
    reply = RecordDict({"metrics": MetricRecord({"num-examples": len(targets)})})
    if config["wants-sums"]:
        reply[survey.SUMS] = records.of(model.sums(weights, inputs, targets))
    if config["wants-model"]:
        weights = model.train(weights, inputs, targets, context.run_config, config["server-round"])
    reply["arrays"] = records.pack(weights, schema)
    return Message(reply, reply_to=message)


@app.evaluate()
def evaluate(message: Message, context: Context) -> Message:
    """Send the metrics of the held-out rows. With a reference, also how the two models differ on them."""
    weights, schema = records.unpack(message.content["arrays"])
    _, (inputs, targets), persons = _examples(context.node_config, context, schema)
    predictions, reference = predicted(weights, inputs, schema), None
    if "reference" in message.content:
        reference = predicted(records.unpack(message.content["reference"])[0], inputs, schema)
    reply = {"metrics": MetricRecord(measuring.measure(predictions, targets, schema, persons, reference))}
    if message.content["config"]["wants-scores"]:
        reply[survey.SUMS] = records.of({"scores": measuring.histograms(predictions, targets, schema)})
    return Message(RecordDict(reply), reply_to=message)


@app.query("scores")
def count_scores(message: Message, context: Context) -> Message:
    """Send the histograms of `evaluate`. Masks add up the arrays of a query, but not of an evaluation."""
    weights, schema = records.unpack(message.content["arrays"])
    _, (inputs, targets), _ = _examples(context.node_config, context, schema)
    scores = measuring.histograms(predicted(weights, inputs, schema), targets, schema)
    return Message(RecordDict({survey.SUMS: records.of({"scores": scores})}), reply_to=message)


def predicted(weights, inputs, schema):
    if not len(inputs):
        return np.zeros((0, len(schema.classes)) if schema.classes else 0)
    return model.probabilities(weights, inputs) if schema.classes else model.numbers(weights, inputs)


def _training_examples(context, schema):
    """Return this edge's training rows; for the pooled model of `hanse report`, those of all edges."""
    if "pooled-nodes" not in context.node_config:
        return _examples(context.node_config, context, schema)[0]
    nodes = json.loads(Path(context.node_config["pooled-nodes"]).read_bytes())
    parts = [_examples(node, context, schema)[0] for node in nodes]
    return [np.concatenate(arrays) for arrays in zip(*parts, strict=True)]


def _examples(node_config, context, schema):
    """Return features and targets for training, the same for the evaluation, and its persons."""
    settings = Settings.of(context.run_config)
    return _divided(node_config["data"], node_config.get("split-seed", 0), settings, schema.to_json())


@cache
def _divided(path, seed, settings, schema_json):
    schema = Schema.parse(schema_json)
    if settings.label or (table := table_at(path, settings)).label != schema.label:
        table = table_at(path, dataclasses.replace(settings, label=schema.label))
    print(*usage.for_log(table, schema), sep="\n", flush=True)
    table.require(schema.inputs)
    names = [schema.label, *schema.inputs]
    split = holding_out.split(table, names, settings.validation_fraction, settings.person, seed)
    sides = (table.rows(rows) for rows in (split.training, split.held_out))
    return *((features.matrix(side, schema), schema.targets(side)) for side in sides), split.persons
