"""Observes a Flower strategy without changing what it does.

`install` wraps the methods of all strategy classes through which results pass, including classes that an app
defines later. The wrappers report to an observer and return the objects and exceptions of the strategy. There
are two exceptions: if replies do not fit together, the observer may replace them, and an evaluation without
any examples has no result. Only the outermost call is reported, not `super()` calls or a strategy inside a
differential-privacy wrapper.

A method gets all of its arguments, and keeps its result. One that an app calls without a round, or that
returns something else than Flower's, is not reported.

With `ModelRules`, a strategy can also start with another model, and end before its last round.

Two behaviours of Flower are changed. Its older server passes results on in the order of a set. Here they are
sorted by node id, like all replies, so that averages are bit-identical. And if an app passes no `timeout` to
`start`, the manifest decides how long it waits for replies, not Flower's default.
"""

from __future__ import annotations

import functools
import inspect
import math
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, Final, Protocol, SupportsFloat, cast

from flwr.app import Array, ArrayRecord, Message, MetricRecord
from flwr.common import Parameters
from flwr.server.strategy import Strategy as LegacyStrategy
from flwr.serverapp.strategy import Result, Strategy

from federation.api import gate_terms
from federation.flower import checkpoints, kept_rounds, method_calls
from federation.wire.encoding import npy

Metrics = Mapping[str, Any]


class Observer(Protocol):
    """Receives a strategy's results on the thread that computes them, before the app does."""

    def started(self, strategy: object, num_rounds: int) -> None:
        """Called when `strategy.start` begins. num_rounds is 0 if the arguments do not contain it.

        If an app's own `start` calls Flower's, this is called again, with the number of rounds.
        """
        ...

    def returned(self, arrays: ArrayRecord) -> None:
        """Called with the arrays that `strategy.start` returned, if any. They are the app's result."""
        ...

    def round_begun(self, server_round: int) -> None:
        """Called when a legacy strategy has chosen the clients of a round, because its messages do not
        contain the round.
        """
        ...

    def fit_collected(self, server_round: int, results: Sequence[Any], failures: Sequence[Any]) -> None:
        """Called with the results of a legacy strategy's fit, before they are aggregated."""
        ...

    def train_aggregated(
        self, server_round: int, arrays: ArrayRecord | None, metrics: Metrics | None
    ) -> None:
        """Called with the new global arrays (None if aggregation failed) and the clients'
        aggregated metrics.
        """
        ...

    def evaluate_aggregated(self, server_round: int, metrics: Metrics | None) -> None:
        """Called with the clients' aggregated evaluation metrics. A legacy strategy's loss is the metric
        `loss`.
        """
        ...

    def server_evaluated(self, server_round: int, metrics: Metrics | None) -> None:
        """Called with the result of the app's own evaluation on the server. Round 0 is before the first
        round.
        """
        ...

    def aggregates(
        self,
        strategy: object,
        server_round: int,
        replies: Sequence[Message],
        aggregate: Callable[[Sequence[Message]], Any],
        *,
        trains: bool,
    ) -> Any:
        """Called in place of an aggregation. Return `aggregate(replies)`, possibly with other replies.

        If a strategy's method calls the one of its base class, this is called for both.
        """
        ...


class ModelRules(Protocol):
    """Decides with which model strategies start, and when they end. Called on the strategy's thread."""

    def first(self, of_app: ArrayRecord | None) -> ArrayRecord | None:
        """Return the arrays with which a strategy starts, given the app's own. None: a client is asked."""
        ...

    def ends_before(self, server_round: int) -> bool:
        """Whether the strategy is over before this round, although the app requested more rounds."""
        ...


_SKIPPED: Final[Mapping[str, Any]] = {"configure_fit": [], "configure_evaluate": [], "evaluate": None}
"""What a legacy strategy returns if nothing is to be done in a round."""
_TIMEOUT: Final = "timeout"
_FLOWERS_TIMEOUT: Final = inspect.signature(Strategy.start).parameters[_TIMEOUT].default
WATCHED: Final = "__hanse_watched__"
EMPTY_TENSOR_KEY: Final = "_empty"
"""The name under which the older API sends an empty list of arrays. The self-test compares it."""


_Call = method_calls.Call


def _configure_train(rules: ModelRules, call: _Call) -> Any:
    if call.is_outermost and call.server_round is not None and rules.ends_before(call.server_round):
        raise kept_rounds.RoundsOver
    return call.run()


