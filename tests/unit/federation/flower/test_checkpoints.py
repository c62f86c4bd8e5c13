"""Tests that a strategy with its own loop can continue from each of its checkpoints with the same result."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import numpy as np
import pytest
from flwr.app import Array, ArrayRecord, ConfigRecord, MetricRecord
from flwr.serverapp.strategy import FedAvg, Result
from flwr.supercore.logger import FLOWER_LOGGER

from federation.flower import kept_rounds, watch
from tests.fakes import watched_strategies
from tests.unit.federation.flower.checkpoint_keepers import ROUNDS, MemoryKeeper


class Growing(FedAvg):
    """Adds to the model what the process's generator gives, and more with each round."""

    done = 0

    def start(  # type: ignore[override]
        self,
        grid: Any,
        initial_arrays: ArrayRecord,
        num_rounds: int = 3,
        train_config: ConfigRecord | None = None,
        checkpoints: Any = None,
    ) -> Result:
        result = (checkpoints and checkpoints.known) or Result(arrays=initial_arrays)
        assert train_config is not None or checkpoints is None
        while self.done < num_rounds:
            self.done += 1
            drawn = np.random.random(3) * self.done
            moved = result.arrays["w"].numpy() + drawn
            result.arrays = ArrayRecord({"w": Array(moved)})
            result.train_metrics_clientapp[self.done] = MetricRecord({"sum": float(moved.sum())})
            if checkpoints:
                train_config["rounds"] = self.done  # type: ignore[index]
                checkpoints.reached(self.done, result, under_way=[f"m{self.done}"])
        return result


@pytest.fixture(autouse=True)
def quiet() -> Iterator[None]:
    disabled, FLOWER_LOGGER.disabled = FLOWER_LOGGER.disabled, True
    yield
    FLOWER_LOGGER.disabled = disabled


class Saving(FedAvg):
    """A strategy with its own `checkpoints` parameter, which is a directory."""

    def start(  # type: ignore[override]
        self, grid: Any, initial_arrays: ArrayRecord, num_rounds: int = 3, checkpoints: str | None = None
    ) -> Result:
        self.place = checkpoints and checkpoints + "/1"
        return Result(arrays=initial_arrays)


@pytest.mark.parametrize("options", [{"checkpoints": "models"}, {}])
def test_what_an_app_calls_checkpoints_is_its_own(options: dict[str, str]) -> None:
    """The app gets the value that it passed, or its default if it passed none."""
    watching = watch.install(watched_strategies.Recorder(), MemoryKeeper())
    strategy = Saving()
    try:
        strategy.start(grid=None, initial_arrays=ArrayRecord(), num_rounds=ROUNDS, **options)
    finally:
        watching.remove()
    assert strategy.place == ("models/1" if options else None)


def played(keeper: kept_rounds.Keeper | None) -> tuple[bytes, dict[int, float], int]:
    """What a start comes to, and how often the strategy says that it was in a round."""
    np.random.seed(7)
    watching = watch.install(watched_strategies.Recorder(), keeper)
    strategy = Growing()
    try:
        begins = ArrayRecord({"w": Array(np.zeros(3))})
        result = strategy.start(grid=None, initial_arrays=begins, num_rounds=ROUNDS)
    finally:
        watching.remove()
    metrics = {number: float(of["sum"]) for number, of in result.train_metrics_clientapp.items()}  # type: ignore[arg-type]
    return result.arrays["w"].data, metrics, strategy.done


def test_a_loop_of_its_own_goes_on_from_each_checkpoint() -> None:
    """Model, metrics, attributes and random numbers are those of one long run; without a keeper as well."""
    reference = played(None)
    keeper = MemoryKeeper()
    assert played(keeper) == reference
    assert keeper.under_way == [f"m{number}" for number in range(1, ROUNDS + 1)]
    for saved_round in range(1, ROUNDS + 1):
        later = MemoryKeeper(saved_round, keeper.kept)
        assert played(later) == reference
        assert sorted(later.kept) == list(range(1, ROUNDS + 1))
        assert later.under_way == [f"m{number}" for number in range(saved_round + 1, ROUNDS + 1)]
