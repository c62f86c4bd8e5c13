"""Runs a strategy of Flower on a real aggregator and its clients."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

import numpy as np
import pytest
from flwr.app import Array, ArrayRecord, Context, Message, MetricRecord, RecordDict
from flwr.serverapp import Grid

from coordinator.aggregator.driver import app_handle
from coordinator.aggregator.serverapp import observer
from federation.api.training import ModelOutput
from federation.flower import watch
from tests.fakes import exchange as fakes


class StrategyRun:
    """An aggregator's observer over the exchange; the test is the ServerApp."""

    def __init__(self, federation: fakes.Federation, output: ModelOutput | None = None) -> None:
        self.federation = federation
        self.observer = observer.TrainingObserver(
            federation.progress, app_handle.AppHandle(federation.driver), output
        )
        self.grid: Grid = fakes.a_grid(
            federation.driver, federation.progress, federation.journal, training_observer=self.observer
        )

    def joined_by(self, **apps: fakes.Answer) -> None:
        """Let a client of each cluster connect."""
        self.federation.expect(*apps)
        for cluster, app in apps.items():
            self.federation.client(cluster, app)
        self.federation.started()

    def measured(self, phase: str, name: str) -> dict[int, Any]:
        """A metric by round, as the model's card has it."""
        entries = [entry for entry in self.federation.progress.list_metrics() if entry["phase"] == phase]
        return {entry["round"]: entry["values"][name] for entry in entries if name in entry["values"]}  # type: ignore[misc,operator,index]

    @property
    def model(self) -> dict[str, list[float]]:
        """The arrays that would be stored now."""
        assert self.observer.arrays is not None
        return {name: array.numpy().tolist() for name, array in self.observer.arrays.items()}


@pytest.fixture
def run(federation: fakes.Federation) -> Iterator[StrategyRun]:
    running = StrategyRun(federation)
    watching = watch.install(running.observer)
    yield running
    watching.remove()


def adds(change: float, metrics: Mapping[str, float | int] = {"num-examples": 10}) -> fakes.Answer:
    """An app that adds a number to the model `w`, and evaluates it as its own value."""

    def answer(message: Message, context: Context) -> Message:
        w = message.content["arrays"]["w"].numpy()  # type: ignore[union-attr]
        if message.metadata.message_type == "train":
            arrays = ArrayRecord({"w": Array(w + change)})
            return Message(RecordDict({"arrays": arrays, "m": MetricRecord({**metrics})}), reply_to=message)
        return Message(RecordDict({"m": MetricRecord({"w": float(w[0]), **metrics})}), reply_to=message)

    return answer


def start() -> ArrayRecord:
    return ArrayRecord({"w": Array(np.zeros(1))})
