"""Synthetic models and updates, with the magnitudes of fine-tuning and the growth of boosted trees."""

from __future__ import annotations

import json
from typing import Any

import numpy as np
import numpy.typing as npt
from flwr.app import Array, ArrayRecord, Message, MetricRecord, RecordDict

from tests.fakes import exchange

Values = npt.NDArray[Any]


def weights(size_bytes: int) -> Values:
    return np.random.default_rng(0).standard_normal(size_bytes // 4, np.float32) * np.float32(0.04)


def tuned(values: Values, change: float = 4e-5) -> Values:
    """Add a change with this standard deviation. The default is a few steps of AdamW at a rate of 2e-5."""
    rng = np.random.default_rng(list(values[:8].tobytes()))
    return np.asarray(values + rng.standard_normal(values.shape, np.float32) * change, values.dtype)


def forest(trees: int) -> Values:
    """Return JSON text as bytes. A larger forest begins with the trees of a smaller one."""
    rng = np.random.default_rng(0)
    grown = [{"id": number, "splits": rng.random(500).round(7).tolist()} for number in range(trees)]
    return np.frombuffer(json.dumps({"tree_info": [0] * trees, "trees": grown}).encode(), np.uint8)


def content(values: Values) -> RecordDict:
    arrays = ArrayRecord({"w": Array(values), "bias": Array(values[:3])})
    return RecordDict({"arrays": arrays, "metrics": MetricRecord({"num-examples": 1})})


def values_of(message: Message) -> Values:
    return message.content.array_records["arrays"]["w"].numpy()


def train(message: Message, _: object = None) -> Message:
    """A ClientApp that empties its message, as `to_numpy_ndarrays(keep_input=False)` does."""
    values = values_of(message)
    message.content.array_records["arrays"].clear()
    return Message(content(tuned(values)), reply_to=message)


def one_round(
    federation: exchange.Federation,
    values: Values,
    clusters: tuple[str, ...] = ("zurich",),
    kind: str = "train",
) -> dict[str, Values]:
    """Return the updates that count, by cluster."""
    federation.grid.get_node_ids()
    names, sent = {exchange.node(name): name for name in clusters}, content(values)
    replies = federation.grid.send_and_receive([Message(sent, node, kind) for node in names])
    return {names[reply.metadata.src_node_id]: values_of(reply) for reply in replies}