def _initialize(rules: ModelRules, call: _Call) -> Any:
    app_parameters = call.run()
    if not call.is_outermost or not isinstance(app_parameters, Parameters | None):
        return app_parameters
    arrays = None if app_parameters is None else arrays_of(app_parameters)
    instead = rules.first(arrays)
    return app_parameters if instead is arrays else parameters_of(instead)


def _read_pair(result: object, first_type: type) -> tuple[Any, Any] | None:
    """Return the two values of Flower's result, to which an app may have added; None for another result."""
    match result:
        case [first, Mapping() | None as metrics, *_] if first is None or isinstance(first, first_type):
            return first, metrics
    return None


def _with_loss(loss: float | None, metrics: Metrics | None) -> Metrics | None:
    joint = {} if loss is None else {"loss": loss}
    return {**joint, **(metrics or {})} or None


def _average(results: Iterable[Any]) -> Metrics:
    """Average the metrics of the older API's results, weighted by examples.

    The older strategies aggregate metrics only if the app provides a function for it. Without this, the
    status would have no metrics.
    """
    sums: dict[str, float] = {}
    weights: dict[str, float] = {}
    for result in results:
        for name, value in (result.metrics or {}).items():
            if isinstance(value, int | float) and math.isfinite(value) and result.num_examples:
                sums[name] = sums.get(name, 0.0) + result.num_examples * value
                weights[name] = weights.get(name, 0.0) + result.num_examples
    return {name: sums[name] / weights[name] for name in sums}


def _node_id(result: Any) -> int:
    return int(getattr(result[0], "node_id", 0)) if isinstance(result, tuple) else 0


def arrays_of(parameters: Parameters) -> ArrayRecord:
    """Return a legacy strategy's parameters as arrays named "0", "1", ... Their bytes are not copied.

    Legacy parameters have neither shape nor dtype. If they are .npy files, both are read from the headers.
    """
    record = ArrayRecord()
    for index, tensor in enumerate(parameters.tensors):
        dtype, shape = _described(tensor, parameters.tensor_type)
        record[str(index)] = Array(dtype, shape, parameters.tensor_type, tensor)
    if not parameters.tensors:
        record[EMPTY_TENSOR_KEY] = Array("", (), parameters.tensor_type, b"")
    return record


def parameters_of(arrays: ArrayRecord | None) -> Parameters | None:
    """Return arrays as a legacy strategy's parameters, in their order."""
    if arrays is None:
        return None
    kinds = {array.stype for array in arrays.values()}
    return Parameters([array.data for array in arrays.values()], kinds.pop() if kinds else npy.SERIALIZATION)


def _described(tensor: bytes, tensor_type: str) -> tuple[str, tuple[int, ...]]:
    if tensor_type != npy.SERIALIZATION:
        return "", ()
    try:
        header = npy.read_header(tensor[: npy.MAXIMUM_HEADER_BYTES])
    except ValueError:
        return "", ()
    return str(header.dtype), header.shape


