"""The checks of `self_test` that run Flower's code. Each raises if Flower behaves unexpectedly."""

from __future__ import annotations

import contextlib
import inspect
import io
import itertools
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Final, cast

import numpy as np
from flwr.app import Array, ArrayRecord, ConfigRecord, Context, Message, MetricRecord, RecordDict
from flwr.clientapp import ClientApp
from flwr.clientapp.mod import LocalDpMod
from flwr.serverapp import Grid, ServerApp
from flwr.serverapp import strategy as strategies

from federation.flower import arrays as flower_arrays
from federation.flower import (
    averages,
    batches,
    host,
    internals,
    kept_rounds,
    messages,
    older_clients,
    randomness,
    secagg,
    serialising,
    watch,
)
from federation.flower.internals import Check
from federation.wire.encoding import codec

_RUN_ID: Final = 7
_NODES: Final = (2, 3, 5)
_ROUNDS: Final = 3


class UnexpectedBehavior(Exception):
    """The message says what Flower does, as part of a sentence."""


def _expect(condition: object, otherwise: str) -> None:
    if not condition:
        raise UnexpectedBehavior(otherwise)


def _train(message: Message, context: Context) -> Message:
    arrays = message.content.array_records["arrays"].to_numpy_ndarrays()
    trained = ArrayRecord([array * np.float32(0.9) + np.float32(1 / context.node_id) for array in arrays])
    metrics = MetricRecord({"num-examples": context.node_id, "loss": 0.5})
    return Message(RecordDict({"arrays": trained, "metrics": metrics}), reply_to=message)


def _send_over_wire(message: Message) -> Message:
    sent = messages.to_wire(message, message.metadata.message_id or "id")

    def find_array(entry: Any) -> Array:
        data = bytes(codec.slice_of(sent.arrays[entry.digest], 0, entry.length_bytes))
        shape = tuple(entry.shape)
        return flower_arrays.ReceivedArray(entry.dtype, shape, entry.serialization, data, entry.digest)

    return messages.to_flower(sent.header, find_array)


class _Clients(batches.BatchGrid):
    """A Grid whose clients run here, behind Hanse's wire format. arrival: the order in which they reply."""

    def __init__(self, mods: Iterable[Any] = (), arrival: Sequence[int] = _NODES) -> None:
        self._app = ClientApp(mods=list(mods))
        self._app.train()(_train)
        self._arrival = arrival
        self._replies: list[Message] = []
        self.sent, self.has_been_polled = 0, False

    def set_run(self, run: host.Run) -> None:
        """Do nothing: there is only one run."""

    @property
    def run(self) -> host.Run:
        return host.make_run(_RUN_ID)

    def create_message(self, *args: Any, **kwargs: Any) -> Message:
        raise UnexpectedBehavior("a strategy calls Grid.create_message")

    def get_node_ids(self) -> tuple[int, ...]:
        return _NODES

    def get_nodes(self) -> list[host.NodeInfo]:
        raise UnexpectedBehavior("a strategy calls Grid.get_nodes")

    def send_and_receive(self, messages: Iterable[Message], *, timeout: float | None = None) -> list[Message]:
        return [self._answer(item) for item in sorted(messages, key=lambda item: item.metadata.dst_node_id)]

    def _push_without_waiting(self, pushed: Iterable[Message]) -> list[str]:
        batch = list(pushed)
        for message in sorted(batch, key=lambda message: self._arrival.index(message.metadata.dst_node_id)):
            messages.set_message_id(message, str(self.sent))
            self._replies.append(self._answer(message))
        return [message.metadata.message_id for message in batch]

    def _pull_arrived(self, message_ids: Iterable[str] | None) -> list[Message]:
        self.has_been_polled = True
        replies, self._replies = self._replies, []
        return replies

    def _answer(self, message: Message) -> Message:
        self.sent += 1
        context = host.make_context(_RUN_ID, message.metadata.dst_node_id, {}, {})
        return _send_over_wire(older_clients.adapted(self._app)(_send_over_wire(message), context))


def _build_model() -> ArrayRecord:
    return ArrayRecord([np.linspace(-1, 1, 600, dtype=np.float32).reshape(20, 30), np.arange(3.0)])


def _run(clients: _Clients, wrap: Callable[[Any], Any] = lambda strategy: strategy) -> list[bytes]:
    """Return the model after some rounds of FedAvg."""
    host.set_identity(_RUN_ID, host.SERVER_NODE_ID)
    batches.install()
    strategy = wrap(strategies.FedAvg(fraction_evaluate=0.0))
    result = strategy.start(clients, _build_model(), num_rounds=_ROUNDS)
    return [array.data for array in result.arrays.values()]


