"""FedBuff: federated learning without rounds, for clients that are slow, or join and leave.

In a round all clients wait for the slowest. Here each client trains at its own speed. After `buffer_size`
updates, from any clients, the server makes the next version of the model, and a client that has answered
continues with the newest version. Updates that were computed from older versions have less weight. This is an
ordinary Flower strategy for any Grid.

Its decisions depend only on the replies, in the order of the Grid, and on the process's random generator, not
on a clock. So if the Grid gives the same replies after a crash, and the generator is seeded, the model is the
same. With `Checkpoints` it need not repeat the earlier versions.

Source: FedBuff, Nguyen et al. 2022, arXiv:2106.06639, algorithm 1.
"""

from __future__ import annotations

import random
import time
from collections.abc import Callable, Iterable, Sequence
from logging import INFO
from typing import Any, Protocol

import numpy as np
from flwr.app import Array, ArrayRecord, ConfigRecord, Message, MessageType, MetricRecord, RecordDict
from flwr.common import log
from flwr.serverapp import Grid
from flwr.serverapp.strategy import FedAvg, Result

FIRST_PAUSE_SECONDS = 0.01
LONGEST_PAUSE_SECONDS = 0.5
"""The longest pause between checks for replies or nodes. A slow client needs seconds for an update anyway."""

AggregateMetrics = Callable[[list[RecordDict], str], MetricRecord]
Evaluate = Callable[[int, ArrayRecord], MetricRecord | None]


class Checkpoints(Protocol):
    """Records the progress of a start. The host that runs the app may provide an implementation."""

    known: Result | None
    """The result up to the point from which this start continues, with the strategy's state restored; None
    for a start from the beginning.
    """

    def reached(self, server_round: int, result: Result, under_way: Iterable[str] = ()) -> None:
        """Called when a version is complete. `under_way` are the messages that are sent again if the start
        continues from here.
        """
        ...


_Asked = tuple[int, int, str, RecordDict]
"""A message that is under way: its node, the model version in it, its type, and its content."""


