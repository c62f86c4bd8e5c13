"""Runs beside each edge's data. Only what the four handlers return leaves the edge.

The edge's check of disclosure chooses the rows, and what the summary says about them.
"""

import dataclasses
import json
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Any

import numpy as np
from flwr.app import Context, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

from federation.tables import exact_sums, measuring, reading, records, survey, usage, validation
from federation.tables.cells import Floats
from federation.tables.disclosure import errors, training
from federation.tables.disclosure.persons import Persons
from federation.tables.schema import Schema
from federation.tables.settings import Settings

from . import features, model, options, sums

app = ClientApp(mods=[errors.redact])
table_at = cache(reading.read)


@app.query()
def describe(message: Message, context: Context) -> Message:
    """Send the names of the columns, and the sums and categories that enough persons have."""
    settings = options.read(context.run_config, context.node_config)
    table = table_at(str(context.node_config["data"]), settings)
    return Message(survey.answer(table, settings), reply_to=message)


@app.train()
def train(message: Message, context: Context) -> Message:
    """Send the sums from which the hub takes a step, or a model that was trained here, or both."""
    weights, schema = _receive(message)
    config: Mapping[str, Any] = message.content.config_records["config"]
    if config.get("asks") and not options.IS_OLDER:  # the hub has no summary from which to ask
        settings = options.read(context.run_config, context.node_config)
        _ask_once(str(context.node_config["data"]), settings, schema.to_json())
    examples, withheld = _training_examples(context, schema)
    metrics = MetricRecord({"num-examples": len(examples.targets), **training.to_metrics(withheld, schema)})
    totals = {}
    if config["wants-sums"] and (add_up := getattr(model, "sums", None)):
        totals = add_up(weights, examples.features, examples.targets)
    if survey.SUMS in message.content:  # the hub has sent their shapes
        if config["wants-scores"]:
            held_out = _divide(context.node_config, context, schema).held_out
            totals["scores"] = held_out.count_scores(predicted(weights, held_out.features, schema), schema)
        return exact_sums.reply(message, totals, metrics)
    reply = RecordDict({"metrics": metrics})
    if totals:
        reply[survey.SUMS] = records.of(totals)
    if sums.PROBE in message.content:
        reply[sums.PROBE] = records.of(sums.MARKS)
    if config["wants-model"]:
        weights = model.train(weights, examples, context.run_config, config["server-round"])
    reply["arrays"] = records.pack(weights, schema)
    return Message(reply, reply_to=message)


@app.evaluate()
def evaluate(message: Message, context: Context) -> Message:
    """Send the metrics of the held-out rows. With a reference, also how the two models differ on them."""
    arrays = message.content.array_records
    weights, schema = _receive(message)
    division = _divide(context.node_config, context, schema)
    examples, reference = division.held_out, None
    predictions = predicted(weights, examples.features, schema)
    if "reference" in arrays:
        reference = predicted(options.unpack(arrays["reference"])[0], examples.features, schema)
    if options.are_on(context.run_config):
        metrics = validation.measure(predictions, division, schema, reference)
    else:
        metrics = measuring.measure(predictions, examples.targets, schema, division.clusters, reference)
    reply = RecordDict({"metrics": MetricRecord(metrics)})
    if message.content.config_records["config"]["wants-scores"]:
        reply[survey.SUMS] = records.of({"scores": examples.count_scores(predictions, schema)})
    return Message(reply, reply_to=message)


@app.query("scores")
def count_scores(message: Message, context: Context) -> Message:
    """Send the histograms of `evaluate`. Masks add up the arrays of a query, but not of an evaluation."""
    weights, schema = _receive(message)
    examples = _divide(context.node_config, context, schema).held_out
    scores = examples.count_scores(predicted(weights, examples.features, schema), schema)
    return Message(RecordDict({survey.SUMS: records.of({"scores": scores})}), reply_to=message)


def predicted(weights: records.Weights, inputs: Floats, schema: Schema) -> Floats:
    if not len(inputs):
        return np.zeros((0, len(schema.classes)) if schema.classes else 0)
    return model.probabilities(weights, inputs) if schema.classes else model.numbers(weights, inputs)


def _receive(message: Message) -> tuple[records.Weights, Schema]:
    return options.unpack(sums.read_model(message))


def _training_examples(context: Context, schema: Schema) -> tuple[training.Examples, list[int]]:
    """Return this edge's training rows; for the pooled model of `hanse report`, those of all edges."""
    division = _divide(context.node_config, context, schema)
    if "pooled-nodes" not in context.node_config:
        return division.training, division.withheld
    nodes = json.loads(Path(str(context.node_config["pooled-nodes"])).read_bytes())
    parts = [_divide(node, context, schema).training for node in nodes]
    targets = np.concatenate([part.targets for part in parts])
    persons = Persons.one_per_row(len(targets), division.training.persons.minimum)
    inputs = np.concatenate([part.features for part in parts])
    return training.Examples(inputs, targets, persons), division.withheld


def _divide(node_config: Mapping[str, object], context: Context, schema: Schema) -> training.Division:
    settings = options.read(context.run_config, node_config)
    return _divide_once(
        str(node_config["data"]), str(node_config.get("split-seed", 0)), settings, schema.to_json()
    )


def _read_table(path: str, settings: Settings, schema: Schema) -> reading.Table:
    if settings.label or (table := table_at(path, settings)).label != schema.label:
        table = table_at(path, dataclasses.replace(settings, label=schema.label))
    return table


@cache
def _ask_once(path: str, settings: Settings, schema_json: str) -> None:
    from federation.tables import model_check  # Hanse 0.13.0 has no such module

    schema = options.parse_schema(schema_json)
    model_check.ask(_read_table(path, settings, schema), schema, settings)


@cache
def _divide_once(path: str, seed: str, settings: Settings, schema_json: str) -> training.Division:
    schema = options.parse_schema(schema_json)
    table = _read_table(path, settings, schema)
    if options.IS_OLDER:
        options.refuse_limits(table, schema)
    print(*usage.for_log(table, schema), sep="\n", flush=True)
    sends_products = hasattr(model, "sums")
    division = training.divide(table, schema, settings, seed, features.matrix, sends_products=sends_products)
    if division.refusal:
        print("this edge stays out:", division.refusal, flush=True)
    for sentence in usage.describe_withheld(schema, division.withheld):
        print(sentence, flush=True)
    return division