def _list_grid_parameters(name: str) -> list[inspect.Parameter]:
    method = getattr(Grid, name)
    return list(inspect.signature(method).parameters.values())[1:] if inspect.isfunction(method) else []


def _check_grid() -> None:
    for name in sorted(Grid.__abstractmethods__):
        _expect(name in internals.GRID_METHODS, f"Grid has the new method {name}")
        implemented = internals.GRID_METHODS[name]
        for position, parameter in enumerate(_list_grid_parameters(name)):
            is_required = parameter.default is parameter.empty
            is_keyword = parameter.kind is parameter.KEYWORD_ONLY
            if parameter.name not in implemented:
                can_be_omitted = not is_required and (is_keyword or position >= len(implemented))
                _expect(can_be_omitted, f"Grid.{name} has the new parameter {parameter.name}")
            elif not is_keyword and name != "pull_messages":  # its first parameter has had two names
                is_in_place = implemented.index(parameter.name) == position
                _expect(is_in_place, f"the parameter {parameter.name} of Grid.{name} has moved")


def _check_grid_options() -> None:
    for name, implemented in internals.GRID_METHODS.items():
        for parameter in _list_grid_parameters(name) if hasattr(Grid, name) else ():
            _expect(parameter.name in implemented, f"Grid.{name} has the new option {parameter.name}")


def _check_messages() -> None:
    host.set_identity(_RUN_ID, host.SERVER_NODE_ID)
    config = ConfigRecord({"text": "a", "large": 2**64 - 1, "list": [0.5], "bytes": b"\0"})
    message = Message(RecordDict({"arrays": _build_model(), "config": config}), _NODES[0], "train")
    received = _send_over_wire(message)
    _expect(dict(received.content["config"]) == dict(config), "a config changes on its way")
    addresses = received.metadata.run_id, received.metadata.dst_node_id
    _expect(addresses == (_RUN_ID, _NODES[0]), "a message loses its run or its node")
    for array in received.content.array_records["arrays"].values():
        _expect(np.array_equal(np.load(io.BytesIO(array.data)), array.numpy()), "an array is not a .npy file")
    _expect(messages.error_reply_to(received.metadata)(4, "why").has_error(), "an error reply has no error")
    host.make_run(_RUN_ID)
    app = ServerApp()
    app.main()(lambda grid, context: None)
    _expect(not host.is_legacy(app), "a ServerApp hides which API it uses")
    _run(_Clients())


def _check_order() -> None:
    models = set()
    for arrival in itertools.permutations(_NODES):
        clients = _Clients(arrival=arrival)
        models.add(tuple(_run(clients)))
        _expect(not clients.has_been_polled, "Strategy.start polls for replies")
    _expect(len(models) == 1, "the model depends on the order in which replies arrive")


def _check_serialization() -> None:
    matrix = np.arange(12, dtype=np.float32).reshape(3, 4)
    samples = [matrix, matrix.T, np.array(True), np.zeros(0, np.int8), matrix.astype(np.float16)]
    expected = [Array(sample) for sample in samples]
    serialising.install()
    for sample, flowers in zip(samples, expected, strict=True):
        described = [
            (item.dtype, tuple(item.shape), item.stype, item.data) for item in (Array(sample), flowers)
        ]
        _expect(described[0] == described[1], f"an array of {sample.dtype} is serialized differently")


def _check_average() -> None:
    expected, calls = _run(_Clients()), []

    def count(records: Any, weighted_by: str) -> Any:
        calls.append(weighted_by)
        return records

    from flwr.serverapp.strategy import strategy_utils

    parameters = tuple(inspect.signature(strategy_utils.aggregate_arrayrecords).parameters)
    _expect(parameters == ("records", "weighting_metric_name"), "aggregate_arrayrecords has other parameters")
    with averages.used(None, count):
        model = _run(_Clients())
    _expect(len(calls) == _ROUNDS, "FedAvg does not call aggregate_arrayrecords")
    _expect(model == expected, "Flower's average has other bytes than Hanse's")


