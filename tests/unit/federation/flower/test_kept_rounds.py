"""Tests that a start that continues from any round, or with more rounds, has the same result as an
uninterrupted one. All of Flower's strategies are tested.
"""

from __future__ import annotations

import inspect
import json
import random
from typing import Any

import flwr.serverapp.strategy as strategies
import numpy as np
import pytest
from flwr.app import Array, ArrayRecord, ConfigRecord, Message, MetricRecord, RecordDict

from federation.flower import kept_rounds, randomness, watch
from tests.fakes import watched_strategies
from tests.unit.federation.flower.round_keepers import MemoryKeeper

ROUNDS = 5
NODES = 6


process = watched_strategies.process


class Grid(watched_strategies.FakeGrid):
    """Nodes that answer by what they are sent, and count what they are asked."""

    def __init__(self, grows_trees: bool) -> None:
        super().__init__(lambda node: np.zeros(0))
        self.asked: list[tuple[int, int]] = []
        self._grows_trees = grows_trees

    def answer(self, message: Message) -> Message:
        node, received = message.metadata.dst_node_id, message.content["arrays"]
        number = int(message.content["config"]["server-round"])  # type: ignore[call-overload]
        self.asked.append((number, node))
        lr = float(message.content["config"].get("lr", 1.0))  # type: ignore[arg-type,union-attr]
        metrics = {"num-examples": node, "loss": lr / number, "norm_bit": node % 2, "train_loss": 0.5 / node}
        content = RecordDict({"metrics": MetricRecord(metrics)})
        if message.metadata.message_type == "train":
            assert isinstance(received, ArrayRecord)
            if self._grows_trees:
                content["arrays"] = ArrayRecord([trees(node, received["0"].numpy().tobytes())])
            else:
                old = {name: array.numpy() for name, array in received.items()}
                step = lr * np.sin(node + number)
                content["arrays"] = ArrayRecord(
                    {name: Array((value + step).astype(value.dtype)) for name, value in old.items()}
                )
        return Message(content, reply_to=message)


def trees(node: int, model: bytes) -> np.ndarray[Any, Any]:
    count = 1
    if model:
        booster = json.loads(model)["learner"]["gradient_booster"]["model"]
        count += int(booster["gbtree_model_param"]["num_trees"])
    model_fields = {"gbtree_model_param": {"num_trees": str(count), "num_parallel_tree": "1"}}
    grown = [{"id": index, "of": node} for index in range(count)]
    booster = {
        **model_fields,
        "iteration_indptr": list(range(count + 1)),
        "trees": grown,
        "tree_info": [0] * count,
    }
    return np.frombuffer(json.dumps({"learner": {"gradient_booster": {"model": booster}}}).encode(), np.uint8)


class Halving(strategies.FedAvgM):
    """An app's own strategy, with a generator and a memory."""

    def __init__(self) -> None:
        super().__init__(server_learning_rate=0.9, server_momentum=0.7)
        self.generator = np.random.default_rng(7)
        self.heard: list[float] = []

    def configure_train(self, server_round: int, arrays: Any, config: Any, grid: Any) -> Any:
        config["lr"] = float(config["lr"]) / 2
        self.heard.append(float(self.generator.random()))
        return super().configure_train(server_round, arrays, config, grid)


ARGUMENTS: dict[str, dict[str, Any]] = {
    "FedProx": {"proximal_mu": 0.5},
    "FedAvgM": {"server_learning_rate": 0.9, "server_momentum": 0.7},
    "FedTrimmedAvg": {"beta": 0.2},
    "Krum": {"num_malicious_nodes": 1},
    "MultiKrum": {"num_malicious_nodes": 1, "num_nodes_to_select": 3},
    "Bulyan": {"num_malicious_nodes": 0},
    "QFedAvg": {"client_learning_rate": 0.1},
}
STOCK = [name for name in strategies.__all__ if name not in ("Strategy", "Result")]


def built(name: str) -> strategies.Strategy:
    """A strategy that samples nodes by chance; privacy wrappers go around a stateful one."""
    if name == "Halving":
        return Halving()
    strategy: strategies.Strategy
    if name.startswith("DifferentialPrivacy"):
        clipping = {"clipping_norm": 0.5} if "Fixed" in name else {}
        strategy = getattr(strategies, name)(
            strategies.FedAdam(), noise_multiplier=0.3, num_sampled_clients=NODES, **clipping
        )
        return strategy
    strategy = getattr(strategies, name)(**ARGUMENTS.get(name, {}))
    return strategy


def play(
    name: str, keeper: MemoryKeeper | None, rounds: int = ROUNDS
) -> tuple[dict[str, Any], list[tuple[int, int]]]:
    """A whole app, from its top: what it ends with, and what nodes were asked."""
    generators = randomness.Randomness(b"secret", is_promised=False, seed_secret=None)
    with generators.installed():
        generators.seed(3, None)
        return play_seeded(name, keeper, rounds)


