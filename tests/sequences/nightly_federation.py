"""A service that follows nightly retraining, on a virtual clock."""

import asyncio
from collections.abc import Iterator

import pytest

from coordinator.operator.model_services.planning import ballots
from federation.api.statuses import conditions
from tests.sequences import clock, serving
from tests.sequences.serving import NAME, TEAM, TRAINING

DAY_SECONDS = 86_400


class Federation:
    """A hub whose edges serve version 1, which had an AUC of 0.9 when it was trained."""

    def __init__(self, runner: asyncio.Runner) -> None:
        self.run = runner.run
        self.world = serving.World(runner.get_loop())

    def begin(self, *edges: str, **spec) -> None:
        self.run(self.world.begin())
        self.change(**spec)
        for name in edges:
            self.run(self.world.join(name))
        self.train(0.9)

    def change(self, **spec) -> None:
        self.run(self.world.api.patch("ModelService", NAME, TEAM, {"spec": spec}))

    def wait(self, seconds: int = 25) -> None:
        self.run(self.world.wait(seconds))

    def train(self, score: float, seconds: int = 25, code: str = serving.DIGEST, **at_edges: float) -> None:
        self.run(self.world.train(dict.fromkeys(self.world.clusters, score) | at_edges, code))
        self.wait(seconds)

    def drift(self, score: float) -> None:
        self.world.scores["1"].update(dict.fromkeys(self.world.edges, score))

    def cut_off(self, *names: str) -> None:
        for name in names:
            self.world.edges[name].is_cut_off = True
        self.wait(2)
        self.world.loop.skipped_seconds += ballots.OFFLINE_SECONDS

    def skip(self, seconds: float) -> None:
        self.world.loop.skipped_seconds += seconds
        self.wait(10)

    @property
    def status(self) -> dict:
        return self.run(self.world.read_status())

    @property
    def ready(self) -> dict:
        return conditions.get(self.status, "Ready")

    @property
    def accepted(self) -> str:
        return self.status["accepted"]["version"]

    @property
    def protected(self) -> frozenset[str] | None:
        return self.world.models_in_use.versions(TEAM, TRAINING)


@pytest.fixture
def federation() -> Iterator[Federation]:
    with asyncio.Runner(loop_factory=clock.VirtualLoop) as runner:
        yield Federation(runner)
