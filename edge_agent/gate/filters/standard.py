"""The filters behind the fields of a `release`. Each is a `replies.Filter`."""

from __future__ import annotations

import dataclasses
import math
from collections.abc import Mapping

import numpy as np

from edge_agent.gate.filters import replies


def minimum_examples(reply: replies.Reply, settings: Mapping[str, str]) -> replies.Reply:
    """Stop the result of an honest app that used few of the declared examples."""
    if reply.claimed_examples is not None and reply.claimed_examples < int(settings["minimum"]):
        raise replies.Stopped(
            f"the app reports {reply.claimed_examples:g} examples, and {settings['minimum']} are needed"
        )
    return reply


def clip(reply: replies.Reply, settings: Mapping[str, str]) -> replies.Reply:
    norm, limit = reply.norm(), float(settings["norm"])
    if not math.isfinite(norm):
        raise replies.Stopped("the change of the arrays has no finite norm")
    return reply if norm <= limit else reply.with_changes(lambda change: change * (limit / norm))


def round_changes(reply: replies.Reply, settings: Mapping[str, str]) -> replies.Reply:
    """Round toward zero, so that a clipped change stays within its norm."""
    step = float(settings["step"])
    # Adding zero turns -0.0 into 0.0, whose sign would carry a bit.
    return reply.with_changes(lambda change: np.trunc(change / step) * step + 0.0)


def round_metrics(reply: replies.Reply, settings: Mapping[str, str]) -> replies.Reply:
    decimals = int(settings["decimals"])
    metrics = {name: round(value, decimals) + 0.0 for name, value in reply.metrics.items()}
    return dataclasses.replace(reply, metrics=metrics)
