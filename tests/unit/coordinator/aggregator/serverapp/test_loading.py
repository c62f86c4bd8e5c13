"""ServerApps out of a manifest's strategy."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any

import numpy as np
import pytest
from flwr.app import Array, ArrayRecord, Context, Error, Message, MetricRecord, RecordDict
from flwr.client import NumPyClient
from flwr.client.mod import adaptiveclipping_mod
from flwr.clientapp import ClientApp
from flwr.serverapp import strategy as strategies

from coordinator.aggregator.serverapp import loading
from federation.flower import host, older_clients
from tests.fakes import exchange as fakes

WRAPPERS = {name for name in strategies.__all__ if name.startswith("DifferentialPrivacy")}
STOCK = sorted(set(strategies.__all__) - WRAPPERS - {"Strategy", "Result"})
FROM_A_CLIENT = [np.full((2, 2), 4.0, np.float32)]


process = fakes.process


@pytest.mark.parametrize("name", STOCK)
def test_every_stock_strategy_builds_from_a_manifest(name: str, tmp_path: Path) -> None:
    """Parameters in the manifest's spelling reach the constructor."""
    parameters = {"min-train-nodes": 3, "min-available-nodes": 4, "weighted-by-key": "n"}
    if name == "FedProx":
        parameters["proximal-mu"] = 0.5
    if name == "QFedAvg":
        parameters["client-learning-rate"] = 0.1
    if name == "FedXgbCyclic":
        parameters = {}
    loading.from_strategy(loading.StrategySpec(name, 1, parameters), attested_app=None)
    built = loading.build(name, {key.replace("-", "_"): value for key, value in parameters.items()})
    if parameters:
        assert (built.min_train_nodes, built.weighted_by_key) == (3, "n")  # type: ignore[attr-defined]


@pytest.mark.parametrize("name", sorted(WRAPPERS))
def test_a_wrapper_builds_from_a_manifest(name: str, tmp_path: Path) -> None:
    """It goes around FedAvg, or around the strategy that is named, with that one's own parameters."""
    parameters = {"noise-multiplier": 0.3, "num-sampled-clients": 20}
    if "Fixed" in name:
        parameters["clipping-norm"] = 0.5
    loading.from_strategy(loading.StrategySpec(name, 1, parameters), attested_app=None)
    arguments = {key.replace("-", "_"): value for key, value in parameters.items()}
    inner = {"strategy": "FedProx", "strategy.proximal_mu": 0.25, "strategy.min_train_nodes": 3}
    built = loading.build(name, {**arguments, **inner}).strategy  # type: ignore[attr-defined]
    assert (type(built).__name__, built.proximal_mu, built.min_train_nodes) == ("FedProx", 0.25, 3)
    with pytest.raises(loading.StrategyInvalidError, match="FedAvg takes no proximal-mu; it takes"):
        loading.build(name, {**arguments, "strategy.proximal_mu": 0.25})


def test_fedbuff_builds_from_a_manifest(tmp_path: Path) -> None:
    """FedBuff is available beside Flower's strategies. It has its own parameters and those that it inherits
    from FedAvg.
    """
    parameters = {"buffer-size": 3, "concurrency": 5, "server-learning-rate": 0.5, "fraction-evaluate": 0.5}
    loading.from_strategy(loading.StrategySpec("FedBuff", 1, parameters), attested_app=None)
    built = loading.build("FedBuff", {key.replace("-", "_"): value for key, value in parameters.items()})
    assert (built.buffer_size, built.concurrency, built.fraction_evaluate) == (3, 5, 0.5)  # type: ignore[attr-defined]