class _Observer:
    """Records the models that `watch` reports, and ignores its other calls."""

    def __init__(self) -> None:
        self.models: list[list[bytes]] = []

    def train_aggregated(self, server_round: int, arrays: ArrayRecord, metrics: object) -> None:
        self.models.append([array.data for array in arrays.values()])

    def aggregates(self, strategy: object, number: int, replies: Any, aggregate: Any, *, trains: bool) -> Any:
        return aggregate(replies)

    def __getattr__(self, name: str) -> Callable[..., None]:
        return lambda *arguments: None


def _run_watched(clients: _Clients, keeper: kept_rounds.Keeper | None) -> list[list[bytes]]:
    """Return the reported model of each round, and then the result."""
    observer = _Observer()
    with contextlib.ExitStack() as undo:
        undo.callback(watch.install(cast(watch.Observer, observer), keeper).remove)
        result = _run(clients)
    return [*observer.models, result]


def _check_results() -> None:
    *reported, result = _run_watched(_Clients(), None)
    _expect(len(reported) == _ROUNDS and reported[-1] == result, "a strategy's models cannot be observed")
    _expect(result == _run(_Clients()), "observing a strategy changes its result")


class _Keeper:
    """Remembers the state after the last round but one."""

    def __init__(self) -> None:
        self.past = kept_rounds.Past()

    def begins(self, roots: object, num_rounds: int, *, sends_again: bool = False) -> kept_rounds.Past:
        return self.past

    def ended(self, server_round: int, roots: Mapping[str, object], under_way: Iterable[str] = ()) -> None:
        self.past = kept_rounds.Past(server_round, dict(roots))

    def after(self, num_rounds: int) -> int:
        return num_rounds


def _check_round_loop() -> None:
    _expect(kept_rounds.is_flowers(strategies.Strategy.start), "Strategy.start calls other methods")
    unknown = inspect.signature(strategies.Strategy.start).parameters.keys() - kept_rounds.START_PARAMETERS
    _expect(not unknown, f"Strategy.start has the new parameter {', '.join(sorted(unknown))}")
    keeper, resumed = _Keeper(), _Clients()
    expected = _run(_Clients())
    _expect(_run_watched(_Clients(), keeper)[-1] == expected, "recording the rounds changes the model")
    _expect(_run_watched(resumed, keeper)[-1] == expected, "a resumed loop ends with another model")
    _expect(resumed.sent == len(_NODES), "a resumed loop repeats its rounds")


def _check_noise() -> None:
    def clip(strategy: Any) -> Any:
        return strategies.DifferentialPrivacyServerSideFixedClipping(strategy, 1.0, 1.0, len(_NODES))

    _require_secret_noise("LocalDpMod", lambda: _run(_Clients([LocalDpMod(1.0, 1.0, 1.0, 1e-5)])))
    _require_secret_noise("a strategy", lambda: _run(_Clients(), clip))


def _check_older_api() -> None:
    from flwr.compat.common import dp, recorddict_compat

    _expect(recorddict_compat.EMPTY_TENSOR_KEY == watch.EMPTY_TENSOR_KEY, "an empty model has another name")
    _require_secret_noise("the older API", lambda: dp.add_gaussian_noise([np.zeros(4)], 1.0)[0].tobytes())


def _check_secagg() -> None:
    from flwr.common.secure_aggregation.secaggplus_constants import RECORD_KEY_CONFIGS

    _expect(RECORD_KEY_CONFIGS == secagg.RECORD_NAME, "the record of SecAgg+ has another name")


def _require_secret_noise(name: str, draw: Callable[[], object]) -> None:
    first, again, other = (_draw_with_secret(draw, secret) for secret in (b"a", b"a", b"b"))
    _expect(first != other, f"the noise of {name} follows from the public seed")
    _expect(first == again, f"the noise of {name} cannot be repeated after a restart")


def _draw_with_secret(draw: Callable[[], object], secret: bytes) -> object:
    generators = randomness.Randomness(secret, is_promised=False, seed_secret=None)
    with generators.installed():
        generators.seed(_RUN_ID, None)
        return draw()


CHECKS: Final[Mapping[Check, Callable[[], None]]] = {
    Check.GRID: _check_grid,
    Check.GRID_OPTIONS: _check_grid_options,
    Check.MESSAGES: _check_messages,
    Check.ORDER: _check_order,
    Check.RESULTS: _check_results,
    Check.NOISE: _check_noise,
    Check.OLDER_API: _check_older_api,
    Check.SECAGG: _check_secagg,
    Check.AVERAGE: _check_average,
    Check.ROUND_LOOP: _check_round_loop,
    Check.SERIALIZATION: _check_serialization,  # last, because its patch stays
}
