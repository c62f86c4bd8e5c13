"""A grid in memory, and an observer that records what a strategy does."""

from collections.abc import Callable, Iterable, Iterator
from typing import Any

import numpy as np
import pytest
from flwr.app import ArrayRecord, Message, MetricRecord, RecordDict
from flwr.supercore.logger import FLOWER_LOGGER
from flwr.supercore.task_identity import TaskIdentity

from federation.flower import batches, host


class Recorder:
    """An observer that records its calls."""

    def __init__(self) -> None:
        self.starts: list[tuple[object, int]] = []
        self.trained: list[tuple[int, ArrayRecord | None, Any]] = []
        self.evaluated: list[tuple[int, Any]] = []
        self.server: list[tuple[int, Any]] = []
        self.collected: list[tuple[int, list[Any], list[Any]]] = []
        self.aggregations: list[tuple[str, bool, int]] = []
        self.begun: list[int] = []
        self.results: list[ArrayRecord] = []

    def started(self, strategy: object, num_rounds: int) -> None:
        self.starts.append((strategy, num_rounds))

    def returned(self, arrays: ArrayRecord) -> None:
        self.results.append(arrays)

    def round_begun(self, server_round: int) -> None:
        self.begun.append(server_round)

    def fit_collected(self, server_round: int, results: Any, failures: Any) -> None:
        self.collected.append((server_round, [proxy for proxy, _ in results], list(failures)))

    def aggregates(
        self, strategy: object, server_round: int, replies: Any, aggregate: Any, *, trains: bool
    ) -> Any:
        self.aggregations.append((type(strategy).__name__, trains, len(replies)))
        return aggregate(replies)

    def train_aggregated(self, server_round: int, arrays: ArrayRecord | None, metrics: Any) -> None:
        self.trained.append((server_round, arrays, metrics))

    def evaluate_aggregated(self, server_round: int, metrics: Any) -> None:
        self.evaluated.append((server_round, metrics))

    def server_evaluated(self, server_round: int, metrics: Any) -> None:
        self.server.append((server_round, metrics))


@pytest.fixture(autouse=True)
def process() -> Iterator[None]:
    before = (TaskIdentity._run_id, TaskIdentity._node_id, TaskIdentity._task_id)
    disabled = FLOWER_LOGGER.disabled
    FLOWER_LOGGER.disabled = True
    host.prepare_process(1, host.SERVER_NODE_ID)
    yield
    FLOWER_LOGGER.disabled = disabled
    TaskIdentity._run_id, TaskIdentity._node_id, TaskIdentity._task_id = before


class FakeGrid(batches.BatchGrid):
    """Six nodes that answer at once, each with its own model and number of examples."""

    def __init__(self, ndarray: Callable[[int], np.ndarray[Any, Any]]) -> None:
        self.ndarray = ndarray

    def set_run(self, run: Any) -> None: ...

    @property
    def run(self) -> Any:
        return host.make_run(1)

    def create_message(self, *args: Any, **kwargs: Any) -> Message:
        raise NotImplementedError

    def get_node_ids(self) -> Iterable[int]:
        return [11, 12, 13, 14, 15, 16]

    def _push_without_waiting(self, messages: Iterable[Message]) -> list[str]:
        raise NotImplementedError

    def _pull_arrived(self, message_ids: Iterable[str] | None) -> list[Message]:
        raise NotImplementedError

    def send_and_receive(
        self, messages: Iterable[Message], *, timeout: float | None = None
    ) -> Iterable[Message]:
        return [self.answer(message) for message in messages]

    def answer(self, message: Message) -> Message:
        node = message.metadata.dst_node_id
        content = RecordDict(
            {"metrics": MetricRecord({"num-examples": node, "loss": 0.5, "norm_bit": 1.0, "train_loss": 0.5})}
        )
        if message.metadata.message_type == "train":
            content["arrays"] = ArrayRecord([self.ndarray(node)])
        return Message(content, reply_to=message)