@pytest.mark.parametrize(
    "name, parameters, want",
    [
        ("FedBest", {}, "FedBest is not a strategy; there are: Bulyan, "),
        ("Strategy", {}, "Strategy is not a strategy"),
        ("FedAvg", {"fraction-trane": 1}, "FedAvg takes no fraction-trane; it takes fraction-train, "),
        ("FedBuff", {"buffer-size": 0}, "FedBuff refuses them: buffer_size is 0, it must be at least 1"),
        ("QFedAvg", {}, "spec.strategy.parameters: QFedAvg refuses them: .*client_learning_rate"),
    ],
)
def test_a_wrong_strategy_is_one_sentence(
    name: str, parameters: dict[str, object], want: str, tmp_path: Path
) -> None:
    """It names what is wrong and what there is."""
    with pytest.raises(loading.StrategyInvalidError, match=want):
        loading.from_strategy(loading.StrategySpec(name, 1, parameters), attested_app=None)


class Client(NumPyClient):
    def get_parameters(self, config: object) -> list[np.ndarray]:
        return FROM_A_CLIENT


def run(
    tmp_path: Path,
    parameters: dict[str, object],
    app: ClientApp | None = None,
    configs: dict[str, dict[str, object]] | None = None,
) -> list[ArrayRecord]:
    """Run one round of FedAvg over one client; return what was sent to it for training.

    configs: is filled with what the messages say to the app, by what they ask for.
    """
    sent: list[ArrayRecord] = []
    received = {} if configs is None else configs

    def answer(message: Message, context: Context) -> Message:
        if app is not None and message.metadata.message_type == "get_parameters":
            return app(message, context)
        if "config" in message.content:
            received[message.metadata.message_type] = dict(message.content["config"])  # type: ignore[arg-type]
        if message.metadata.message_type != "train":
            return Message(Error(2, "no such action"), reply_to=message)
        sent.append(ArrayRecord({k: Array(a.numpy()) for k, a in message.content["arrays"].items()}))  # type: ignore[union-attr]
        metrics = MetricRecord({"num-examples": 1})
        return Message(RecordDict({"arrays": message.content["arrays"], "m": metrics}), reply_to=message)

    nodes = {"fraction-evaluate": 0.0, "min-available-nodes": 1, "min-train-nodes": 1}
    with fakes.Federation(tmp_path) as federation:
        federation.expect("zurich")
        federation.client("zurich", answer)
        federation.started()
        spec = loading.StrategySpec("FedAvg", 1, {**nodes, **parameters})
        server_app = loading.from_strategy(spec, attested_app=None)
        server_app(federation.grid, host.make_context(fakes.RUN_ID, 1, {}, {}))
    return sent


WANT = np.arange(6, dtype=np.float32).reshape(2, 3)


