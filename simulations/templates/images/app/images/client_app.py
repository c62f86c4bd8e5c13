"""Runs beside each edge's images. Only what the three handlers return leaves the edge."""

import json
from collections.abc import Mapping, Sequence
from pathlib import Path

import numpy as np
import torch
from flwr.app import ConfigRecord, Context, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

from federation import pretrained
from federation.tables import measuring
from federation.tables.disclosure import errors
from federation.tables.disclosure.limits import LOWER_LIMIT, Limits, Withheld

from . import examples, head, labels, network
from .options import Options

app = ClientApp(mods=[errors.redact])


@app.query()
def describe(message: Message, context: Context) -> Message:
    """Send the names of the classes, and counts of the files."""
    images = _read(context.node_config, context)
    classes = [*images.training.classes, *images.validation.classes]
    summary = {
        "classes": sorted(set(classes) - images.training.rare_classes),
        "images": len(classes),
        "unused": images.unused,
        "stretched": images.stretched,
        "has-persons-on-both-sides": bool(images.shared_persons),
    }
    return Message(RecordDict({"summary": ConfigRecord({"json": json.dumps(summary)})}), reply_to=message)


@app.train()
def train(message: Message, context: Context) -> Message:
    """Send the last layer, or the whole network, after it has learnt from this edge's images."""
    options, received = Options.parse(context.run_config), message.content.array_records["arrays"]
    nodes, classes = [context.node_config], labels.read(received)
    if "pooled-nodes" in context.node_config:  # the pooled model of `hanse report`
        nodes = json.loads(Path(str(context.node_config["pooled-nodes"])).read_bytes())
    sides = [_read(node, context).training for node in nodes]
    targets = torch.cat([_to_targets(side, classes) for side in sides])
    if options.tunes_all:
        classifier = network.share(options.base_model, len(classes), received)
        loaders = [loader for side in sides for loader in side.loaders]
        server_round = int(str(message.content["config"]["server-round"]))
        network.train(classifier, loaders, targets, options, server_round)
        arrays = pretrained.to_arrays(classifier)
    else:
        features = torch.cat([side.features for side in sides])
        arrays = head.train(head.unpack(received), features, targets, options.penalty, context.state)
        arrays.update(head.select_plain_layer(received))
    metrics = MetricRecord({"num-examples": len(targets)})
    return Message(
        RecordDict({"arrays": labels.attach(arrays, classes), "metrics": metrics}), reply_to=message
    )


@app.evaluate()
def evaluate(message: Message, context: Context) -> Message:
    """Send the metrics of the held-out images."""
    options, received = Options.parse(context.run_config), message.content.array_records["arrays"]
    side, classes = _read(context.node_config, context).validation, labels.read(received)
    if options.tunes_all:
        classifier = network.share(options.base_model, len(classes), received)
        probabilities = network.probabilities(classifier, side.loaders, options)
    else:
        probabilities = head.probabilities(head.unpack(received), side.features)
    persons = np.unique(side.persons, return_inverse=True)[1]
    metrics = measuring.of_classes(probabilities, _to_targets(side, classes).numpy(), classes, persons)
    return Message(RecordDict({"metrics": MetricRecord(metrics)}), reply_to=message)


def _read(node_config: Mapping[str, object], context: Context) -> examples.Examples:
    return examples.read(
        str(node_config["data"]), Options.parse(context.run_config), Limits.parse(node_config)
    )


def _to_targets(side: examples.Side, classes: Sequence[str]) -> torch.Tensor:
    places = {name: place for place, name in enumerate(classes)}
    if side.rare_classes - places.keys():  # without these images, the edge would train on a selection
        raise Withheld(
            "this edge stays out, because it has a class that is too rare to be named, and that the model "
            f"lacks; list it in classes in training.yaml, or {LOWER_LIMIT}"
        )
    if unknown := set(side.classes) - places.keys():
        raise ValueError(
            f"the model has no class {', '.join(sorted(unknown))}; set classes in training.yaml, or move "
            "those folders"
        )
    return torch.tensor([places[name] for name in side.classes], dtype=torch.long)