def play_seeded(
    name: str, keeper: MemoryKeeper | None, rounds: int
) -> tuple[dict[str, Any], list[tuple[int, int]]]:
    watching = watch.install(watched_strategies.Recorder(), keeper)
    try:
        strategy, best = built(name), {"round": -1}
        evaluations, drawn = 0, random.random()

        def evaluate(number: int, arrays: ArrayRecord) -> MetricRecord:
            nonlocal evaluations
            evaluations += 1
            best["round"] = number
            return MetricRecord(
                {"seen": evaluations, "drawn": float(np.random.random()), "size": len(arrays)}
            )

        if name.startswith("FedXgb"):
            initial = ArrayRecord([np.frombuffer(b"", dtype=np.uint8)])
        else:
            weights = np.linspace(-1, 1, 12, dtype=np.float32).reshape(4, 3)
            initial = ArrayRecord({"w": Array(weights), "b": Array(np.zeros(3))})
        config = ConfigRecord({"lr": 0.5})
        grid = Grid(name.startswith("FedXgb"))
        result = strategy.start(grid, initial, rounds, train_config=config, evaluate_fn=evaluate)
    finally:
        watching.remove()
    final_arrays = {name: array.numpy() for name, array in result.arrays.items()}
    outcome = {
        "arrays": {
            name: (value.dtype.str, value.shape, value.tobytes()) for name, value in final_arrays.items()
        },
        "train": {n: dict(m) for n, m in result.train_metrics_clientapp.items()},
        "evaluate": {n: dict(m) for n, m in result.evaluate_metrics_clientapp.items()},
        "server": {n: dict(m) for n, m in result.evaluate_metrics_serverapp.items()},
        "own": (best, evaluations, drawn, random.random(), float(np.random.random()), dict(config)),
        "heard": getattr(strategy, "heard", None),
    }
    return outcome, grid.asked


@pytest.mark.parametrize("name", [*STOCK, "Halving"])
def test_a_start_goes_on_from_any_round(name: str) -> None:
    """Arrays, metrics, the app's variables and generators are the same; rounds before are not asked again."""
    want, calls = play(name, None)
    keeper = MemoryKeeper()
    assert play(name, keeper)[0] == want, "keeping changes nothing"
    assert sorted(keeper.kept) == list(range(1, ROUNDS))
    for number in keeper.kept:
        resumed, again = play(name, MemoryKeeper(number, keeper.kept))
        assert resumed == want
        assert again == [call for call in calls if call[0] > number]


@pytest.mark.parametrize("name", [*STOCK, "Halving"])
def test_a_start_with_more_rounds_later(name: str) -> None:
    """A number of rounds that is raised twice is as good as one that was so large from the beginning."""
    uninterrupted = MemoryKeeper()
    want, calls = play(name, uninterrupted)
    keeper = MemoryKeeper(raised={1: 3, 3: ROUNDS})
    assert play(name, keeper, rounds=1) == (want, calls)
    assert sorted(keeper.kept) == list(range(1, ROUNDS))
    for number in (1, 3):  # kept before a raise and after it, restored in a start of as many or of more
        resuming = MemoryKeeper(number, keeper.kept, raised={number: number + 1, number + 1: ROUNDS})
        resumed, again = play(name, resuming, rounds=number)
        assert resumed == want
        assert again == [call for call in calls if call[0] > number]


def test_flowers_loop_is_known() -> None:
    """What is done in the strategy's place is all that Flower's loop does with it; others are left alone."""
    assert kept_rounds.is_flowers(strategies.Strategy.start)
    assert not kept_rounds.is_flowers(Halving.configure_train)


def play_until_stopped(keeper: MemoryKeeper, rounds: int) -> tuple[list[float], list[float]]:
    """Return the last model, and the sums of the models that the callback has seen. It stops at the third."""
    seen = []

    def should_stop(number, result):
        seen.append(float(result.arrays["w"].numpy().sum()))
        return len(seen) == 3

    arguments = strategies.FedAvg(), Grid(False), ArrayRecord({"w": Array(np.zeros(2))}), rounds
    start = strategies.Strategy.start
    bound = inspect.signature(start).bind(*arguments, should_stop=should_stop)
    bound.apply_defaults()
    generators = randomness.Randomness(b"secret", is_promised=False, seed_secret=None)
    with generators.installed():
        generators.seed(3, None)
        result = kept_rounds.start(start, bound, keeper, None)
    return result.arrays["w"].numpy().tolist(), seen


def test_should_stop_sees_each_round_once_after_a_restart_and_with_more_rounds() -> None:
    keeper = MemoryKeeper()
    want = play_until_stopped(keeper, ROUNDS)
    assert len(want[1]) == 3

    assert play_until_stopped(MemoryKeeper(2, keeper.kept), ROUNDS) == want
    assert play_until_stopped(MemoryKeeper(raised={2: 4, 4: ROUNDS}), 2) == want
