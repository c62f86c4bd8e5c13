"""Runs beside each edge's texts. Only what the two handlers return leaves the edge."""

import dataclasses
import json
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from typing import Any

from flwr.app import Context, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

from federation import pretrained
from federation.tables import measuring
from federation.tables.disclosure import errors
from federation.tables.settings import Settings

from . import model, rows, tokens
from .options import Options

app = ClientApp(mods=[errors.redact])


@dataclasses.dataclass(frozen=True)
class Examples:
    division: rows.Division
    training: list[tokens.Example]
    held_out: list[tokens.Example]


@app.train()
def train(message: Message, context: Context) -> Message:
    """Send the model after it has learnt from this edge's texts."""
    options = Options.parse(context.run_config)
    nodes = [context.node_config]
    if "pooled-nodes" in context.node_config:  # the pooled model of `hanse report`
        nodes = json.loads(Path(str(context.node_config["pooled-nodes"])).read_bytes())
    examples = [example for node in nodes for example in _read(node, context).training]
    network = _receive(message, options)
    server_round, edge_count = (
        int(str(message.content["config"][key])) for key in ("server-round", "edge-count")
    )
    loss = model.train(network, examples, options.share_batch(edge_count), server_round)
    metrics = MetricRecord({"num-examples": len(examples), "loss": loss})
    return Message(
        RecordDict({"arrays": pretrained.to_arrays(network), "metrics": metrics}), reply_to=message
    )


@app.evaluate()
def evaluate(message: Message, context: Context) -> Message:
    """Send the metrics of the held-out texts, and how many texts were used, cut and left out."""
    options, examples = Options.parse(context.run_config), _read(context.node_config, context)
    network, held_out = _receive(message, options), examples.division.held_out
    if options.classes:
        probabilities = model.classify(network, examples.held_out, options)
        metrics = measuring.of_classes(probabilities, held_out.labels, options.classes, held_out.persons)
    else:
        loss, counted = model.measure_answers(network, examples.held_out, options)
        metrics = {"num-examples": len(examples.held_out), "loss": loss, "hanse.tokens": counted}
    used = [*examples.training, *examples.held_out]
    metrics["hanse.texts.used"] = len(used)
    metrics["hanse.texts.cut"] = sum(example.is_cut for example in used)
    metrics["hanse.texts.unused"] = examples.division.unused
    return Message(RecordDict({"metrics": MetricRecord(metrics)}), reply_to=message)


def _receive(message: Message, options: Options) -> Any:
    arrays = message.content.array_records["arrays"]
    if hasattr(pretrained, "share"):  # an edge on Hanse 0.13.0 does not have it
        return pretrained.share(repr(options), lambda: model.build(options), arrays)
    network = model.build(options)
    pretrained.load_arrays(network, arrays)
    return network


def _read(node_config: Mapping[str, object], context: Context) -> Examples:
    settings = Settings.of(context.run_config, node_config)
    return _read_once(str(node_config["data"]), settings, Options.parse(context.run_config))


@cache
def _read_once(path: str, settings: Settings, options: Options) -> Examples:
    division = rows.divide(path, settings, options)
    return Examples(division, _tokenize(division.training, options), _tokenize(division.held_out, options))


def _tokenize(side: rows.Rows, options: Options) -> list[tokens.Example]:
    tokenizer = model.load_tokenizer(options.base_model)
    if options.classes:
        labelled = zip(side.texts, side.labels.tolist(), strict=True)
        return [tokens.for_classifier(tokenizer, text, label, options) for text, label in labelled]
    answered = zip(side.texts, side.answers, strict=True)
    return [tokens.for_language_model(tokenizer, text, answer, options) for text, answer in answered]
