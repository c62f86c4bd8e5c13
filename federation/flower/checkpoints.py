"""Checkpoints for a strategy that has its own loop in `start`.

`kept_rounds` detects the end of a round in Flower's own loop. For another loop, only the strategy knows it.
If its `start` has an argument `checkpoints` and reads its attribute `known`, it receives an instance of this
class. Under stock Flower the argument has its default, None. Other uses of that argument name are left alone.

    class MyStrategy(FedAvg):
        done = 0

        def start(self, grid, initial_arrays, num_rounds=3, timeout=3600, checkpoints=None, **others):
            # After a crash, `known` and the attributes of self are those of the last recorded round.
            result = (checkpoints and checkpoints.known) or Result(arrays=initial_arrays)
            while self.done < num_rounds:
                self.done += 1
                messages = self.configure_train(self.done, result.arrays, ConfigRecord(), grid)
                replies = grid.send_and_receive(messages, timeout=timeout)
                result.arrays, metrics = self.aggregate_train(self.done, replies)
                if checkpoints:
                    checkpoints.reached(self.done, result)
            return result

Everything that the next round needs must be in `result` or in attributes of the strategy. FedBuff shows how
to report messages that are still unanswered.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Iterable
from typing import Any, Final

from flwr.serverapp.strategy import Result

from federation.flower import kept_rounds, randomness

ARGUMENT: Final = "checkpoints"
"""The parameter of a `start` method that accepts checkpoints."""

_RESULT_ATTRIBUTE: Final = "known"


class Checkpoints:
    """The known result of a start, and the method with which the strategy reports its progress."""

    def __init__(self, keeper: kept_rounds.Keeper, past: kept_rounds.Past) -> None:
        """Continue from `past`. The strategy's own attributes have been restored already."""
        self._keeper = keeper
        self.known: Result | None = None
        """The result up to the point from which this start continues; None for a start from the beginning.
        The strategy first sends the messages that were under way again, in one call.
        """
        if past.round:
            metrics = past.roots["metrics"]
            self.known = Result(
                past.roots["arrays"], metrics["train"], metrics["evaluate"], metrics["server"]
            )

    def reached(self, server_round: int, result: Result, under_way: Iterable[str] = ()) -> None:
        """Report that a round is over, so that everything later depends only on the strategy's attributes.

        under_way: the ids of messages whose replies were not fetched, in the order in which they would be
            sent again.
        """
        metrics = {
            "train": result.train_metrics_clientapp,
            "evaluate": result.evaluate_metrics_clientapp,
            "server": result.evaluate_metrics_serverapp,
        }
        roots = {"arrays": result.arrays, "metrics": metrics, "generators": randomness.generators()}
        self._keeper.ended(server_round, roots, under_way)


def are_taken(method: Callable[..., Any], bound: inspect.BoundArguments) -> bool:
    """Whether a `start` method with these arguments accepts checkpoints."""
    code = getattr(inspect.unwrap(method), "__code__", None)
    asks = code is not None and _RESULT_ATTRIBUTE in code.co_names
    return asks and ARGUMENT in bound.arguments and bound.arguments[ARGUMENT] is None


def start(
    method: Callable[..., Any], bound: inspect.BoundArguments, keeper: kept_rounds.Keeper, evaluate_fn: object
) -> Any:
    """Call a `start` method that accepts checkpoints, with its arguments and the checkpoints.

    evaluate_fn: the app's own function; the one in the arguments may be a wrapper of it.
    """
    arguments = bound.arguments
    roots = kept_rounds.roots_of(arguments, evaluate_fn)
    past = keeper.begins(roots, arguments.get("num_rounds") or 0, sends_again=True)
    saved_round = None
    if past is not None:
        arguments[ARGUMENT] = checkpoints = Checkpoints(keeper, past)
        saved_round = checkpoints.known
        if past.round:
            randomness.restore_generators(past.roots["generators"])
    try:
        return method(*bound.args, **bound.kwargs)
    except kept_rounds.RoundsOver:
        if saved_round is None:
            raise
        return saved_round  # the strategy has continued this result
