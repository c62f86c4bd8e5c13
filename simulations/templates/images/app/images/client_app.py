"""Runs beside each edge's images. Only what the three handlers return leaves the edge."""

import json
from collections.abc import Mapping, Sequence
from functools import cache
from pathlib import Path

import numpy as np
import torch
from flwr.app import ConfigRecord, Context, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp

from federation.tables import measuring
from federation.tables.disclosure import errors, images
from federation.tables.disclosure.limits import Limits

from . import folders, head, network

app = ClientApp(mods=[errors.redact])
BATCH = 32

Side = tuple[torch.Tensor, list[str]]
"""The features and the class of each image."""


@app.query()
def describe(message: Message, context: Context) -> Message:
    sides, unused = _images(context.node_config, context)
    summary = {
        "classes": sorted({name for _, names in sides for name in names}),
        "images": sum(len(names) for _, names in sides),
        "unused": unused,
    }
    return Message(RecordDict({"summary": ConfigRecord({"json": json.dumps(summary)})}), reply_to=message)


@app.train()
def train(message: Message, context: Context) -> Message:
    layer, classes = head.unpack(message.content.array_records["arrays"])
    nodes = [context.node_config]
    if "pooled-nodes" in context.node_config:  # the pooled model of `hanse report`
        nodes = json.loads(Path(str(context.node_config["pooled-nodes"])).read_bytes())
    parts = [_examples(node, context, classes)[0] for node in nodes]
    features, targets = map(torch.cat, zip(*parts, strict=True))
    head.train(
        layer, features, targets, context.run_config, int(str(message.content["config"]["server-round"]))
    )
    metrics = MetricRecord({"num-examples": len(targets)})
    return Message(RecordDict({"arrays": head.pack(layer, classes), "metrics": metrics}), reply_to=message)


@app.evaluate()
def evaluate(message: Message, context: Context) -> Message:
    layer, classes = head.unpack(message.content.array_records["arrays"])
    features, targets = _examples(context.node_config, context, classes)[1]
    metrics = measuring.of_classes(head.probabilities(layer, features), targets.numpy(), classes)
    return Message(RecordDict({"metrics": MetricRecord(metrics)}), reply_to=message)


def _examples(
    node_config: Mapping[str, object], context: Context, classes: Sequence[str]
) -> list[tuple[torch.Tensor, torch.Tensor]]:
    """Return features and targets for training, and for validation."""
    sides, _ = _images(node_config, context)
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


def _images(node_config: Mapping[str, object], context: Context) -> tuple[list[Side], dict[str, int]]:
    """Return the images for training, those for validation, and how many files are not used, by reason."""
    fraction = float(context.run_config["validation-fraction"])
    return _read_once(str(node_config["data"]), fraction, Limits.parse(node_config))


@cache
def _read_once(
    directory: str, validation_fraction: float, limits: Limits
) -> tuple[list[Side], dict[str, int]]:
    listing = folders.read(directory, validation_fraction)
    parts, (training, validation) = zip(
        *(_features(side, listing) for side in (listing.training, listing.validation)), strict=True
    )
    features, readable = torch.cat(parts), training + validation
    names, is_training = np.array([name for _, name in readable]), np.arange(len(readable)) < len(training)
    is_kept = images.choose(
        names.tolist(), [listing.subfolders[path] for path, _ in readable], is_training, limits
    )
    unused = {reason: len(paths) for reason, paths in listing.unused.items()}
    unused |= {images.LEFT_OUT: int((~is_kept).sum())} if not is_kept.all() else {}
    for reason, count in unused.items():  # the end of a log can reach the hub, so it names no file
        print(f"not used ({reason}): {count:,} files", flush=True)
    sides = (is_kept & is_training, is_kept & ~is_training)
    return [(features[torch.from_numpy(rows)], names[rows].tolist()) for rows in sides], unused


def _features(
    files: Sequence[folders.Image], listing: folders.Listing
) -> tuple[torch.Tensor, list[folders.Image]]:
    """Return the features of the images that can be read, and these images."""
    features, readable = [torch.empty(0, network.FEATURES)], []
    for start in range(0, len(files), BATCH):
        batch = []
        for path, name in files[start : start + BATCH]:
            try:
                batch.append(network.pixels(path))
                readable.append((path, name))
            except network.UNREADABLE:
                listing.unused["damaged, or too large to open"].append(path)
        if batch:
            features.append(network.features(batch))
        if start and start % (32 * BATCH) == 0:
            print(f"{start:,} of {len(files):,} images read", flush=True)
    return torch.cat(features), readable