class FedBuff(FedAvg):
    """Buffered asynchronous aggregation.

    buffer_size: updates that make one version of the model; K in the paper.
    server_learning_rate: the factor for the mean update; above 0.
    concurrency: clients that train at the same time; None: all clients.
    staleness_exponent: a in an update's weight, (1 + staleness) ** -a; 0.5 is the paper's 1 / sqrt(1 + s).
        The staleness is the number of versions made since the one that the client received.
    evaluate_every: idle clients evaluate every this many versions, and the last version; None: only the last
        one.
    maximum_failures: this many error replies in a row, from any clients, end the training.
    The other arguments are those of FedAvg. weighted_by_key applies to metrics only: apart from staleness,
    all updates have the same weight, independent of their examples.

    Raises: ValueError if a number is out of its range.
    """

    _unordered_sets = ("_busy", "_resting")  # see object_state.UNORDERED

    def __init__(
        self,
        buffer_size: int = 10,
        server_learning_rate: float = 1.0,
        concurrency: int | None = None,
        staleness_exponent: float = 0.5,
        evaluate_every: int | None = None,
        maximum_failures: int = 100,
        fraction_evaluate: float = 1.0,
        min_evaluate_nodes: int = 1,
        min_available_nodes: int = 1,
        weighted_by_key: str = "num-examples",
        arrayrecord_key: str = "arrays",
        configrecord_key: str = "config",
        train_metrics_aggr_fn: AggregateMetrics | None = None,
        evaluate_metrics_aggr_fn: AggregateMetrics | None = None,
    ) -> None:
        super().__init__(
            fraction_evaluate=fraction_evaluate,
            min_evaluate_nodes=min_evaluate_nodes,
            min_available_nodes=min_available_nodes,
            weighted_by_key=weighted_by_key,
            arrayrecord_key=arrayrecord_key,
            configrecord_key=configrecord_key,
            train_metrics_aggr_fn=train_metrics_aggr_fn,
            evaluate_metrics_aggr_fn=evaluate_metrics_aggr_fn,
        )
        integer_settings = {
            "buffer_size": buffer_size, "concurrency": concurrency, "evaluate_every": evaluate_every,
            "maximum_failures": maximum_failures,
        }  # fmt: skip
        for name, value in integer_settings.items():
            if value is not None and value < 1:
                raise ValueError(f"{name} is {value}, it must be at least 1")
        if not server_learning_rate > 0:
            raise ValueError(f"server_learning_rate is {server_learning_rate}, it must be above 0")
        if not staleness_exponent >= 0:
            raise ValueError(f"staleness_exponent is {staleness_exponent}, it must be at least 0")
        self.buffer_size = buffer_size
        self.server_learning_rate = server_learning_rate
        self.concurrency = concurrency
        self.staleness_exponent = staleness_exponent
        self.evaluate_every = evaluate_every
        self.maximum_failures = maximum_failures
        self._begin(ArrayRecord())

    def _begin(self, arrays: ArrayRecord) -> None:
        self._version = 0
        self._models: dict[int, ArrayRecord] = {0: arrays}  # models on which clients may still be training
        self._asked: dict[str, _Asked] = {}  # by message id: under way or in the buffer
        self._busy: set[int] = set()
        # nodes whose last reply was an error; they pause until the next version
        self._resting: set[int] = set()
        self._buffer: list[Message] = []
        self._failures = 0

    def summary(self) -> None:
        """Log the settings."""
        at_work = "all" if self.concurrency is None else str(self.concurrency)
        log(INFO, "\t├──> Buffer: %s updates, %s clients at work", self.buffer_size, at_work)
        log(INFO, "\t├──> Server learning rate: %s", self.server_learning_rate)
        log(INFO, "\t├──> Weight of an update: (1 + staleness) ** -%s", self.staleness_exponent)
        log(INFO, "\t└──> Minimum available nodes: %s", self.min_available_nodes)

    # -- the loop --------------------------------------------------------------------------------

    def start(
        self,
        grid: Grid,
        initial_arrays: ArrayRecord,
        num_rounds: int = 3,
        timeout: float = 3600,
        train_config: ConfigRecord | None = None,
        evaluate_config: ConfigRecord | None = None,
        evaluate_fn: Evaluate | None = None,
        should_stop: Callable[[int, Result], bool] | None = None,
        checkpoints: Checkpoints | None = None,
    ) -> Result:
        """Make `num_rounds` versions of the model. A version corresponds to a round of Flower's other
        strategies.

        timeout: how many seconds a client may take for an update. Later updates are ignored.
        should_stop: is called after each version, and makes it the last one by returning True.

        Raises: RuntimeError after too many error replies in a row.
        """
        log(INFO, "Starting %s: %s versions of the model", type(self).__name__, num_rounds)
        self.summary()
        # Keep the given objects, even if they are empty, so that an app can add values to them later.
        train_config = ConfigRecord() if train_config is None else train_config
        evaluate_config = ConfigRecord() if evaluate_config is None else evaluate_config
        saved_round = None if checkpoints is None else checkpoints.known
        result = saved_round or Result(arrays=initial_arrays)
        if saved_round is None:
            self._begin(initial_arrays)
            self._evaluate_here(result, evaluate_fn)
        else:
            self._ask_again(grid, timeout)
        saved_version = self._version
        last_version = num_rounds
        while self._version < last_version:
            if checkpoints is not None and self._version > saved_version and not self._buffer:
                checkpoints.reached(self._version, result, tuple(self._asked))
                saved_version = self._version
            self._fill(grid, train_config, timeout)
            for reply in self._next_replies(grid):
                self._take(reply)
                if len(self._buffer) < self.buffer_size or self._version == last_version:
                    continue
                previous_version = self._version
                self._step(result)
                self._evaluate_here(result, evaluate_fn)
                if is_evaluated := self._evaluates(num_rounds):
                    self._evaluate_there(grid, result, evaluate_config, timeout)
                if should_stop and self._version > previous_version and should_stop(self._version, result):
                    last_version = self._version
                    if not is_evaluated:
                        self._evaluate_there(grid, result, evaluate_config, timeout)
        log(INFO, "%s has made its last version", type(self).__name__)
        return result

    def configure_train(
        self, server_round: int, arrays: ArrayRecord, config: ConfigRecord, grid: Grid
    ) -> Iterable[Message]:
        """Choose idle nodes until `concurrency` clients are training. Return a message with the model for
        each.
        """
        connected = list(grid.get_node_ids())
        if len(connected) < self.min_available_nodes:
            return []
        idle = sorted(set(connected) - self._busy)
        rested = [node for node in idle if node not in self._resting]
        if not rested and not self._busy:
            rested = idle  # if all idle nodes have failed, use them again
        concurrency = len(connected) if self.concurrency is None else self.concurrency
        chosen = random.sample(rested, max(0, min(concurrency - len(self._busy), len(rested))))
        # Copy the config, because the next version's values must not change messages that are under way.
        round_config = ConfigRecord({**config, "server-round": server_round})
        record = RecordDict({self.arrayrecord_key: arrays, self.configrecord_key: round_config})
        return self._construct_messages(record, chosen, MessageType.TRAIN)

    def _fill(self, grid: Grid, config: ConfigRecord, timeout: float) -> None:
        """Send training messages to idle nodes. If no client is training, wait for one."""
        pause = FIRST_PAUSE_SECONDS
        while True:
            messages = list(
                self.configure_train(self._version + 1, self._models[self._version], config, grid)
            )
            for message in messages:
                message.metadata.ttl = timeout
            if messages:
                for message_id, message in zip(grid.push_messages(messages), messages, strict=True):
                    metadata = message.metadata
                    self._asked[message_id] = (
                        metadata.dst_node_id, self._version, metadata.message_type, _as_sent(message.content),
                    )  # fmt: skip
                    self._busy.add(metadata.dst_node_id)
            if self._busy:
                return
            time.sleep(pause)
            pause = min(2 * pause, LONGEST_PAUSE_SECONDS)

    def _ask_again(self, grid: Grid, timeout: float) -> None:
        """Send the messages that were under way again. Their clients may already have the replies."""
        outstanding = list(self._asked.values())
        if not outstanding:
            return
        messages = [Message(content, node, kind) for node, _, kind, content in outstanding]
        for message in messages:
            message.metadata.ttl = timeout
        self._asked = dict(zip(grid.push_messages(messages), outstanding, strict=True))

    def _next_replies(self, grid: Grid) -> Sequence[Message]:
        """Wait for at least one reply. Return the replies sorted by node, independent of the Grid's order."""
        buffered = {reply.metadata.reply_to_message_id for reply in self._buffer}
        awaited, pause = (
            [message_id for message_id in self._asked if message_id not in buffered],
            FIRST_PAUSE_SECONDS,
        )
        while not (replies := list(grid.pull_messages(awaited))):
            time.sleep(pause)
            pause = min(2 * pause, LONGEST_PAUSE_SECONDS)
        return sorted(replies, key=lambda reply: reply.metadata.src_node_id)

    def _take(self, reply: Message) -> None:
        """Add an update to the buffer. A node that sent an error pauses, and another one gets
        work instead.
        """
        node, *_ = self._asked[reply.metadata.reply_to_message_id]
        self._busy.discard(node)
        if not reply.has_error():
            self._failures = 0
            self._buffer.append(reply)
            return
        del self._asked[reply.metadata.reply_to_message_id]
        self._resting.add(node)
        self._failures += 1
        log(INFO, "%s: node %s sent an error: %s", type(self).__name__, node, reply.error.reason)
        if self._failures >= self.maximum_failures:
            raise RuntimeError(
                f"{self._failures} replies in a row were errors, the last one of node {node}: "
                f"{reply.error.reason}"
            )

    def _step(self, result: Result) -> None:
        """Make the next version of the model from the buffer."""
        number = self._version + 1
        arrays, metrics = self.aggregate_train(number, self._buffer)
        for reply in self._buffer:
            del self._asked[reply.metadata.reply_to_message_id]
        self._buffer = []
        if arrays is None:
            return  # no update was usable, so the version stays the same
        self._version, self._models[number] = number, arrays
        needed = {version for _, version, _, _ in self._asked.values()} | {number}
        self._models = {version: model for version, model in self._models.items() if version in needed}
        self._resting.clear()
        result.arrays = arrays
        if metrics is not None:
            result.train_metrics_clientapp[number] = metrics

    # -- aggregation -----------------------------------------------------------------

    def aggregate_train(
        self, server_round: int, replies: Iterable[Message]
    ) -> tuple[ArrayRecord | None, MetricRecord | None]:
        """Apply the weighted mean of the updates to the model. Each update is the difference to the model
        that its client received.

        Invariant: model + server_learning_rate * sum(weight(staleness) * update) / number of updates.
        Invariant: the order of the replies does not matter.
        """
        valid, _ = self._check_and_log_replies(replies, is_train=True)
        if not valid:
            return None, None
        numbers = {message_id: number for number, message_id in enumerate(self._asked)}
        if any(reply.metadata.reply_to_message_id not in numbers for reply in valid):
            raise RuntimeError("FedBuff runs by its own `start`; another strategy cannot be put around it")
        valid.sort(
            key=lambda reply: (reply.metadata.src_node_id, numbers[reply.metadata.reply_to_message_id])
        )
        moved: dict[str, np.ndarray[Any, Any]] = {}
        for reply in valid:
            _, version, _, _ = self._asked[reply.metadata.reply_to_message_id]
            base = self._models[version]
            weight = float(1 + self._version - version) ** -self.staleness_exponent
            for record in reply.content.array_records.values():
                for name, array in record.items():
                    update = np.asarray(array.numpy(), np.float64) - base[name].numpy()
                    moved[name] = moved[name] + weight * update if name in moved else weight * update
        rate, model = self.server_learning_rate / len(valid), self._models[self._version]
        arrays = {name: _moved(model[name], rate * by) for name, by in moved.items()}
        metrics = self.train_metrics_aggr_fn([reply.content for reply in valid], self.weighted_by_key)
        return ArrayRecord({name: arrays.get(name, array) for name, array in model.items()}), metrics

    # -- evaluation ------------------------------------------------------------------------------

    def _evaluates(self, num_rounds: int) -> bool:
        last = self._version == num_rounds
        return last or (self.evaluate_every is not None and self._version % self.evaluate_every == 0)

    def _evaluate_here(self, result: Result, evaluate_fn: Evaluate | None) -> None:
        if evaluate_fn and (metrics := evaluate_fn(self._version, result.arrays)) is not None:
            result.evaluate_metrics_serverapp[self._version] = metrics

    def _evaluate_there(self, grid: Grid, result: Result, config: ConfigRecord, timeout: float) -> None:
        messages = list(self.configure_evaluate(self._version, result.arrays, config, grid))
        replies = grid.send_and_receive(messages, timeout=timeout) if messages else []
        metrics = self.aggregate_evaluate(self._version, replies)
        if metrics is not None:
            result.evaluate_metrics_clientapp[self._version] = metrics

    def configure_evaluate(
        self, server_round: int, arrays: ArrayRecord, config: ConfigRecord, grid: Grid
    ) -> Iterable[Message]:
        """Choose among idle nodes. A node that is training would only answer after that."""
        if self.fraction_evaluate == 0.0:
            return []
        idle_nodes = sorted(set(grid.get_node_ids()) - self._busy)
        size = max(int(len(idle_nodes) * self.fraction_evaluate), self.min_evaluate_nodes)
        chosen = random.sample(idle_nodes, min(size, len(idle_nodes)))
        round_config = ConfigRecord({**config, "server-round": server_round})
        record = RecordDict({self.arrayrecord_key: arrays, self.configrecord_key: round_config})
        return self._construct_messages(record, chosen, MessageType.EVALUATE)


def _as_sent(content: RecordDict) -> RecordDict:
    """Copy a message's content, because an app may change its config for the next message."""
    return RecordDict(
        {
            name: record if isinstance(record, ArrayRecord) else record.copy()
            for name, record in content.items()
        }
    )


def _moved(array: Array, by: np.ndarray[Any, Any]) -> Array:
    """Return the array after the step, with its original type."""
    old = array.numpy()
    new = old + by
    return Array(np.asarray(new if np.issubdtype(old.dtype, np.inexact) else np.rint(new), old.dtype))
