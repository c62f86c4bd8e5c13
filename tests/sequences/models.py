"""The model of the played app. It tells which run made it, and with which state each client worked.

A client's state is a number whose decimal digit N counts its calls in round N + 1, and its update is that
number. The model lists the updates that have counted, by round and edge.
"""

import dataclasses
from collections.abc import Mapping, Sequence

import numpy as np
import safetensors.numpy
from flwr.app import Array, ArrayRecord

EDGES = ("basel", "kiel", "riga")


@dataclasses.dataclass(frozen=True)
class Model:
    """journal: the number of the journal whose rounds it has. updates: for each round, by edge."""

    journal: int
    accuracy: float
    updates: Sequence[Mapping[str, int]]

    def arrays(self) -> ArrayRecord:
        table = np.array([[updates.get(edge, 0) for edge in EDGES] for updates in self.updates])
        return ArrayRecord(
            {"updates": Array(table), "origin": Array(np.array([self.journal, self.accuracy]))}
        )

    def content(self) -> bytes:
        return repr((self.journal, self.accuracy, [sorted(entry.items()) for entry in self.updates])).encode()


def read(content: bytes) -> Model:
    arrays = safetensors.numpy.load(content)
    updates = [
        {edge: int(update) for edge, update in zip(EDGES, row, strict=True) if update}
        for row in arrays["updates"]
    ]
    return Model(int(arrays["origin"][0]), float(arrays["origin"][1]), updates)


def after_call(state: int, round_number: int) -> int:
    return state + 10 ** (round_number - 1)


def calls_in(state: int, round_number: int) -> int:
    return state // 10 ** (round_number - 1) % 10