class Watch:
    """The wrappers around the strategy classes of this process, until `remove` is called."""

    def __init__(
        self,
        observer: Observer,
        keeper: kept_rounds.Keeper | None = None,
        rules: ModelRules | None = None,
    ) -> None:
        """Wrap all existing strategy classes, and all that are defined later."""
        self._observer = observer
        self._keeper = keeper
        self._rules = rules
        self._skips = False
        """Whether a legacy strategy is over. Flower's older server still asks it in each round."""
        self._local = threading.local()
        self._undo: list[Callable[[], None]] = []
        self._handlers: dict[type, dict[str, Callable[[_Call], Any]]] = {
            Strategy: {
                "start": self._start,
                "aggregate_train": self._aggregate,
                "aggregate_evaluate": self._aggregate,
            },
            LegacyStrategy: {
                **dict.fromkeys(_SKIPPED, self._legacy_step),
                "aggregate_fit": self._legacy_aggregate,
                "aggregate_evaluate": self._legacy_aggregate,
            },
        }
        if rules is not None:
            self._handlers[Strategy]["configure_train"] = functools.partial(_configure_train, rules)
            self._handlers[LegacyStrategy]["initialize_parameters"] = functools.partial(_initialize, rules)
        for base in self._handlers:
            for cls in _family(base):
                self._wrap_class(base, cls)
            self._wrap_later_classes(base)

    def remove(self) -> None:
        """Restore the original methods of the classes."""
        while self._undo:
            self._undo.pop()()

    def _wrap_later_classes(self, base: type) -> None:
        def init_subclass(cls: type[Any], /, **kwargs: Any) -> None:
            super(base, cls).__init_subclass__(**kwargs)  # type: ignore[arg-type]  # base is a class
            self._wrap_class(base, cls)

        self._replace(base, "__init_subclass__", classmethod(init_subclass))

    def _wrap_class(self, base: type, cls: type) -> None:
        for name, handler in self._handlers[base].items():
            if (method := _method_to_wrap(base, cls, name)) is not None:
                self._replace(cls, name, self._wrapper(name, method, handler))

    def _replace(self, cls: type, name: str, value: Any) -> None:
        missing = object()
        original = cls.__dict__.get(name, missing)
        setattr(cls, name, value)

        def undo() -> None:
            if original is missing:
                delattr(cls, name)
            else:
                setattr(cls, name, original)

        self._undo.append(undo)

    def _wrapper(self, name: str, method: Callable[..., Any], handler: Callable[[_Call], Any]) -> Any:
        @functools.wraps(method)
        def wrapper(*args: Any, **kwargs: Any) -> Any:
            is_inside = getattr(self._local, name, False)
            setattr(self._local, name, True)
            try:
                return handler(_Call(name, method, args, kwargs, is_outermost=not is_inside))
            finally:
                setattr(self._local, name, is_inside)

        setattr(wrapper, WATCHED, True)
        return wrapper

    @property
    def _result(self) -> Result:
        """What `start` returns if the strategy is over before its last round."""
        return getattr(self._local, "result", None) or Result()

    def _aggregate(self, call: _Call) -> Any:
        trains = call.name == "aggregate_train"
        server_round, replies = call.server_round, call.read(2, "replies")
        if server_round is None or not isinstance(replies, Iterable):
            return call.run()
        if isinstance(replies, Iterator):
            call = call.replace(2, "replies", replies := list(replies))
        messages = replies if isinstance(replies, list) else list(replies)

        def aggregate(usable: Sequence[Message]) -> Any:
            return (call if usable is messages else call.replace(2, "replies", usable)).run()

        if all(isinstance(reply, Message) for reply in messages):
            result = self._observer.aggregates(call.args[0], server_round, messages, aggregate, trains=trains)
        else:
            result = call.run()
        if not call.is_outermost:
            return result
        self._local.announced = 0  # a nested start counts its rounds from 1 again
        if trains and (pair := _read_pair(result, ArrayRecord)):
            arrays, metrics = pair
            if arrays is not None:
                self._result.arrays = arrays
            if metrics is not None:
                self._result.train_metrics_clientapp[server_round] = metrics
            self._observer.train_aggregated(server_round, arrays, metrics)
        elif not trains and isinstance(result, Mapping | None):
            if result is not None:
                self._result.evaluate_metrics_clientapp[server_round] = cast(MetricRecord, result)
            self._observer.evaluate_aggregated(server_round, result)
        return result

    def _legacy_step(self, call: _Call) -> Any:
        server_round = call.server_round
        if not call.is_outermost or server_round is None:
            return call.run()
        if call.name == "configure_fit" and self._rules is not None:
            self._skips = self._rules.ends_before(server_round)
        if self._skips:
            return _SKIPPED[call.name]
        result = call.run()
        if call.name == "configure_fit":
            self._observer.round_begun(server_round)
        elif call.name == "evaluate" and (pair := _read_pair(result, SupportsFloat)):
            self._observer.server_evaluated(server_round, _with_loss(*pair))
        return result

    def _legacy_aggregate(self, call: _Call) -> Any:
        trains = call.name == "aggregate_fit"
        server_round, results, failures = call.server_round, call.read(2, "results"), call.read(3, "failures")
        if server_round is None or not isinstance(results, Sequence):
            return call.run()
        of_clients: Metrics = {}
        if call.is_outermost:
            if isinstance(results, list):
                results.sort(key=_node_id)
            if trains:
                self._observer.fit_collected(
                    server_round, results, failures if isinstance(failures, Sequence) else ()
                )
            of_clients = _average(reply for _, reply in results)
        try:
            result = call.run()
        except ZeroDivisionError:
            if any(reply.num_examples for _, reply in results):
                raise
            result = None, {}
        pair = _read_pair(result, Parameters if trains else SupportsFloat) if call.is_outermost else None
        if pair is not None and trains:
            parameters, metrics = pair
            arrays = None if parameters is None else arrays_of(parameters)
            self._observer.train_aggregated(server_round, arrays, metrics or of_clients)
        elif pair is not None:
            loss, metrics = pair
            self._observer.evaluate_aggregated(server_round, _with_loss(loss, metrics or of_clients))
        return result

    def _start(self, call: _Call) -> Any:
        try:
            bound = inspect.signature(call.method).bind(*call.args, **call.kwargs)
        except TypeError:
            return call.run()  # raises the error that the app would see anyway
        is_chosen = _TIMEOUT in bound.arguments
        bound.apply_defaults()
        if not is_chosen and bound.arguments.get(_TIMEOUT) == _FLOWERS_TIMEOUT:
            bound.arguments[_TIMEOUT] = gate_terms.LONGEST_ROUND_SECONDS
        arguments = _arguments(bound)
        num_rounds = int(arguments.get("num_rounds", {"num_rounds": 0})["num_rounds"] or 0)
        if call.is_outermost or (num_rounds and not self._local.announced):
            self._local.announced = num_rounds
            self._observer.started(bound.args[0], num_rounds)
        app_evaluation = None
        self._local.result = Result()
        if self._rules is not None and "initial_arrays" in arguments:
            holder = arguments["initial_arrays"]
            holder["initial_arrays"] = self._rules.first(holder["initial_arrays"])
            self._result.arrays = holder["initial_arrays"]
        if "evaluate_fn" in arguments:
            holder = arguments["evaluate_fn"]
            app_evaluation = unwatched(holder["evaluate_fn"])
            holder["evaluate_fn"] = self._evaluating(holder["evaluate_fn"])
        try:
            if self._keeper is not None and kept_rounds.is_flowers(call.method):
                result = kept_rounds.start(call.method, bound, self._keeper, app_evaluation)
            elif self._keeper is not None and checkpoints.are_taken(call.method, bound):
                result = checkpoints.start(call.method, bound, self._keeper, app_evaluation)
            else:
                result = call.method(*bound.args, **bound.kwargs)
        except kept_rounds.RoundsOver:
            result = self._result
        else:
            if kept_rounds.is_flowers(call.method):
                self._local.initial_arrays = bound.arguments["initial_arrays"]
        if call.is_outermost:
            # Flower's loop returns its initial arrays if no round has made any. They are no trained model.
            initial_arrays = vars(self._local).pop("initial_arrays", None)
            if isinstance(result, Result) and len(result.arrays) and result.arrays is not initial_arrays:
                self._observer.returned(result.arrays)
        return result

    def _evaluating(self, evaluate_fn: Any) -> Any:
        if not evaluate_fn or getattr(evaluate_fn, WATCHED, False):
            return evaluate_fn

        def evaluating(*args: Any, **kwargs: Any) -> Any:
            result = evaluate_fn(*args, **kwargs)
            server_round = method_calls.as_round(
                kwargs.get("server_round", next(iter((*args, *kwargs.values())), None))
            )
            if server_round is None or not isinstance(result, Mapping | None):
                return result
            if result is not None:
                self._result.evaluate_metrics_serverapp[server_round] = cast(MetricRecord, result)
            self._observer.server_evaluated(server_round, result)
            return result

        setattr(evaluating, WATCHED, True)
        evaluating.__wrapped__ = evaluate_fn  # type: ignore[attr-defined]
        return evaluating