@pytest.mark.parametrize("kind", ["record", "list", "mapping"])
def test_the_first_model_comes_from_where_the_manifest_says(
    kind: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A function of the app gives an ArrayRecord, a list or a mapping."""
    module = type(sys)("first_model_of_a_test")
    module.__dict__.update(
        record=lambda: ArrayRecord({"w": Array(WANT)}), list=lambda: [WANT], mapping=lambda: {"w": WANT}
    )
    monkeypatch.setitem(sys.modules, "first_model_of_a_test", module)
    (first,) = run(tmp_path, {"initial-arrays": f"first_model_of_a_test:{kind}"})
    assert list(first) == ["0" if kind == "list" else "w"]
    assert np.array_equal(next(iter(first.values())).numpy(), WANT)


def test_what_messages_say_to_the_app_comes_from_the_manifest(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Numbers, texts and truths, as the ClientApp reads them from its message."""
    module = type(sys)("first_model_of_a_test")
    module.__dict__.update(record=lambda: ArrayRecord({"w": Array(WANT)}))
    monkeypatch.setitem(sys.modules, "first_model_of_a_test", module)
    parameters: dict[str, object] = {
        "initial-arrays": "first_model_of_a_test:record",
        "min-evaluate-nodes": 1,
        "fraction-evaluate": 1.0,
        "train-config.lr": 0.05,
        "train-config.local-epochs": 2,
        "evaluate-config.full": True,
    }
    configs: dict[str, dict[str, object]] = {}
    run(tmp_path, parameters, configs=configs)
    assert configs["train"] == {"lr": 0.05, "local-epochs": 2, "server-round": 1}
    assert configs["evaluate"] == {"full": True, "server-round": 1}


def test_without_a_word_a_numpy_client_is_asked(tmp_path: Path) -> None:
    """As in Flower's older API, the first client's parameters are the first model."""
    app = ClientApp(client_fn=lambda context: Client().to_client())
    (first,) = run(tmp_path, {}, app)
    assert np.array_equal(next(iter(first.values())).numpy(), FROM_A_CLIENT[0])


@pytest.mark.parametrize(
    "parameters, want",
    [
        ({}, "nothing says what the first model is"),
        ({"initial-arrays": "first.npz"}, "'first.npz' is not a module:function of the app"),
        ({"initial-arrays": "no_such_module_here:f"}, "No module named 'no_such_module_here'"),
        ({"initial-arrays": "json:no_such"}, "no_such"),
    ],
)
def test_no_first_model_is_one_sentence(parameters: dict[str, object], want: str, tmp_path: Path) -> None:
    """It says where to put one."""
    with pytest.raises(loading.StrategyInvalidError, match=want):
        run(tmp_path, parameters)


def test_a_numpy_client_without_a_first_model_is_told_so(tmp_path: Path) -> None:
    with pytest.raises(loading.StrategyInvalidError, match=r"initial-arrays.*get_parameters is missing"):
        run(tmp_path, {}, ClientApp(client_fn=lambda context: NumPyClient().to_client()))


class Stepping(NumPyClient):
    def fit(self, parameters: Any, config: Any) -> Any:
        return [array + config.get("proximal_mu", 1.0) for array in parameters], 7, {"good": True, "by": "me"}

    def evaluate(self, parameters: Any, config: Any) -> Any:
        return float(parameters[1][0]), 3, {"accuracy": 0.75}


@pytest.mark.parametrize(
    ("name", "arguments", "mods", "step"),
    [
        ("FedAvg", {}, [], 1.0),
        ("FedProx", {"proximal_mu": 0.25}, [], 0.25),
        (
            "DifferentialPrivacyClientSideAdaptiveClipping",
            {"noise_multiplier": 0.0, "num_sampled_clients": 2, "initial_clipping_norm": 99.0},
            [adaptiveclipping_mod],
            1.0,
        ),
    ],
)
def test_a_numpy_client_trains_with_a_strategy_of_the_manifest(
    name: str, arguments: dict[str, Any], mods: list[Any], step: float, tmp_path: Path
) -> None:
    app = older_clients.adapted(ClientApp(client_fn=lambda context: Stepping().to_client(), mods=mods))
    with fakes.Federation(tmp_path) as federation:
        federation.expect("kiel", "riga")
        federation.client("kiel", app)
        federation.client("riga", app)
        federation.started()
        first_model = ArrayRecord({"weight": Array(WANT), "bias": Array(np.zeros(1))})
        result = loading.build(name, arguments).start(federation.grid, first_model, num_rounds=2)
    assert np.array_equal(result.arrays["weight"].numpy(), WANT + 2 * step)
    assert result.train_metrics_clientapp[2]["good"] == 1
    assert dict(result.evaluate_metrics_clientapp[2]) == {"loss": 2 * step, "accuracy": 0.75}


def test_a_confidential_training_takes_its_first_model_only_from_the_packed_app(tmp_path: Path) -> None:
    (tmp_path / "mine").mkdir()
    (tmp_path / "mine/__init__.py").touch()
    (tmp_path / "mine/model.py").touch()

    def load(reference: str) -> None:
        strategy = loading.StrategySpec("FedAvg", 1, {"initial-arrays": reference})
        loading.from_strategy(strategy, attested_app=tmp_path)

    load("mine.model:first")
    load("mine:first")
    for reference in ("os:getcwd", "mine.absent:first"):
        with pytest.raises(loading.StrategyInvalidError, match="packed app"):
            load(reference)
