"""Resumes Flower's own round loop after a snapshot, without repeating the rounds before it.

`Strategy.start` keeps its results in local variables, which other code cannot set. But it uses the strategy
only through four methods and an evaluation function. `Rounds` takes the strategy's place: it passes each call
on, records the result, and reports the end of each round. After a restart from a snapshot it answers the
calls of earlier rounds with the recorded results, without sending messages or running the app's code. In the
same way the loop can be extended: if the keeper wants more rounds, the loop starts again and skips the rounds
that are done.

This applies only to Flower's own `start`. An app with its own loop in `start` is not changed.

FedBuff cannot be extended, because it evaluates its last version differently. Neither can a training with an
epsilon, because that covers the whole training.
"""

from __future__ import annotations

import dataclasses
import functools
import inspect
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final, Protocol

from flwr.app import ArrayRecord, ConfigRecord, Message, MetricRecord
from flwr.serverapp import Grid
from flwr.serverapp.strategy import Result, Strategy

from federation.flower import randomness

STRATEGY_METHODS: Final = frozenset(
    {"configure_train", "aggregate_train", "configure_evaluate", "aggregate_evaluate", "summary"}
)
"""The methods that Flower's loop calls on a strategy. If a version of Flower calls others, no rounds are
recorded.
"""
START_PARAMETERS: Final = frozenset(
    {"self", "grid", "initial_arrays", "num_rounds", "timeout", "train_config", "evaluate_config"}
    | {"evaluate_fn", "should_stop"}
)
"""The parameters of `start` that snapshots account for. A further callback could keep state of its own."""
SHOULD_STOP: Final = "should_stop"
"""`start` calls this argument after each round, and ends if it returns True."""


@dataclasses.dataclass(frozen=True)
class Past:
    """The last known round of a start, and the objects that `Keeper.ended` received for it."""

    round: int = 0
    roots: Mapping[str, Any] = dataclasses.field(default_factory=dict)


class RoundsOver(BaseException):
    """Ends a strategy's loop before its last round. `start` then returns the result until now.

    It is not an Exception, so that an app that catches all exceptions does not continue.
    """


class Keeper(Protocol):
    """Records rounds. Its methods are called on the thread that called `start`."""

    def begins(
        self, roots: Mapping[str, object], num_rounds: int, *, sends_again: bool = False
    ) -> Past | None:
        """Called when a start begins with these objects. Return its known rounds, or None to record nothing.

        If rounds are known, the objects in `roots` have been restored to their state at that time.
        sends_again: whether messages may be under way at the end of a round. If the start continues from
            there, it first sends them again.
        """
        ...

    def ended(self, server_round: int, roots: Mapping[str, object], under_way: Iterable[str] = ()) -> None:
        """Called at the end of each round but the last, with the objects on which the next rounds depend.

        under_way: the ids of messages that would be sent again, in order.
        """
        ...

    def after(self, num_rounds: int) -> int:
        """Called after `num_rounds` rounds. Return the new total number of rounds, or the same
        number to end.
        """
        ...


