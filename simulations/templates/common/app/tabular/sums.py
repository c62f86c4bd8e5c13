"""Gets a model's sums through an egress policy, which lets only arrays leave that the hub has sent.

The first train message has a probe, which the edges fill with known numbers. If the sums are missing from the
replies and these numbers arrive, no gate clips, rounds or adds noise. The hub then sends the shapes of the
sums, as for a study. Secure aggregation would average a message with floats, so the model travels as bytes.
"""

import io
from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np
from flwr.app import ArrayRecord, ConfigRecord, Message, RecordDict
from flwr.serverapp.strategy import strategy_utils

from federation.tables import exact_sums, records, survey

PROBE = "probe"
MARKS = {"probe-integer": np.array([1000]), "probe-float": np.array([np.pi / 10_000])}
"""Clipping and noise change the first, and rounding the second. It is too small to use up a clipped norm."""
TOLERANCE = 1e-6  # secure aggregation rounds by less


def new_probe() -> ArrayRecord:
    return records.of({name: np.zeros_like(mark) for name, mark in MARKS.items()})


def has_exact_probes(replies: Sequence[Message]) -> bool:
    """Whether the probes have passed all gates. Only their average can be read with secure aggregation."""
    if not all(PROBE in reply.content and "metrics" in reply.content for reply in replies):
        return False
    probes = [RecordDict({name: reply.content[name] for name in (PROBE, "metrics")}) for reply in replies]
    average = strategy_utils.aggregate_arrayrecords(probes, "num-examples")
    return all(abs(average[name].numpy()[0] - mark[0]) < TOLERANCE for name, mark in MARKS.items())


def request(arrays: ArrayRecord, config: ConfigRecord, zeros: Mapping[str, Any]) -> RecordDict:
    """Return the content of a train message that asks for sums with the shapes and types of `zeros`."""
    counts = {name: values.shape for name, values in zeros.items() if values.dtype.kind != "f"}
    reals = {name: values.shape for name, values in zeros.items() if name not in counts}
    model: dict[str, Any] = {name: array.numpy() for name, array in arrays.items()}
    np.savez(file := io.BytesIO(), **model)
    with_model = ConfigRecord({**config, "model": file.getvalue()})
    return RecordDict({survey.SUMS: exact_sums.request(counts, reals), "config": with_model})


def read_model(message: Message) -> Mapping[str, Any]:
    """Return the arrays of the model in any message of the hub."""
    if "arrays" in message.content:
        return message.content.array_records["arrays"]
    config: Mapping[str, Any] = message.content.config_records["config"]
    return dict(np.load(io.BytesIO(config["model"])))