def install(
    observer: Observer, keeper: kept_rounds.Keeper | None = None, rules: ModelRules | None = None
) -> Watch:
    """Report everything that this process's strategies do to `observer`, until `remove` is called.

    keeper: records the rounds of Flower's own loop.
    rules: may replace the first model and end strategies early.
    """
    return Watch(observer, keeper, rules)


def unwatched(function: Any) -> Any:
    """Return the app's own function without the wrappers of this module."""
    while getattr(function, WATCHED, False):
        function = function.__wrapped__
    return function


def _family(base: type) -> Iterator[type]:
    visited: set[type] = set()
    waiting = [base]
    while waiting:
        cls = waiting.pop()
        if cls not in visited:
            visited.add(cls)
            yield cls
            waiting.extend(cls.__subclasses__())


def _method_to_wrap(base: type, cls: type, name: str) -> Callable[..., Any] | None:
    """Return the method that `cls` defines: its own, or one of a mixin outside the strategy classes."""
    for owner in cls.__mro__:
        if name in owner.__dict__:
            if owner is not cls and issubclass(owner, base):
                return None
            method = owner.__dict__[name]
            abstract = getattr(method, "__isabstractmethod__", False)
            watched = getattr(method, WATCHED, False)
            return method if inspect.isfunction(method) and not abstract and not watched else None
    return None


def _arguments(bound: inspect.BoundArguments) -> dict[str, dict[str, Any]]:
    """Return, for each named argument of a call, the dictionary that contains it, including **kwargs."""
    places = {name: bound.arguments for name in bound.arguments}
    for name, parameter in bound.signature.parameters.items():
        if parameter.kind is inspect.Parameter.VAR_KEYWORD:
            places.update({key: bound.arguments[name] for key in bound.arguments[name]})
    return places