class Rounds:
    """Takes the place of a strategy in Flower's loop. See the module's docstring."""

    def __init__(self, strategy: Strategy, keeper: Keeper, past: Past) -> None:
        """Pass calls on to `strategy`, except those of the rounds in `past`."""
        self._strategy, self._keeper, self._past = strategy, keeper, past
        self._restored = self._last_skipped = (
            past.round or -1
        )  # the evaluation before the first round has number 0
        self._arrays: ArrayRecord | None = past.roots.get("arrays")
        self._metrics: dict[str, dict[int, Any]] = past.roots.get(
            "metrics", {"train": {}, "evaluate": {}, "server": {}}
        )
        self.is_stopped = False
        """Whether the app's `should_stop` has ended the loop."""

    def summary(self) -> None:
        self._strategy.summary()

    def result(self) -> Result:
        """Return what `start` returns if the loop ends after the newest round."""
        metrics = self._metrics
        return Result(self._arrays or ArrayRecord(), metrics["train"], metrics["evaluate"], metrics["server"])

    def skip(self, num_rounds: int) -> None:
        """Skip this many rounds, because the loop is called again with more rounds."""
        self._last_skipped = num_rounds

    def configure_train(
        self, server_round: int, arrays: ArrayRecord, config: ConfigRecord, grid: Grid
    ) -> Iterable[Message]:
        """Report that the previous round is over, and pass the call on."""
        if server_round <= self._last_skipped:
            return []
        if server_round == self._restored + 1:
            randomness.restore_generators(self._past.roots["generators"])
        elif server_round > 1:
            self._keeper.ended(
                server_round - 1,
                {"arrays": self._arrays, "metrics": self._metrics, "generators": randomness.generators()},
            )
        return self._strategy.configure_train(server_round, arrays, config, grid)

    def aggregate_train(
        self, server_round: int, replies: Iterable[Message]
    ) -> tuple[ArrayRecord | None, MetricRecord | None]:
        if server_round <= self._last_skipped:
            # The loop uses the newest arrays that it received.
            arrays = self._arrays if server_round == self._last_skipped else None
            return arrays, self._metrics["train"].get(server_round)
        arrays, metrics = self._strategy.aggregate_train(server_round, replies)
        if arrays is not None:
            self._arrays = arrays
        self._record("train", server_round, metrics)
        return arrays, metrics

    def configure_evaluate(
        self, server_round: int, arrays: ArrayRecord, config: ConfigRecord, grid: Grid
    ) -> Iterable[Message]:
        if server_round <= self._last_skipped:
            return []
        return self._strategy.configure_evaluate(server_round, arrays, config, grid)

    def aggregate_evaluate(self, server_round: int, replies: Iterable[Message]) -> MetricRecord | None:
        if server_round > self._last_skipped:
            self._record("evaluate", server_round, self._strategy.aggregate_evaluate(server_round, replies))
        return self._metrics["evaluate"].get(server_round)

    def evaluate(
        self, evaluate_fn: Callable[..., Any], server_round: int, arrays: ArrayRecord
    ) -> MetricRecord | None:
        if server_round > self._last_skipped:
            self._record("server", server_round, evaluate_fn(server_round, arrays))
        return self._metrics["server"].get(server_round)

    def should_stop(self, callback: Callable[[int, Result], bool], server_round: int, result: Result) -> bool:
        """The app has seen the skipped rounds before, and a snapshot has what it remembers of them."""
        if server_round > self._last_skipped:
            self.is_stopped = callback(server_round, result)
        return self.is_stopped

    def _record(self, kind: str, server_round: int, metrics: object) -> None:
        if metrics is not None:
            self._metrics[kind][server_round] = metrics


def is_flowers(start: Callable[..., Any]) -> bool:
    """Whether this is Flower's own `start`, and it calls only the strategy's methods that
    `Rounds` supports.
    """
    code = getattr(start, "__code__", None)
    if start.__module__ != Strategy.__module__ or code is None:
        return False
    called_methods = {name for name in code.co_names if hasattr(Strategy, name) and not name.startswith("__")}
    return called_methods == STRATEGY_METHODS


def start(
    method: Callable[..., Any], bound: inspect.BoundArguments, keeper: Keeper, evaluate_fn: object
) -> Any:
    """Call Flower's `start` with its arguments, and record its rounds with a keeper.

    evaluate_fn: the app's own function; the one in the arguments may be a wrapper of it.
    """
    arguments = bound.arguments
    strategy = arguments["self"]
    past = keeper.begins(roots_of(arguments, evaluate_fn), arguments["num_rounds"])
    if past is None:
        return method(*bound.args, **bound.kwargs)
    # Flower's loop logs the name of the class.
    rounds: Rounds = type(type(strategy).__name__, (Rounds,), {})(strategy, keeper, past)
    if arguments["evaluate_fn"]:
        arguments["evaluate_fn"] = functools.partial(rounds.evaluate, arguments["evaluate_fn"])
    if arguments.get(SHOULD_STOP):
        arguments[SHOULD_STOP] = functools.partial(rounds.should_stop, arguments[SHOULD_STOP])
    arguments["self"] = rounds
    while True:
        try:
            result = method(*bound.args, **bound.kwargs)
        except RoundsOver:
            return rounds.result()
        if rounds.is_stopped:
            return result
        played = arguments["num_rounds"]
        arguments["num_rounds"] = keeper.after(played)
        if arguments["num_rounds"] == played:
            return result
        rounds.skip(played)


def roots_of(arguments: dict[str, Any], evaluate_fn: object) -> dict[str, object]:
    """Return the objects for `Keeper.begins`. Missing configs are created, as in Flower's loop."""
    for name in ("train_config", "evaluate_config"):
        if name in arguments and arguments[name] is None:
            arguments[name] = ConfigRecord()
    names = ["train_config", "evaluate_config", "initial_arrays"]
    if arguments.get(SHOULD_STOP):  # without it, the roots are those of earlier snapshots
        names.append(SHOULD_STOP)
    return {
        "strategy": arguments["self"],
        "evaluate_fn": evaluate_fn,
        **{name: arguments.get(name) for name in names},
    }
