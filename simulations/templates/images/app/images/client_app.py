"""Runs beside each edge's images. Only what the three handlers return leaves the edge."""

import json
from functools import cache
from pathlib import Path

import torch
from flwr.app import ConfigRecord, Context, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

from federation.tables import measuring

from . import folders, head, network

app = ClientApp()
BATCH = 32


@app.query()
def describe(message: Message, context: Context) -> Message:
    *sides, unused = _images(context.node_config["data"], context.run_config["validation-fraction"])
    summary = {
        "classes": sorted({name for _, names in sides for name in names}),
        "images": sum(len(names) for _, names in sides),
        "unused": {reason: len(paths) for reason, paths in unused.items()},
    }
    return Message(RecordDict({"summary": ConfigRecord({"json": json.dumps(summary)})}), reply_to=message)


@app.train()
def train(message: Message, context: Context) -> Message:
    layer, classes = head.unpack(message.content["arrays"])
    nodes = [context.node_config]
    if "pooled-nodes" in context.node_config:  # the pooled model of `hanse report`
        nodes = json.loads(Path(context.node_config["pooled-nodes"]).read_bytes())
    parts = [_examples(node["data"], context, classes)[0] for node in nodes]
    features, targets = map(torch.cat, zip(*parts, strict=True))
    head.train(layer, features, targets, context.run_config, message.content["config"]["server-round"])
    reply = {"arrays": head.pack(layer, classes), "metrics": MetricRecord({"num-examples": len(targets)})}
    return Message(RecordDict(reply), reply_to=message)


@app.evaluate()
def evaluate(message: Message, context: Context) -> Message:
    layer, classes = head.unpack(message.content["arrays"])
    features, targets = _examples(context.node_config["data"], context, classes)[1]
    metrics = measuring.of_classes(head.probabilities(layer, features), targets.numpy(), classes)
    return Message(RecordDict({"metrics": MetricRecord(metrics)}), reply_to=message)


def _examples(directory, context, classes):
    """Return features and targets for training, and for validation."""
    *sides, _ = _images(directory, context.run_config["validation-fraction"])
    places = {name: place for place, name in enumerate(classes)}
    if unknown := {name for _, names in sides for name in names} - places.keys():
        raise ValueError(
            f"the model has no class {', '.join(sorted(unknown))}; set classes in training.yaml, or move "
            "those folders"
        )
    return [
        (features, torch.tensor([places[name] for name in names], dtype=torch.long))
        for features, names in sides
    ]


@cache
def _images(directory, validation_fraction):
    """Return features and classes for training, the same for validation, and the files that are not used."""
    listing = folders.read(directory, validation_fraction)
    sides = [_features(images, listing.unused) for images in (listing.training, listing.validation)]
    for reason, paths in listing.unused.items():
        print(f"not used ({reason}): {len(paths):,} files, such as", *paths[:10], flush=True)
    return *sides, listing.unused


def _features(images, unused):
    features, names = [torch.empty(0, network.FEATURES)], []
    for start in range(0, len(images), BATCH):
        batch = []
        for path, name in images[start : start + BATCH]:
            try:
                batch.append(network.pixels(path))
                names.append(name)
            except network.UNREADABLE:
                unused["damaged, or too large to open"].append(path)
        if batch:
            features.append(network.features(batch))
        if start and start % (32 * BATCH) == 0:
            print(f"{start:,} of {len(images):,} images read", flush=True)
    return torch.cat(features), names
